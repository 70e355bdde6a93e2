// Shows the recording of the chosen writer and misfortune, in a frame that is as tall as the recording.
const chooser = document.getElementById("chooser");
const frame = document.getElementById("recording");
function show() {
  const { writer, misfortune } = Object.fromEntries(new FormData(chooser));
  frame.contentWindow.location.replace(`recordings/${writer}-${misfortune}.html`); // adds no step for Back
}
chooser.addEventListener("change", show);
addEventListener("pageshow", show); // by then, a browser that goes back has restored the buttons
addEventListener("message", ({ source, data }) => {
  if (source === frame.contentWindow) frame.style.height = `${Math.ceil(data.height)}px`;
});
