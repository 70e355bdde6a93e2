// Shows the recording of the chosen writer and misfortune, in a frame that is as tall as the recording.
const chooser = document.getElementById("chooser");
const frame = document.getElementById("recording");
chooser.addEventListener("change", () => {
  const { writer, misfortune } = Object.fromEntries(new FormData(chooser));
  frame.src = `recordings/${writer}-${misfortune}.html`;
});
chooser.reset(); // a browser that goes back restores the buttons, but not the frame
addEventListener("message", ({ source, data }) => {
  if (source === frame.contentWindow) frame.style.height = `${Math.ceil(data.height)}px`;
});
