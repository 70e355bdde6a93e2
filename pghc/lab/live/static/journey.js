// The way of one append, as steps. Every time is one that a server or the writer recorded.
//
// A step is { name, title, text, time, marks }. It is `missing` if the writer leaves it out, and its time is null if
// none was recorded. A mark is { lane, time, label } with the options `from` (an arrow), `since` (a bar), `region`
// (its colour and shape), and `wrong`. A mark with a `note` has no time.
// A lane is a region, CLIENT or ZOOKEEPER.

import { writerAt } from "./facts.js";
import { counted, digits, duration, listed } from "./words.js";

export const CLIENT = Symbol("client");
export const ZOOKEEPER = Symbol("ZooKeeper");
/** How many earlier entries may have been the one that a writer waited for. */
const EARLIER = 64;
/** Among how many of the newest entries a telling one is chosen. */
const CANDIDATES = 60;

const entryName = (entry) => `entry ${digits(entry.number)}`;

/** What was recorded about an entry. */
class Way {
  constructor(seen, entry) {
    this.seen = seen;
    this.entry = entry;
    this.region = entry.by ?? entry.home;
    this.site = entry.fromLog ? this.region : entry.home;
    this.inserted = entry.fromLog ? entry.recorded(this.region) : entry.committed;
    const time = this.inserted ?? entry.begun;
    this.writer = entry.fromLog ? "broadcast" : writerAt(seen, time).writer;
    this.assigned = entry.chain.assigned.get(entry.position) ?? null;
    this.trace = this.#trace();
    this.heard = this.trace?.numbered ?? this.trace?.locked ?? null;
    this.zero = entry.asked ?? time;
  }

  /** The writer's own times. They name no entry, so they count only if exactly one write spans the commit. */
  #trace() {
    const { entry, inserted, region } = this;
    if (inserted === null || entry.asked === null || this.site !== region) return null;
    const traces = this.seen
      .until(`clients ${region}`, inserted + 5000, inserted - 1)
      .flatMap((report) => report.traces);
    const fitting = traces.filter((trace) => {
      const times = Object.values(trace);
      return times[0] >= (this.assigned ?? entry.asked) && times.at(-2) <= inserted && inserted <= trace.inserted;
    });
    return fitting.length === 1 ? fitting[0] : null;
  }

  /** The entries before its own, the nearest first. Those of its batch are inserted with it, and are left out. */
  get earlier() {
    const { chain, number, position } = this.entry;
    const end = chain.upTo(number - 1);
    const found = [];
    let next = number - 1;
    for (const entry of chain.entries.slice(Math.max(end - EARLIER, 0), end).reverse()) {
      if (entry.number !== next) break;
      next -= 1;
      if (entry.position !== position) found.push(entry);
    }
    return found;
  }

  /** The earlier entry that reached its region last. */
  get awaited() {
    const time = (entry) => entry.recorded(this.region);
    const { earlier } = this;
    if (!earlier.length || time(earlier[0]) === null) return null;
    return earlier.reduce((one, other) => (time(other) > time(one) ? other : one));
  }

  get isFirst() {
    return this.entry.number === 1 || this.entry.chain.numbered(1)[0]?.position === this.entry.position;
  }

  get rivals() {
    return this.entry.chain.numbered(this.entry.number).filter((other) => other !== this.entry);
  }

  get unlinked() {
    return this.entry.chain.bad.some(({ number }) => number === this.entry.number);
  }

  /** A mark for the arrival of an entry in a region, with an arrow from where it came. */
  arrivalMark(entry, region, label) {
    const { origin, time } = entry.arrivals.get(region);
    const mark = { lane: region, time, label, region: entry.by };
    if (origin === "mesh" && entry.committed !== null)
      return { ...mark, from: { lane: entry.home, time: entry.committed } };
    const assigned = entry.chain.assigned.get(entry.position);
    const computed = origin === "log" || (origin === "here" && region !== entry.by);
    return computed && assigned ? { ...mark, from: { lane: ZOOKEEPER, time: assigned } } : mark;
  }
}

function askStep({ entry, region }) {
  const text = `A client in ${region} asks its writer to append an entry.`;
  const step = { name: "ask", title: "Ask", time: entry.asked, text, marks: [] };
  if (entry.asked === null) return { ...step, text: `${text} The time was not recorded.` };
  return { ...step, marks: [{ lane: CLIENT, time: entry.asked, label: "asks" }] };
}

function numberStep({ seen, entry, region, assigned, heard, writer }) {
  const step = { name: "number", title: "Agree on a number", time: heard ?? assigned, marks: [] };
  const leader = assigned && seen.leader(assigned);
  const who = leader ? `ZooKeeper's leader in ${leader}` : "ZooKeeper's leader";
  const number = digits(entry.number);
  const gives =
    writer === "numbered"
      ? `gives it number ${number}`
      : `gives it a place in the log, which makes it number ${number}`;
  if (assigned === null) return { ...step, text: `ZooKeeper ${gives}. The time was not recorded.`, time: null };
  const from = entry.asked === null ? null : { lane: CLIENT, time: entry.asked };
  step.marks.push({ lane: ZOOKEEPER, time: assigned, label: `number ${number}`, from });
  if (heard === null) return { ...step, text: `${who} ${gives}, and a majority of its servers agrees.` };
  step.marks.push({ lane: region, time: heard, label: "", from: { lane: ZOOKEEPER, time: assigned } });
  return {
    ...step,
    text: `${who} ${gives}, and ${duration(heard - assigned)} later the writer hears that a majority agrees.`,
  };
}

function countAloneStep({ entry, region }) {
  const last = entry.number === 1 ? "finds no entry" : `finds entry ${digits(entry.number - 1)} as the last one`;
  return {
    name: "number",
    title: "Agree on a number",
    missing: true,
    time: null,
    text: `The naive writer skips this step: it ${last} in the database of ${region}, and takes number ${digits(entry.number)} without asking anyone.`,
    marks: [{ lane: ZOOKEEPER, note: "is never asked", wrong: true }],
  };
}

function lockStep({ entry, heard }) {
  const step = { name: "lock", title: "Take the lock", time: heard, marks: [] };
  if (heard === null) return { ...step, text: "The writer waits for ZooKeeper's lock. The time was not recorded." };
  return {
    ...step,
    text: `The writer waits ${duration(heard - entry.asked)} for ZooKeeper's lock, which only one client holds at a time.`,
    marks: [
      {
        lane: ZOOKEEPER,
        since: entry.asked,
        time: heard,
        label: `waits ${duration(heard - entry.asked)} for the lock`,
      },
    ],
  };
}

/** How an entry came into a region, after "until". */
function cameHow(entry, region) {
  if (entry.arrivals.get(region).origin === "mesh") return `it arrives from ${entry.home}`;
  return entry.by === region
    ? `another append in ${region} has inserted it`
    : `${region} computes it from ZooKeeper's log`;
}

function waitStep(way) {
  const { region, site, heard, assigned, awaited } = way;
  const step = { name: "wait", title: "Wait for earlier entries", time: way.trace?.waited ?? null, marks: [] };
  if (site !== region)
    return { ...step, text: `The writer in ${region} is held up, and ${site} cannot continue without this entry.` };
  if (way.isFirst) return { ...step, text: "No entry was written before it, so the writer has nothing to wait for." };
  if (!awaited)
    return {
      ...step,
      text: `The writer waits until all earlier entries are in ${region}. Their arrival was not recorded.`,
    };
  const name = entryName(awaited);
  const time = awaited.recorded(region);
  const mark = way.arrivalMark(awaited, region, name);
  const since = heard ?? assigned ?? way.entry.asked;
  if (time <= since) {
    const text = `Its hash needs ${name}, which is already in ${region}, so this time the writer need not wait.`;
    return { ...step, text, marks: time >= way.zero ? [mark] : [] };
  }
  if (heard === null) {
    const text = `Its hash depends on ${name}, so the writer may not insert until ${cameHow(awaited, region)}.`;
    return { ...step, time, text, marks: [mark] };
  }
  return {
    ...step,
    time,
    text: `Its hash depends on ${name}, which is not in ${region} yet, so the writer waits ${duration(time - heard)} until ${cameHow(awaited, region)}.`,
    marks: [{ lane: region, since: heard, time, label: `waits ${duration(time - heard)}` }, mark],
  };
}

const skippedWait = (text, marks = []) => ({
  name: "wait",
  title: "Wait for earlier entries",
  missing: true,
  time: null,
  text,
  marks,
});

function ignoreRivalsStep(way) {
  const { region, inserted } = way;
  const rivals = way.rivals.filter((other) => other.committed !== null && inserted !== null);
  if (!rivals.length)
    return skippedWait(
      `The naive writer skips this step, too: it does not wait for entries that are on their way to ${region}.`,
    );
  const first = rivals.reduce((one, other) => (other.committed < one.committed ? other : one));
  const apart = duration(Math.abs(first.committed - inserted));
  const other = `${first.home} inserts its own ${entryName(first)}`;
  const text =
    first.committed < inserted
      ? `${apart} before its insert, ${other}, which has not reached ${region} yet`
      : `${apart} after its insert, ${other} and knows nothing of this one`;
  const marks = rivals.map((each) => ({
    lane: each.home,
    time: each.committed,
    label: `its own ${entryName(each)}`,
    region: each.by,
  }));
  return skippedWait(`The naive writer skips this step, too: ${text}.`, marks);
}

function ignoreEarlierStep(way) {
  const { entry, region, inserted } = way;
  const skips = "The numbered writer skips this step";
  if (entry.number === 1) return skippedWait(`${skips}, but the first entry has nothing to wait for.`);
  const [before] = way.earlier;
  const time = before?.recorded(region) ?? null;
  if (time === null || inserted === null)
    return skippedWait(`${skips}: it does not check whether entry ${digits(entry.number - 1)} is in ${region}.`);
  const name = entryName(before);
  if (time <= inserted)
    return skippedWait(`${skips}: it does not check for ${name}, which happens to reach ${region} before the insert.`);
  const mark = way.arrivalMark(before, region, `${name}, too late`);
  return skippedWait(
    `${skips}: it needs ${name} for its hash, but that entry reaches ${region} ${duration(time - inserted)} after the insert.`,
    [mark],
  );
}

function readLogStep({ region }) {
  const text = `${region} applies the log in order. The log has all earlier appends, so no row of another region is needed.`;
  return { name: "wait", title: "Apply the log in order", time: null, text, marks: [] };
}

function insertText(way) {
  const { entry, region, site, writer } = way;
  const name = entryName(entry);
  if (entry.fromLog) return `${region} computes ${name} and its hash from the log, and inserts it.`;
  if (site !== region) return `So ${site} computes ${name} from ZooKeeper's log, and inserts it in the writer's place.`;
  const inserts = `The writer inserts ${name} in ${region}`;
  if (entry.number === 1) return `${inserts}.`;
  const before = `entry ${digits(entry.number - 1)}`;
  if (writer === "naive") return `${inserts}, with a hash of the ${before} that this region holds.`;
  if (way.unlinked) return `${inserts}, with a hash that does not follow from ${before}, so the chain is broken here.`;
  if (writer === "numbered") return `${inserts}, with a hash of the last entry that it found there.`;
  if (writer === "locked")
    return `The writer claims the next number in ZooKeeper and inserts ${name} in ${region}, with a hash of ${before}.`;
  return writer === "causal" ? `${inserts}, with a hash of ${before}.` : `${inserts}.`;
}

function insertStep(way) {
  const { entry, site, inserted, writer } = way;
  const step = { name: "insert", title: "Insert", time: inserted, text: insertText(way), marks: [] };
  if (inserted === null) return { ...step, text: `${step.text} The time was not recorded.` };
  const label = `inserts ${digits(entry.number)}`;
  const mark = entry.arrivals.has(site) ? way.arrivalMark(entry, site, label) : { lane: site, time: inserted, label };
  if (writer === "naive" && entry.asked !== null) mark.from = { lane: CLIENT, time: entry.asked };
  return { ...step, marks: [{ ...mark, wrong: writer !== "naive" && way.unlinked }] };
}

function spreadStep(way) {
  const { seen, entry, site } = way;
  const others = seen.regions.filter((region) => region !== site);
  const reached = others.filter((region) => entry.recorded(region) !== null);
  const by = (wanted) => reached.filter((region) => (entry.arrivals.get(region).origin === "mesh") === wanted);
  const at = (regions) => listed(regions.map((region) => `${region} (${offset(way, entry.recorded(region))})`));
  const taken = others.filter((region) => entry.rival(region));
  const unknown = others.filter((region) => !reached.includes(region) && !taken.includes(region));
  const text = [
    by(true).length > 0 && `Postgres replicates the row to ${at(by(true))}.`,
    by(false).length > 0 && `The same row is computed from ZooKeeper's log in ${at(by(false))}.`,
    taken.length > 0 && `In ${listed(taken)} another ${entryName(entry)} has taken its place, so the chain forks.`,
    unknown.length > 0 && `No arrival in ${listed(unknown)} is recorded.`,
  ];
  return {
    name: "spread",
    title: "Reach the other regions",
    time: reached.length ? Math.max(...reached.map((region) => entry.recorded(region))) : null,
    text: text.filter(Boolean).join(" "),
    complete: !unknown.length,
    marks: [
      ...reached.map((region) => way.arrivalMark(entry, region, entryName(entry))),
      ...taken.map((region) => ({ lane: region, note: `✕ keeps another ${entryName(entry)}`, wrong: true })),
    ],
  };
}

function answerStep({ entry, region, inserted }) {
  const step = { name: "answer", title: "Get the answer", time: inserted, marks: [] };
  if (inserted === null) return { ...step, text: `This history has no answer with ${entryName(entry)}.` };
  const text = `The client in ${region} is told that its append is ${entryName(entry)}. This history records no step in between.`;
  return {
    ...step,
    text,
    marks: [
      {
        lane: CLIENT,
        from: entry.asked !== null && { lane: CLIENT, time: entry.asked },
        time: inserted,
        label: entryName(entry),
      },
    ],
  };
}

const STEPS = new Map([
  ["naive", [askStep, countAloneStep, ignoreRivalsStep, insertStep, spreadStep]],
  ["numbered", [askStep, numberStep, ignoreEarlierStep, insertStep, spreadStep]],
  ["locked", [askStep, lockStep, waitStep, insertStep, spreadStep]],
  ["causal", [askStep, numberStep, waitStep, insertStep, spreadStep]],
  ["broadcast", [askStep, numberStep, readLogStep, insertStep, spreadStep]],
]);

/** A time, counted from the client's request. */
export const offset = ({ zero }, time) =>
  time === zero ? "0 ms" : `${time < zero ? "−" : "+"}${duration(Math.abs(time - zero))}`;

export function journeyOf(seen, entry) {
  const way = new Way(seen, entry);
  const makers = seen.hello.plain
    ? [askStep, answerStep]
    : (STEPS.get(way.writer) ?? [askStep, insertStep, spreadStep]);
  const batch =
    entry.position === null ? [] : entry.chain.entries.filter(({ position }) => position === entry.position);
  const shared =
    way.writer !== "naive" && batch.length > 1
      ? `It shares its steps with ${counted(batch.length - 1, "other append")} or more.`
      : "";
  return {
    entry,
    writer: way.writer,
    region: way.region,
    zero: way.zero,
    shared,
    steps: makers.map((make) => make(way)),
  };
}

/** An entry whose way shows the most: a wrong one if there is any, else a recent one that had to wait. */
export function tellingEntry(seen, time, verdict) {
  const chain = seen.chainToFollow(time);
  const begun = chain.entries.filter((entry) => entry.begun <= time);
  const recent = begun.length > 10 ? begun.slice(-CANDIDATES) : chain.entries.slice(0, CANDIDATES);
  const firstWrong = verdict.valid === false && verdict.number ? chain.numbered(verdict.number) : [];
  const afterWrong = firstWrong.length ? chain.entries.slice(chain.upTo(verdict.number)).slice(0, CANDIDATES) : [];
  const score = (entry) => {
    const way = new Way(seen, entry);
    const { awaited } = way;
    const [before] = way.earlier;
    const merits = [
      entry.asked !== null && way.inserted !== null,
      way.rivals.length > 0 || way.unlinked,
      way.writer === "numbered" && before?.by !== way.region && before?.recorded(way.region) > way.inserted,
      firstWrong.includes(entry),
      way.rivals.some((other) => other.committed < way.inserted),
      spreadStep(way).complete,
      way.assigned !== null,
      way.site === way.region && awaited !== null && awaited.by !== way.region,
      way.heard !== null && awaited?.recorded(way.region) > way.heard + 10,
    ];
    return merits.reduce((sum, merit) => 2 * sum + Number(merit), 0); // each outweighs all later ones
  };
  // Of equally telling entries the last one wins: the earliest wrong one, or else the newest
  const scored = [...recent, ...afterWrong.toReversed(), ...firstWrong].map((entry) => ({
    entry,
    score: score(entry),
  }));
  return scored.reduce((best, each) => (best && best.score > each.score ? best : each), null)?.entry;
}
