// Numbers, lists and orders in English.

export const digits = new Intl.NumberFormat("en-US").format;

export const listed = (names) => new Intl.ListFormat("en-GB").format(names);

export const counted = (count, one, many = `${one}s`) => `${digits(count)} ${count === 1 ? one : many}`;

export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** An error's text with a capital letter, unless it begins with a name such as us-east. */
export const sentenceStart = (text) => (/^[a-z]+ /.test(text) ? capital(text) : text);

export function duration(ms) {
  if (ms >= 10_000) return `${digits(Math.round(ms / 1000))} s`;
  return `${ms < 9.95 ? ms.toFixed(1) : digits(Math.round(ms))} ms`;
}

/** What a server in this state is or does, after its name. */
export const STATES = {
  running: "is running",
  stopped: "is stopped",
  paused: "is paused",
  lost: "has lost its data",
  unreachable: "does not answer",
  rebuilding: "is being rebuilt",
};

/** For each order: its verb as "to do", "doing" and "done", and its object. */
const ORDERS = {
  run: ["run", "running", "ran", ({ writer }) => writer],
  stop: ["stop", "stopping", "stopped", () => "the clients"],
  slow: ["set", "setting", "set", (given) => `${given.source} → ${given.target} to ${given.delay_ms} ms one way`],
  cut: ["cut", "cutting", "cut", ({ source, target }) => `${source} → ${target}`],
  partition: ["cut", "cutting", "cut", ({ source, target }) => `${source} ⇄ ${target}`],
  open: ["open", "opening", "opened", ({ source, target }) => `${source} → ${target}`],
  mend: ["open", "opening", "opened", ({ source, target }) => `${source} ⇄ ${target}`],
  kill: ["kill", "killing", "killed", ({ node }) => node],
  pause: ["pause", "pausing", "paused", ({ node }) => node],
  start: ["start", "starting", "started", ({ node }) => node],
  resume: ["resume", "resuming", "resumed", ({ node }) => node],
  lose: ["destroy", "destroying", "destroyed", ({ name }) => `the data of ${name}`],
  promote: ["promote", "promoting", "promoted", ({ node }) => node],
  rebuild: ["rebuild", "rebuilding", "rebuilt", ({ name }) => name],
  heal: ["finish", "working on", "finished", () => "Repair all"],
  afresh: ["start", "starting", "started", () => "afresh"],
};

/** An event "doing" or "did" as a phrase in each tense. */
export function phrases({ name, given }) {
  const [todo, doing, done, object] = ORDERS[name] ?? ["do", "doing", "did", () => name];
  const what = object(given ?? {});
  return { todo: `${todo} ${what}`, doing: `${doing} ${what}`, done: `${done} ${what}` };
}
