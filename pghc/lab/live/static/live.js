// The entry point: as the page of `pghc watch`, and as a widget for `lab.watch()` and for recordings.
//
//   events.json, seen.js              what the servers report, and how it stood at any time
//   facts.js                          what follows from it
//   sentences.js, writers.js          the facts in words
//   journey.js, follow.js, diagram.js the way of one append
//   header.js, map.js, chain.js, figures.js, timeline.js, controls.js, inspector.js     the parts of the view
//   view.js, screen.js                the parts together
//
// pghc/lab/live/bundle.py joins the modules when the page is served. There is no build step.

import { h, setText } from "./dom.js";
import { Screen } from "./screen.js";
import { sentenceStart } from "./words.js";

const POLL_MS = 150;
const HIDDEN_POLL_MS = 1000;
/** With an answer this late, the picture no longer counts as the present. */
const LATE_MS = 3000;
/** After so many requests in a row without an answer, the server counts as ended. */
const ATTEMPTS = 3;
/** A widget tells its kernel this often that it is still open. See pghc/lab/live/widget.py. */
const STAY_MS = 5000;
const NO_TOKEN =
  "This address lacks the secret token, or has an old one. " +
  "Open the whole address that `pghc watch` has printed, with the part after the #.";

/** The answer of `pghc watch`. Throws an error with its sentence if it refuses, and a TypeError if it is silent. */
async function request(path, options = {}) {
  const answer = await fetch(path, { headers: { authorization: `Bearer ${location.hash.slice(1)}` }, ...options });
  if (answer.status === 401) throw new Error(NO_TOKEN);
  if (!answer.ok) throw new Error((await answer.json()).error);
  return answer;
}

const sentenceOf = (error) => (error instanceof TypeError ? "`pghc watch` does not answer." : error.message);

/** Download a recording. Returns the server's warning, or an empty string. */
async function download() {
  const answer = await request("save");
  const href = URL.createObjectURL(await answer.blob());
  h("a", { href, download: `pghc-${new Date().toISOString().slice(0, 19).replaceAll(":", "")}.jsonl.gz` }).click();
  setTimeout(() => URL.revokeObjectURL(href), 10_000);
  return answer.headers.get("PGHC-Warning") ?? "";
}

/** Answer a click on the button "save". A further click does nothing until the file is there. */
async function saveFrom(pressed, header) {
  if (pressed.ariaDisabled === "true") return;
  pressed.ariaDisabled = "true";
  setText(pressed, "saving …");
  header.problem(await download().catch((error) => `Could not save. ${sentenceStart(sentenceOf(error))}`));
  pressed.ariaDisabled = "false";
  setText(pressed, "save");
}

/** Ask for news until the server has ended. */
async function poll(view) {
  let last = 0;
  let failures = 0;
  while (failures < ATTEMPTS) {
    const late = setTimeout(() => (view.late = !view.replay), LATE_MS);
    const news = await request(`news?after=${last}`)
      .then((answer) => answer.json())
      .catch(() => null);
    clearTimeout(late);
    view.late = false;
    failures = news ? 0 : failures + 1;
    if (news) {
      view.feed(news);
      last = news.last;
    }
    await new Promise((wake) => setTimeout(wake, document.hidden || view.replay ? HIDDEN_POLL_MS : POLL_MS));
  }
  if (!view.replay) view.end();
}

/** Let keys work while nothing has the focus. In a notebook they belong to the notebook. */
function takeKeys(screen) {
  document.addEventListener("keydown", (event) => event.target === document.body && screen.shown.key(event));
}

async function page(root) {
  const hello = await (await request("hello")).json();
  const complain = (error) => screen.shown.header.refusal(sentenceOf(error));
  const send = (order) => request("do", { method: "POST", body: JSON.stringify(order) }).catch(complain);
  const screen = new Screen(root, hello, send, ({ currentTarget }) => saveFrom(currentTarget, screen.own.header));
  globalThis.pghc = screen.own;
  takeKeys(screen);
  await poll(screen.own);
}

/** A recording that is a page of its own. In a frame, it tells the page around it how tall it is. */
export function play(root, hello, events) {
  const screen = new Screen(root, hello, null, null);
  globalThis.pghc = screen.own;
  screen.own.feed({ now: 0, events });
  takeKeys(screen);
  if (parent === window) return;
  document.body.classList.add("framed");
  new ResizeObserver(() => parent.postMessage({ height: root.getBoundingClientRect().height }, "*")).observe(root);
}

function render({ model, el }) {
  const begin = () => new Screen(el, model.get("_hello"), (order) => model.send(order), null);
  let screen = begin();
  const hear = (message) => {
    if (message.error) screen.shown.header.refusal(message.error);
    if (message.begin) {
      screen.close();
      screen = begin();
    }
    if (message.events) screen.own.feed(message);
  };
  model.on("msg:custom", hear);
  model.send({ do: "open" });
  // A closed tab cannot say "leave", so the kernel sends only while a view keeps asking
  const stay = () => document.hidden || model.send({ do: "stay" });
  const asking = setInterval(stay, STAY_MS);
  document.addEventListener("visibilitychange", stay);
  return () => {
    clearInterval(asking);
    document.removeEventListener("visibilitychange", stay);
    model.off("msg:custom", hear);
    screen.close();
    model.send({ do: "leave" });
  };
}

export default { render };

const pageRoot = document.getElementById("pghc-live");
if (pageRoot) {
  addEventListener("hashchange", () => location.reload()); // a browser loads nothing if only the token changes
  page(pageRoot).catch((error) => pageRoot.replaceChildren(h("p", { role: "alert" }, sentenceOf(error))));
}
