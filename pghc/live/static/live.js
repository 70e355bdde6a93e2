// Draws the running regions: as a page (`pghc watch`) and as a widget in a notebook (`lab.watch()`).
// Solid shapes are facts that a server reported with its own time. Hollow shapes are interpolated between two facts.
// Everything is drawn as it was at one time, T. T runs a little behind the clock, so that the arrival of most entries is
// already known when they leave. You can stop T, step it and set it back.

const BEHIND = 700, KEEP = 330_000, STUCK = 0.45; // ms, ms, and where on a link to draw entries that have not arrived
const LIGHT = ["#0072B2", "#007A5A", "#B5478C", "#2C7FB8", "#555555"], DARK = ["#5DB2EE", "#3FC79A", "#E59AC6", "#9AD4FA", "#C8C8C8"];
const SVG = "http://www.w3.org/2000/svg";
const number = new Intl.NumberFormat("en-US").format;
const clamp = (x, low, high) => Math.min(Math.max(x, low), high);
/** Markup of a template. Values are escaped, because a history may come from anywhere; nested markup is not. */
class Markup { constructor(text) { this.text = text; } }
const escape = (text) => String(text).replace(/[&<>"]/g, (c) => ({ "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;" })[c]);
const put = (value) => (value instanceof Markup ? value.text : Array.isArray(value) ? value.map(put).join("") : escape(value));
const html = (parts, ...values) => new Markup(parts.reduce((text, part, i) => text + put(values[i - 1]) + part));
const fill = (element, { text }) => { if (element.filled !== text) { element.filled = text; element.innerHTML = text; } };

const none = () => Object.create(null); // keys are names from a history, and "constructor" may be one

function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== false && value != null) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.filter((child) => child != null));
  return element;
}

// Events

/** The first index of a sorted list whose time (or whatever `key` gives) is above `x`. */
function above(list, x, key = (item) => item.t) {
  let low = 0, high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (key(list[middle]) > x) high = middle; else low = middle + 1;
  }
  return low;
}

class Seen {
  constructor(hello) {
    this.regions = hello.topology.regions;
    this.home = Object.fromEntries(hello.servers.map(([name, region]) => [name, region]));
    this.firsts = Object.fromEntries(hello.servers.filter(([, , role]) => role === "primary").map(([name, region]) => [region, name]));
    this.unsaid = hello.plain ? null : 0; // the mark of a server that no event mentions
    this.states = new Map(); // "kind name" -> events in the order of their times
    this.chains = [{ t: -Infinity, c: -1, entries: new Map(), sorted: [], numbered: new Map(), rivals: [], bad: [] }];
    this.moments = []; // times of all events, for stepping
    this.first = Infinity;
    this.last = -Infinity;
  }

  add(events) {
    for (const event of events) {
      if (event.k === "chain") this.#chain(event);
      else if (event.k === "row") this.#row(event);
      else if (event.k === "num") this.chains.at(-1).numbered.set(event.p, event.t);
      else if (event.k === "rivals" || event.k === "bad") {
        const chain = this.chains.at(-1);
        chain[event.k].push(event);
        if (event.k === "rivals") chain.fork = Math.min(chain.fork ?? Infinity, event.n);
      }
      else this.#keep(`${event.k} ${event.v !== undefined && event.k !== "verdict" && event.k !== "run" ? event.v : (event.a ?? "") + (event.b ? ">" + event.b : "")}`.trim(), event);
      if (event.k !== "row") this.first = Math.min(this.first, event.t);
      this.last = Math.max(this.last, event.t);
    }
    this.#forget();
  }

  #chain(event) {
    if (event.c <= this.chains.at(-1).c) return;
    this.chains.push({ ...event, entries: new Map(), sorted: [], numbered: new Map(), rivals: [], bad: [] });
  }

  #row(event) {
    const chain = this.chains.at(-1), key = event.n + event.h;
    let entry = chain.entries.get(key);
    if (!entry) {
      entry = { chain, n: event.n, h: event.h, d: event.d, by: this.home[event.d], home: this.home[event.d], since: Infinity, p: null, a: null, c: null, seen: none(), sure: none(), how: none() };
      chain.entries.set(key, entry);
      const at = above(chain.sorted, event.n, (item) => item.n);
      if (at === chain.sorted.length) chain.sorted.push(entry); else chain.sorted.splice(at, 0, entry);
    }
    entry.a ??= event.a;
    entry.p ??= event.p;
    if (event.o === "here" && event.t < entry.since) [entry.home, entry.since] = [event.r, event.t]; // a writer may complete the row of another one
    if (event.o !== "log") entry.c ??= event.c;
    if (!(event.r in entry.seen)) this.#moment(event.t);
    entry.seen[event.r] = event.t;
    entry.sure[event.r] = event.s;
    entry.how[event.r] = event.o;
  }

  #moment(t) {
    const at = above(this.moments, t, (x) => x);
    if (this.moments[at - 1] !== t) at === this.moments.length ? this.moments.push(t) : this.moments.splice(at, 0, t);
  }

  #keep(name, event) {
    const list = this.states.get(name) ?? [];
    if (!list.length) this.states.set(name, list);
    if (!list.length || list.at(-1).t <= event.t) list.push(event); else list.splice(above(list, event.t), 0, event);
    if (["up", "link", "run", "verdict"].includes(event.k)) this.#moment(event.t);
  }

  #forget() {
    const before = this.last - KEEP;
    if (this.first > before - 20_000) return;
    this.first = before;
    this.moments.splice(0, above(this.moments, before, (x) => x));
    for (const list of this.states.values()) list.splice(0, Math.max(above(list, before) - 1, 0));
    while (this.chains.length > 1 && this.chains[1].t < before) this.chains.shift();
    for (const chain of this.chains) {
      chain.sorted = chain.sorted.filter((entry) => Math.max(...Object.values(entry.seen)) > before || chain.entries.delete(entry.n + entry.h) === null);
    }
  }

  at(name, T) { const list = this.states.get(name); return list && list[above(list, T) - 1]; }
  /** The region's primary at T. */
  primary(region, T) { return this.at(`role ${region}`, T)?.d ?? this.firsts[region]; }
  role(server, T) { return server.endsWith("-zookeeper") ? "zookeeper" : server === this.primary(this.home[server], T) ? "primary" : "replica"; }

  chain(T) { return this.chains[Math.max(above(this.chains, T) - 1, 0)]; }

  /** At T: the server had every entry up to `w`, and its greatest was `m`. Marks of an older chain do not count. */
  mark(server, T) {
    const chain = this.chain(T), found = this.at(`at ${server}`, T);
    return found && (found.c === chain.c || chain.c < 0) ? found : { w: this.unsaid, m: 0 };
  }

  /** When an entry arrived in a region: [time, whether a server reported it]; Infinity if it has not arrived. */
  arrived(entry, region, T) {
    if (region in entry.seen) return [entry.seen[region], entry.sure[region]];
    const mark = this.mark(this.primary(region, T), T + 60); // the mark may be a little younger than the entry
    const chain = this.chain(T); // before the first fork all regions hold the same, so a mark covers every entry below it
    return mark.w >= entry.n && !(chain.fork <= entry.n) ? [mark.t, 0] : [Infinity, 0];
  }

  /** Is the region's mark unknown, as in a history that was recorded without the page? */
  dark(region, T) { return this.mark(this.primary(region, T), T).w === null; }

  /** Does the region hold another entry with the same number? */
  rival(entry, region) {
    const { sorted } = entry.chain;
    for (let i = above(sorted, entry.n - 0.5, (x) => x.n); sorted[i]?.n === entry.n; i++) if (sorted[i] !== entry && region in sorted[i].seen) return true;
    return false;
  }
}

// The view

/** The view and the events of a file that this page saved. Throws for any other file. */
async function saved(file) {
  const stream = /\.gz$/i.test(file.name) ? file.stream().pipeThrough(new DecompressionStream("gzip")) : file.stream();
  const lines = (await new Response(stream).text()).split("\n");
  const { view, events } = JSON.parse(lines.find((line) => line.includes('"live":'))).live;
  if (!view.saved || !events.some((event) => event.t)) throw new TypeError(`${file.name} has nothing to play`);
  return { view, events };
}

class View {
  constructor(root, hello, send, save) {
    Object.assign(this, { root, hello, send, save });
    this.seen = new Seen(hello);
    this.regions = this.seen.regions.map((region) => region.name);
    this.pairs = this.regions.flatMap((a, i) => this.regions.slice(i + 1).map((b) => [a, b]));
    this.replay = Boolean(hello.saved);
    this.offset = null; // the clock of the servers, less ours
    this.T = null;
    this.live = !this.replay;
    this.paused = false;
    this.speed = 1;
    this.chosen = null;
    this.follow = false; // show the newest entries although an earlier one is wrong
    this.still = matchMedia("(prefers-reduced-motion: reduce)");
    this.dark = matchMedia("(prefers-color-scheme: dark)");
    this.#build();
    this.resize = new ResizeObserver(() => { this.#layout(); this.soon(); });
    this.resize.observe(this.map);
    this.soon();
    for (const kind of ["click", "input"]) root.firstChild.addEventListener(kind, () => this.soon());
    let before = performance.now();
    const frame = (now) => {
      if (!root.isConnected && this.seenConnected) return this.close();
      this.seenConnected ||= root.isConnected;
      this.handle = requestAnimationFrame(frame);
      this.#advance(now - before);
      before = now;
      if (this.T === null || now < this.free) return;
      if (!this.still.matches) this.#fly();
      if (now >= this.next) {
        this.#draw(now >= this.slow);
        this.next = now + 100;
        if (now >= this.slow) this.slow = now + 500;
      }
      setTimeout(() => { // after layout and painting. On a busy machine most of the time is left for clicks
        const took = performance.now() - now;
        if (took > 50 && this.next) this.free = now + took + Math.min(4 * took, 2000); // a dialog or another script may have taken minutes
      });
    };
    this.handle = requestAnimationFrame(frame);
  }

  /** Draw everything in the next frame. These are the times from which to draw anything, all but the entries, and curves and table. */
  soon() { this.free = this.next = this.slow = 0; }

  close() { cancelAnimationFrame(this.handle); this.resize.disconnect(); }

  feed({ now, events }) {
    this.offset = now - performance.now();
    this.seen.add(events);
    if (!this.replay && this.T === null && this.seen.first < Infinity) this.T = this.clock() - BEHIND;
    if (this.replay && this.T === null && events.length) { this.T = this.seen.first = Math.max(this.seen.first, this.#opening() - 800); this.paused = this.still.matches; }
  }

  /** When the first entry of the recorded chain was sent. */
  #opening() { return Math.min(this.seen.last, ...this.seen.chains.at(-1).sorted.map((entry) => entry.a ?? Math.min(...Object.values(entry.seen)))); }

  clock() { return this.replay ? this.seen.last + 500 : performance.now() + this.offset; }

  #advance(passed) {
    if (this.T === null) return;
    const edge = this.clock() - (this.replay ? 0 : BEHIND);
    if (this.live && this.speed === 1) this.T = edge;
    else if (!this.paused) this.T = Math.min(this.T + passed * this.speed, edge);
    this.T = Math.max(this.T, this.seen.first);
  }

  get colours() {
    const theme = document.body?.dataset.jpThemeLight;
    return (theme ? theme === "false" : this.dark.matches) ? DARK : LIGHT;
  }
  colour(region) { return this.colours[this.regions.indexOf(region)] ?? "#888"; }

  // Building

  #build() {
    const { hello } = this, button = (text, title, press, more = {}) => h("button", { type: "button", title, onclick: press, ...more }, text);
    this.word = h("strong", { class: "word" });
    this.sentence = h("p", { class: "sentence" });
    this.verdict = h("div", { class: "verdict", "data-part": "verdict" }, this.word, this.sentence);
    this.spoken = h("p", { class: "spoken", role: "status" }); // only when the verdict changes: its number changes all the time
    this.running = h("p", { class: "running", "data-part": "run" });
    const title = this.replay ? `recording: ${hello.saved}` : "live";
    const header = h("header", {}, this.spoken, h("h1", {}, "PGHC ", h("small", {}, title)), this.verdict, this.running);

    this.ground = document.createElementNS(SVG, "svg");
    this.ground.setAttribute("aria-hidden", "true");
    this.sky = h("canvas", { "aria-hidden": "true" });
    this.map = h("section", { class: "map", "aria-label": "Regions, their servers and the links between them" }, this.ground, this.sky);
    this.chips = {};
    this.counts = {};
    this.cards = Object.fromEntries(this.regions.map((name) => [name, this.#card(name)]));
    this.labels = this.pairs.map(([a, b]) => {
      const label = button("", "", () => this.#choose({ link: [a, b] }), { class: "link", "data-link": `${a} ${b}` });
      this.map.append(label);
      return label;
    });
    this.legend = h("p", { class: "legend" });
    this.lanes = h("div", { class: "lanes", "data-part": "lanes", "aria-hidden": "true" });
    this.which = button("", "Switch between the newest entries and the first wrong one", () => { this.follow = !this.follow; }, { class: "quiet" });
    this.curves = h("div", { class: "curves", "aria-hidden": "true" });
    this.table = h("table", {});
    this.panel = h("aside", { "aria-label": "Controls" });
    this.ends = h("span");
    const chains = h("section", { class: "chains" }, h("h2", { "data-part": "ends" }, this.ends, " ", this.which), this.lanes);
    const words = h("details", {}, h("summary", {}, "Show as a table"), this.table);
    this.root.replaceChildren(h("div", { class: "pghc-live", tabindex: "-1" }, header,
      h("div", { class: "body" }, this.panel, h("div", { class: "stage" }, this.map, this.legend, chains, this.curves, words)), this.#timebar(button)));
    this.root.firstChild.addEventListener("keydown", (event) => this.key(event));
    this.#panel(button);
  }

  #card(name) {
    const region = this.seen.regions.find((each) => each.name === name);
    const chips = this.hello.servers.filter(([, where]) => where === name).map(([server, , role]) => (this.chips[server] = h("button", {
      type: "button", class: `server ${role}`, "data-server": server, onclick: () => this.#choose({ server }) })));
    const choose = h("button", { type: "button", class: "region", "data-choose": name, onclick: () => this.#choose({ region: name }) }, name);
    this.counts[name] = h("small", { class: "count" });
    const card = h("div", { class: "card", "data-region": name, role: "group", "aria-label": `${name}, ${region.city}` },
      h("h3", {}, choose, h("small", { class: "city" }, region.city), this.counts[name]), h("div", { class: "servers" }, ...chips));
    this.map.append(card);
    return card;
  }

  #timebar(button) {
    this.play = button("", "Pause or play (space)", () => this.#pause(), { "data-do": "time" });
    this.slider = h("input", { type: "range", min: 0, max: 1000, value: 1000, "aria-label": "Time: go back over the last minutes",
      oninput: () => { if (this.T === null) return; this.live = false; this.paused = true; this.T = this.seen.first + (this.slider.value / 1000) * (this.clock() - this.seen.first); } });
    this.when = h("output", { class: "when", "data-part": "when" });
    const pace = h("select", { "aria-label": "Speed", onchange: (event) => { this.speed = Number(event.target.value); if (this.speed !== 1) this.live = false; } },
      ...[["1", "real time"], ["0.25", "¼ speed"], ["0.05", "1/20 speed"]].map(([value, text]) => h("option", { value }, text)));
    this.now = button("live", "Back to now (End)", () => this.#toEnd(), { class: "now", "data-do": "now" });
    const file = h("input", { type: "file", accept: ".jsonl,.gz", class: "file", "aria-label": "Open a saved history",
      onchange: async () => { if (file.files[0]) await this.#open(file.files[0]); file.value = ""; } });
    return h("footer", { class: "time" }, button("‹", "Previous event (←)", () => this.#step(-1)), this.play,
      button("›", "Next event (→)", () => this.#step(1)), this.slider, this.when, pace, this.now,
      this.save && !this.replay ? button("save", "Save a history file: `pghc check` checks it, `pghc watch --replay` plays it", () => this.save(), { "data-do": "save" }) : null,
      h("label", { class: "open", title: "Play a file that this page saved" }, "open …", file));
  }

  async #open(file) {
    const moment = await saved(file).catch(() => null);
    if (!moment) return this.problem("This page did not save that file. `pghc watch --replay FILE` plays any history.");
    const { view, events } = moment;
    const other = new View(this.root, { ...view.hello, saved: view.saved, can: [], sayings: {} }, () => {}, null);
    this.close();
    // The page still calls this view, which therefore passes keys and messages on to the new one
    Object.assign(this, { feed() {}, close: () => other.close(), key: (event) => other.key(event), problem: (text) => other.problem(text) });
    other.feed({ now: 0, events });
  }

  #panel(button) {
    const { hello } = this;
    this.log = h("ol", { class: "log", "aria-live": "polite", "data-part": "log" });
    this.hint = h("p", { class: "hint", "data-part": "hint" });
    if (this.replay) {
      this.panel.append(this.log);
      this.panel.hidden = true; // nothing can be done to a recording
      this.inspector = h("div");
      return;
    }
    const option = (value, text = value) => h("option", { value }, text);
    this.writer = h("select", { id: "pghc-writer" }, ...hello.writers.map((name) => option(name)));
    this.clients = h("input", { id: "pghc-clients", type: "number", min: 1, max: hello.limits.clients, value: 2 });
    this.seconds = h("select", { id: "pghc-seconds" }, option(10, "10 seconds"), option(60, "1 minute"), option(hello.limits.seconds, "10 minutes"));
    this.seconds.value = "60";
    const run = () => ({ do: "run", writer: this.writer.value, clients: clamp(Math.round(this.clients.value) || 1, 1, hello.limits.clients), seconds: Number(this.seconds.value) });
    this.start = this.#doing("Start", run, "primary");
    this.stop = this.#doing("Stop", () => ({ do: "stop" }));
    this.heal = this.#doing("Repair all", () => ({ do: "heal" }));
    this.heal.title = "Start stopped servers, resume paused ones and open all links. A forked chain stays forked.";
    this.same = h("div", { class: "same", "data-part": "same" });
    this.inspector = h("div", { class: "inspector", "data-part": "inspector" });
    for (const field of [this.writer, this.clients, this.seconds]) field.addEventListener("change", () => { this.clients.value = run().clients; this.#say(run()); });
    this.panel.append(this.hint, h("div", { class: "fields" }, h("label", { for: "pghc-writer" }, "writer"), this.writer,
      h("label", { for: "pghc-clients" }, "clients per region"), this.clients, h("label", { for: "pghc-seconds" }, "for"), this.seconds),
      h("div", { class: "buttons" }, this.start, this.stop, this.heal), this.inspector, h("h2", {}, "The same in a terminal and in a notebook"), this.same, this.log);
    this.#say(run());
    this.#choose(null);
  }

  /** A button that sends an order. On hover or focus the panel shows the command that does the same. */
  #doing(text, order, kind = "") {
    const press = () => { this.#say(order()); this.send(order()); this.#toEnd(); };
    const say = () => { if (!this.quietly) this.#say(order()); };
    return h("button", { type: "button", class: kind, "data-do": order().do, onclick: press, onfocus: say, onmouseenter: say }, text);
  }

  #say(order) {
    const fill = (text) => text.replace(/\{(\w+)\}/g, (found, name) => order[name] ?? found);
    const lines = (this.hello.sayings[order.do] ?? []).map((text) => fill(text));
    const copy = (line) => h("button", { type: "button", class: "quiet", "aria-label": `Copy: ${line}`, onclick: () => navigator.clipboard?.writeText(line) }, "copy");
    this.same.replaceChildren(...lines.map((line) => h("div", {}, h("code", {}, line), ...(/^(Ctrl-C|interrupt|leave)/.test(line) ? [] : [copy(line)]))));
  }

  #choose(what) {
    this.chosen = what;
    this.inspected = null;
    if (this.replay) return;
    this.#inspect();
    this.inspector.querySelector("input, button")?.focus({ preventScroll: true });
    this.#draw();
  }

  #state(server) { return this.seen.at(`up ${server}`, Infinity)?.s ?? "unreachable"; }

  /** Shows the chosen server, link or region with the actions that are possible now. Redrawn when its state changes. */
  #inspect() {
    const { region, server, link } = this.chosen ?? {}, { seen } = this;
    const servers = region ? this.hello.servers.filter(([, where]) => where === region).map(([name]) => name) : server ? [server] : [];
    const open = (a, b) => (seen.at(`link ${a}>${b}`, Infinity)?.s ?? "open") === "open";
    const state = JSON.stringify([this.chosen, servers.map((name) => [this.#state(name), seen.role(name, Infinity)]), link && [link, [...link].reverse()].map(([a, b]) => [open(a, b), seen.at(`link ${a}>${b}`, Infinity)?.ms])]);
    if (state === this.inspected || this.inspector.querySelector("input:active")) return;
    const focused = this.inspected && this.inspector.contains(document.activeElement);
    this.inspected = state;
    const shown = link ? this.#aboutLink(...link, open) : region ? this.#aboutRegion(region, servers) : server ? this.#aboutServer(server)
      : [h("h2", {}, "Break something"), h("p", {}, "Choose a region, a server or a link on the map.")];
    this.inspector.replaceChildren(...shown);
    if (focused) { this.quietly = true; this.inspector.querySelector("button, input")?.focus({ preventScroll: true }); this.quietly = false; }
  }

  #aboutServer(server) {
    const region = this.seen.home[server], role = this.seen.role(server, Infinity), state = this.#state(server);
    const can = (ability) => this.hello.can.includes(ability), act = (name, text, kind) => this.#doing(text, () => ({ do: name, node: server }), kind);
    const lose = () => this.#doing("Destroy its disk", () => ({ do: "lose", name: server }), "danger");
    const promote = (node, text) => this.#doing(text, () => ({ do: "promote", region, node }));
    const next = this.hello.servers.map(([name]) => name).find((name) => this.seen.home[name] === region && this.seen.role(name, Infinity) === "replica" && this.#state(name) === "running");
    const buttons = {
      running: () => [can("kill") && act("kill", "Kill", "danger"), can("pause") && act("pause", "Pause"), can("replace") && lose(),
        can("replace") && role === "replica" && promote(server, "Make it the primary")],
      stopped: () => [can("kill") && act("start", "Start"), can("replace") && lose()],
      paused: () => [can("pause") && act("resume", "Resume"), can("kill") && act("kill", "Kill", "danger")],
      lost: () => [role === "primary" && next ? promote(next, `Make ${next} the primary`) : this.#doing("Rebuild", () => ({ do: "rebuild", name: server }))],
    }[state]?.().filter(Boolean) ?? [];
    const does = { primary: `Takes all writes of ${region}.`, replica: "Copies the primary of its region. Clients can read from it, but not write.",
      zookeeper: "Has one vote. More than half of the ZooKeeper servers must agree on each number." }[role];
    const says = { stopped: "Stopped. Its data is still on its disk.", paused: "Paused: its connections stay open, but it does not answer.", lost: "Its data is gone or out of date. A rebuild copies it from another server.",
      rebuilding: "It is copying the data of another server.", unreachable: "It does not answer." }[state];
    return [h("h2", {}, server), h("p", {}, says ?? does), h("div", { class: "buttons" }, ...buttons)];
  }

  #aboutRegion(region, servers) {
    if (!this.hello.can.includes("replace")) return [h("h2", {}, region), h("p", {}, "Choose one of its servers, or a link.")];
    const gone = servers.filter((name) => this.#state(name) === "lost").length;
    const [text, name, kind] = gone ? ["Rebuild the region", "rebuild", ""] : ["Lose the region", "lose", "danger"];
    const says = gone ? `${gone} of its ${servers.length} servers have lost their disks.` : "All its servers stop at once, and their disks are destroyed.";
    return [h("h2", {}, region), h("p", {}, says), h("div", { class: "buttons" }, this.#doing(text, () => ({ do: name, name: region }), kind))];
  }

  #aboutLink(a, b, open) {
    if (!this.hello.can.includes("link")) return [h("h2", {}, `${a} ⇄ ${b}`), h("p", {}, "Links cannot be changed on this cluster.")];
    const direction = (source, target) => {
      const now = this.seen.at(`link ${source}>${target}`, Infinity)?.ms ?? 0;
      const shown = h("output", {}, `${now} ms`);
      const order = () => ({ do: "slow", source, target, delay_ms: Number(slider.value) });
      const slider = h("input", { type: "range", min: 0, max: 600, step: 5, value: now, "aria-label": `Delay from ${source} to ${target}, milliseconds`,
        oninput: () => { shown.value = `${slider.value} ms`; this.#say(order()); }, onchange: () => { this.send(order()); this.#toEnd(); } });
      const [text, name, kind] = open(source, target) ? ["Cut", "cut", "danger"] : ["Open", "open", ""];
      return h("div", { class: "direction" }, h("span", {}, `${source} → ${target}`), slider, shown, this.#doing(text, () => ({ do: name, source, target }), kind));
    };
    const ways = [open(a, b), open(b, a)], both = { source: a, target: b };
    return [h("h2", {}, `${a} ⇄ ${b}`), direction(a, b), direction(b, a), h("div", { class: "buttons" },
      ...(ways.includes(true) ? [this.#doing("Cut both", () => ({ do: "partition", ...both }), "danger")] : []),
      ...(ways.includes(false) ? [this.#doing("Open both", () => ({ do: "mend", ...both }))] : []))];
  }

  /** The server has ended: the last picture stays, and no button works. */
  end(text) {
    this.ended = true;
    this.now.textContent = "ended";
    for (const button of this.panel.querySelectorAll("button")) button.disabled = true;
    this.problem(text);
  }

  problem(text) { this.panel.hidden = false; this.log?.prepend(h("li", { class: "error" }, text)); }

  // Time

  #toEnd() { this.paused = false; this.live = !this.replay; if (this.replay) this.T = this.clock(); this.root.querySelector("footer select").value = "1"; this.speed = 1; }
  #pause() {
    if (this.replay && this.paused && this.T >= this.clock() - 1) this.T = this.seen.first;
    this.paused = !this.paused;
    this.live = false;
  }
  #step(way) {
    this.paused = true;
    this.live = false;
    const { moments } = this.seen;
    const at = way > 0 ? above(moments, this.T + 0.001, (x) => x) : above(moments, this.T - 0.001, (x) => x) - 1;
    if (moments[at] !== undefined) this.T = moments[at];
  }
  key(event) {
    if (event.ctrlKey || event.metaKey || event.altKey || /^(INPUT|SELECT|TEXTAREA)$/.test(event.target.tagName)) return;
    const press = { ArrowLeft: () => this.#step(-1), ArrowRight: () => this.#step(1), End: () => this.#toEnd(), Escape: () => this.#choose(null),
      " ": event.target.tagName === "BUTTON" || event.target.tagName === "SUMMARY" ? null : () => this.#pause() }[event.key];
    if (press) { press(); this.soon(); event.preventDefault(); event.stopPropagation(); }
  }

  // Drawing

  #layout() {
    const width = this.map.clientWidth, narrow = width < 790; // then the cards are below the map: beside each other they would cut names
    const height = narrow ? 190 : Math.round(clamp(Math.min(width * 0.365, innerHeight - 350), this.replay ? 300 : 330, 720));
    if (!width) return;
    this.painted = this.colours;
    this.map.classList.toggle("narrow", narrow);
    this.map.style.setProperty("--height", `${height}px`);
    const scale = devicePixelRatio || 1;
    this.sky.width = width * scale;
    this.sky.height = height * scale;
    this.sky.getContext("2d").setTransform(scale, 0, 0, scale, 0, 0);
    const at = this.seen.regions, spread = (key) => [Math.min(...at.map((r) => r[key])), Math.max(...at.map((r) => r[key]))];
    const [west, east] = spread("longitude"), [south, north] = spread("latitude"), card = narrow ? 30 : Math.min(clamp(width / 3.7, 244, 330), width / 3.3), tall = 18 + Math.max(...Object.values(this.cards).map((each) => each.offsetHeight)), [top, bottom] = narrow ? [62, 50] : [tall, tall];
    const x = (lon) => card / 2 + 20 + ((lon - west) / (east - west || 1)) * (width - card - 40);
    const y = (lat) => top + ((north - lat) / (north - south || 1)) * (height - top - bottom);
    this.places = Object.fromEntries(at.map((r) => [r.name, [x(r.longitude), y(r.latitude)]]));
    const highest = at.reduce((one, other) => (other.latitude > one.latitude ? other : one)).name; // its links leave downwards
    const coast = this.hello.coasts.map((line) => "M" + line.reduce((text, value, i) => text + (i % 2 ? `${y(value).toFixed(1)} ` : `${x(value).toFixed(1)},`), "") + "Z").join("");
    const links = this.pairs.flatMap(([a, b]) => [[a, b], [b, a]]).map(([a, b]) => html`<path class="wire" data-wire="${a} ${b}" d="${this.#curve(a, b)}"/>`);
    this.ground.setAttribute("viewBox", `0 0 ${width} ${height}`);
    const cities = Object.entries(this.places).map(([name, [cx, cy]]) => html`<circle class="city" cx="${cx}" cy="${cy}" r="6" fill="${this.colour(name)}"/>${
      narrow ? html`<text class="town" x="${clamp(cx, 34, width - 34)}" y="${cy + (name === highest ? -12 : 22)}" fill="${this.colour(name)}">${name}</text>` : ""}`);
    fill(this.ground, html`<path class="coast" d="${coast}"/>${links}${cities}`);
    this.wires = Object.fromEntries([...this.ground.querySelectorAll(".wire")].map((wire) => [wire.dataset.wire, wire]));
    for (const [name, element] of Object.entries(this.cards)) {
      const [cx, cy] = this.places[name];
      Object.assign(element.style, { width: `${card}px`, left: `${cx - card / 2}px`, top: name === highest ? `${cy - 14}px` : `${cy + 14}px`, transform: name === highest ? "translateY(-100%)" : "" });
    }
    this.pairs.forEach(([a, b], i) => {
      const [px, py] = this.#along(a, b, 0.5), [qx, qy] = this.#along(b, a, 0.5);
      const lower = narrow && Math.abs(this.places[a][0] - this.places[b][0]) > width / 2 ? 26 : 0; // there the longest link's label would cover others
      Object.assign(this.labels[i].style, { left: `${(px + qx) / 2}px`, top: `${(py + qy) / 2 + lower}px` });
    });
  }

  /** Each direction of a link bends to its own left, so that the two do not overlap. */
  #bend(a, b) {
    const [ax, ay] = this.places[a], [bx, by] = this.places[b], far = Math.hypot(bx - ax, by - ay) || 1, bow = 26;
    const arch = -0.12 * far; // and both bend upwards, as routes on a globe do
    return [(ax + bx) / 2 + ((by - ay) / far) * bow, (ay + by) / 2 - ((bx - ax) / far) * bow + arch];
  }
  #curve(a, b) { return `M${this.places[a].join(",")} Q${this.#bend(a, b).join(",")} ${this.places[b].join(",")}`; }
  #along(a, b, p) {
    const [ax, ay] = this.places[a], [bx, by] = this.places[b], [cx, cy] = this.#bend(a, b), q = 1 - p;
    return [q * q * ax + 2 * q * p * cx + p * p * bx, q * q * ay + 2 * q * p * cy + p * p * by];
  }

  /** The entries that may still be missing in some region at T, and the newest ones. */
  #about(T) {
    const { sorted } = this.seen.chain(T), marks = this.regions.map((name) => this.seen.mark(this.seen.primary(name, T), T));
    const low = Math.min(...marks.map((mark) => mark.w)), from = above(sorted, low - 20, (entry) => entry.n);
    return sorted.slice(Math.max(from, 0), from + 700);
  }

  get leader() { return this.hello.servers.find(([name, , role]) => role === "zookeeper" && this.seen.at(`up ${name}`, this.T)?.d === "leader")?.[1]; }

  /** One frame of the entries that are on their way. */
  #fly() {
    const { T, seen } = this, pen = this.sky.getContext("2d"), { numbered } = seen.chain(T), { leader } = this;
    if (!this.places) return;
    if (this.inked) pen.clearRect(0, 0, this.sky.width, this.sky.height);
    this.inked = false; // an empty map costs nothing
    pen.lineWidth = 1.6;
    const waiting = {};
    const dot = ([x, y], colour, solid, size = 4) => {
      this.inked = true;
      pen.beginPath();
      pen.arc(x, y, size, 0, 7);
      if (solid) { pen.fillStyle = colour; pen.fill(); }
      else { pen.strokeStyle = colour; pen.globalAlpha = 0.28; pen.fillStyle = colour; pen.fill(); pen.globalAlpha = 1; pen.stroke(); }
    };
    const flash = (place, colour, age) => { // a server reported that it happened here, just now
      if (age < 0 || age > 350) return;
      pen.globalAlpha = 1 - age / 350;
      dot(place, colour, true, 5);
      pen.beginPath(); pen.arc(...place, 6 + age / 25, 0, 7); pen.strokeStyle = colour; pen.stroke();
      pen.globalAlpha = 1;
    };
    for (const entry of this.#about(T)) {
      const colour = this.colour(entry.by), here = this.places[entry.home], agreed = numbered.get(entry.p);
      if (!here) continue;
      const byLog = Object.values(entry.how).includes("log");
      const written = entry.c ?? Math.min(...Object.values(entry.seen));
      if (entry.a !== null && entry.a <= T && T < written) { // a client has sent it, and no primary has committed it
        const there = leader && leader !== entry.home && agreed ? leader : null;
        if (there && T < agreed) dot(this.#along(entry.home, there, clamp((T - entry.a) / (agreed - entry.a || 1), 0, 1)), colour, false, 3);
        else if (there && !byLog) dot(this.#along(there, entry.home, clamp((T - agreed) / (written - agreed || 1), 0, 1)), colour, false, 3);
        else if (!byLog) dot([here[0] + 14 * Math.cos(entry.n * 2.4), here[1] + 14 * Math.sin(entry.n * 2.4)], colour, false, 3);
      }
      if (agreed && leader) flash([this.places[leader][0], this.places[leader][1] - 12], "#888", T - agreed);
      if (!byLog) flash(here, colour, T - written);
      const source = byLog ? leader : entry.home, left = byLog ? agreed : written;
      for (const region of this.regions) {
        if (region === source || !source || left === undefined || left > T) { if (region === source && byLog) flash(this.places[region], colour, T - (entry.seen[region] ?? Infinity)); continue; }
        const [there, sure] = seen.arrived(entry, region, T), delay = seen.at(`link ${source}>${region}`, T)?.ms ?? 80;
        if (there <= T) { if (sure) flash(this.places[region], colour, T - there); continue; }
        if (this.hello.plain || (seen.rival(entry, region) && there === Infinity)) continue;
        const slot = (waiting[source + region] = (waiting[source + region] ?? 0) + 1);
        const end = 1 - (there - T) / delay, p = end > STUCK ? end : Math.min((T - left) / delay, STUCK - 0.012 * (slot % 20));
        dot(this.#along(source, region, clamp(p, 0, 1)), colour, false);
      }
    }
  }

  #draw(slow) {
    if (this.T === null || !this.places) return;
    if (this.painted !== this.colours) this.#layout();
    this.#drawVerdict();
    this.#drawServers();
    this.#drawLinks();
    this.#drawLanes();
    this.#drawTime();
    if (!slow) return;
    this.#drawCurves();
    this.#drawTable();
  }

  #offence() {
    const { T } = this, verdict = this.seen.at("verdict", T), run = this.seen.at("run", T), chain = this.seen.chain(T);
    const judged = run?.s === "done" && run.t >= chain.t && !(verdict?.v === false && verdict.t > run.t) ? run : null;
    if (this.replay && this.hello.verdict && T >= this.seen.last) return { ...this.hello.verdict, by: "check" };
    if (judged) return { v: judged.v, x: judged.x, n: judged.n, by: "check" };
    return verdict && verdict.t >= chain.t ? { ...verdict, by: "live" } : { v: null, n: 0, x: "" };
  }

  #drawVerdict() {
    const found = this.#offence(), run = this.seen.at("run", this.T), state = { true: "valid", false: "invalid", null: "unknown" }[found.v];
    const word = { valid: found.by === "check" ? "Valid" : `Valid up to entry ${number(found.n)}`, invalid: `Invalid: entry ${number(found.n ?? 0)}`, unknown: "No entries yet" }[state];
    this.verdict.className = `verdict ${state}`;
    if (state + found.by !== this.turned) { this.turned = state + found.by; this.spoken.textContent = `${word}. ${found.x ?? ""}`; }
    this.#text(this.word, word);
    this.#text(this.sentence, found.by === "check" ? found.x.replace(/^\w+: /, "Checked after the run: ") : found.x || { valid: "Every hash is correct, and all regions hold the same entries.", unknown: "", invalid: "" }[state]);
    const rate = run ? `${run.w}, ${run.c} client${run.c === 1 ? "" : "s"} per region: ` : "";
    this.#text(this.running, !run ? "" : rate + { starting: "starting …", running: `${number(run.ok)} appends acknowledged in ${run.seconds} s`, judging: "checking the history …",
      done: `finished, ${number(run.ok)} appends in ${run.seconds} s`, failed: run.x }[run.s]);
    if (this.start && !this.ended) {
      const now = this.seen.at("run", Infinity), on = ["starting", "running", "judging"].includes(now?.s);
      if (this.start.disabled !== on) { const focused = document.activeElement === (on ? this.start : this.stop); this.start.disabled = on; this.stop.disabled = !on; if (focused) { this.quietly = true; (on ? this.stop : this.start).focus(); this.quietly = false; } }
      if (!on) this.stop.disabled = true;
      this.heal.disabled = !this.#damaged();
      this.#text(this.hint, this.#next(state, now, on));
      this.#inspect();
      const did = this.seen.states.get("did")?.slice(-5).reverse() ?? [], key = did.map((each) => each.t).join();
      if (key !== this.logged) {
        this.logged = key;
        this.log.replaceChildren(...did.map((each) => h("li", each.e ? { class: "error" } : {}, each.e ? `${each.x}: ${each.e}` : each.x)));
      }
    }
  }

  /** Is there anything that "Repair all" would change? */
  #damaged() {
    const links = this.pairs.flatMap(([a, b]) => [[a, b], [b, a]]).map(([a, b]) => [this.seen.at(`link ${a}>${b}`, Infinity), this.hello.topology.delays_ms[`${a} -> ${b}`]]);
    return this.hello.servers.some(([name]) => this.#state(name) !== "running") || links.some(([link, usual]) => link && (link.s !== "open" || link.ms !== usual));
  }

  /** What to do next. */
  #next(state, run, on) {
    if (state === "invalid" && on) return "Each region numbered its entries alone, so the chain has forked. Stop, choose causal and start again.";
    if (state === "invalid") return "Repairs do not join a forked chain. Start begins a new one. Try it with causal.";
    if (on) return run.w === "naive" ? "Watch the numbers: each region counts for itself." : "Now break something: click a link or a server on the map.";
    return run ? "Start again with another writer, or break something first." : "Begin here: press Start. Clients in every region write, and with naive the chain breaks within seconds.";
  }

  #text(element, text) { if (element.textContent !== text) element.textContent = text; }

  #drawServers() {
    const { T, seen } = this;
    for (const [server, region] of this.hello.servers) {
      const role = seen.role(server, T), primary = seen.primary(region, T);
      const chip = this.chips[server], up = seen.at(`up ${server}`, T) ?? { s: this.replay ? "running" : "unreachable", d: "" };
      const name = server.slice(region.length + 1).replace("zookeeper", "ZK").replace("-", " "), mark = seen.mark(server, T);
      const sign = { running: "", stopped: "✕ ", lost: "✕ ", paused: "❙❙ ", unreachable: "? ", rebuilding: "⟳ " }[up.s];
      const behind = role === "replica" && mark.w !== null ? Math.max(seen.mark(primary, T - 1000).w - mark.w, 0) : 0; // for more than a second
      const says = up.s === "lost" ? "lost" : up.s !== "running" ? "" : role === "zookeeper" ? up.d.replace("follower", "") : behind ? `−${number(behind)}` : "";
      this.#text(chip, `${sign}${role === "primary" ? "★ " : ""}${name} ${says}`.trim());
      chip.className = `server ${role} ${up.s} ${up.d === "leader" ? "leader" : ""} ${this.chosen?.server === server ? "chosen" : ""}`;
      const has = up.s === "lost" ? ", its data is gone" : role === "zookeeper" || mark.w === null ? "" : `, has entries 1 to ${mark.w}`;
      const is = `${server}: ${up.s}, ${role === "zookeeper" ? up.d || "ZooKeeper" : role}${has}`;
      if (chip.title !== is) chip.title = is;
      chip.setAttribute("aria-label", is);
    }
    for (const [region, card] of Object.entries(this.cards)) {
      const { w } = seen.mark(seen.primary(region, T), T);
      card.style.setProperty("--own", this.colour(region));
      this.#text(this.counts[region], w === null ? "" : w === 1 ? "1 entry" : `${number(w)} entries`);
    }
  }

  #drawLinks() {
    const { T, seen } = this, entries = this.#about(T);
    this.held = {};
    this.pairs.forEach(([a, b], i) => {
      const ways = [[a, b], [b, a]].map(([from, to]) => {
        const link = seen.at(`link ${from}>${to}`, T) ?? { ms: null, s: "open" };
        const held = entries.filter((e) => e.home === from && e.c !== null && e.c <= T && seen.arrived(e, to, T)[0] > T && !seen.rival(e, to) && !this.hello.plain).length;
        this.held[`${from} ${to}`] = held;
        this.wires?.[`${from} ${to}`]?.setAttribute("class", `wire ${link.s}`);
        return { from, to, held, ...link };
      });
      const shut = ways.filter((way) => way.s !== "open"), trip = seen.at(`trip ${a}>${b}`, T), sum = ways[0].ms + ways[1].ms;
      const arrow = (way) => (this.places[way.from][0] < this.places[way.to][0] ? "→" : "←");
      const held = ways.filter((way) => way.held).map((way) => `${arrow(way)} ${way.held}`).join("  ");
      const measured = trip && Math.abs(trip.ms - sum) < 40 ? `${Math.round(trip.ms)} ms` : ways[0].ms === null ? "" : `≈ ${sum} ms`;
      this.#text(this.labels[i], `${shut.length === 2 ? "✂ cut" : shut.length ? `✂ ${arrow(shut[0])} cut` : measured}   ${held}`.trim());
      this.labels[i].hidden = !this.labels[i].textContent;
      this.labels[i].className = `link ${shut.length ? "cut" : ""} ${this.chosen?.link?.join() === `${a},${b}` ? "chosen" : ""}`;
      const said = `${measured.startsWith("≈") ? `${measured} round trip, as configured. ` : ""}${ways.map((way) => `to ${way.to}: ${way.s}, ${way.ms} ms one way, ${way.held} entries on their way (${arrow(way)})`).join("; ")}`;
      if (this.labels[i].title !== said) this.labels[i].title = said;
      this.labels[i].setAttribute("aria-label", `Link ${a} and ${b}: ${ways.map((way) => `to ${way.to} ${way.s}, ${way.ms} ms one way, ${way.held} entries on their way`).join("; ")}`);
    });
  }

  /** Each region's entries. Entries with the same number stand below each other. */
  #drawLanes() {
    const { T, seen } = this, chain = seen.chain(T), left = 86, cell = 62, row = 42, width = this.lanes.clientWidth || 800;
    const count = Math.max(Math.floor((width - left - 8) / cell), 4), found = this.#offence(), bad = found.v === false ? found.n : null;
    this.which.hidden = bad === null;
    this.#text(this.which, this.follow ? "show the first wrong one" : "show the newest");
    this.#text(this.ends, bad === null || this.follow ? "The newest entries of each region" : `Around entry ${number(bad)}, the first wrong one`);
    const marks = this.regions.map((name) => seen.mark(seen.primary(name, T), T).m), then = this.regions.map((name) => seen.mark(seen.primary(name, T - 1000), T - 1000).m);
    const fast = Math.max(...marks) - Math.max(...then), upTo = (n) => above(chain.sorted, n, (e) => e.n), shown = upTo(Math.max(...marks)) - upTo(Math.max(...then));
    const each = fast > 30 && shown > 0 ? Math.round(fast / shown) : 1, common = bad !== null ? 1 : 4 ** Math.ceil(Math.log(each) / Math.log(4) - 0.1);
    const around = bad !== null && !this.follow ? upTo(bad) + 100 : upTo(Math.max(...marks)) + 100; // do not look at more than may be shown
    const near = chain.sorted.slice(Math.max(around - 100 - 60 * count, 0), around);
    const known = [...new Set(near.filter((e) => e.n % common === 0 && ((e.a ?? Infinity) <= T || Math.min(...Object.values(e.seen)) <= T)).map((e) => e.n))];
    const end = bad !== null && !this.follow ? above(known, bad + Math.floor(count / 2), (x) => x) : known.length;
    const columns = known.slice(Math.max(end - count, 0), Math.max(end, Math.min(count, known.length)));
    const rivals = new Map(chain.rivals.filter((each) => each.t <= T).map((each) => [each.n, each]));
    const broken = new Set(chain.bad.filter((each) => each.t <= T).map((each) => `${each.r} ${each.n}`));
    const boxes = [];
    columns.forEach((n, i) => {
      const x = left + i * cell, y0 = 4;
      if (rivals.has(n)) boxes.push(html`<rect class="clash" x="${x - 3}" y="${y0 - 3}" width="${cell - 4}" height="${this.regions.length * row + 2}" rx="7"/>`);
      const entries = [];
      for (let k = above(chain.sorted, n - 0.5, (e) => e.n); chain.sorted[k]?.n === n; k++) entries.push(chain.sorted[k]);
      this.regions.forEach((region, j) => {
        const y = y0 + j * row, there = entries.find((e) => e.seen[region] <= T) ?? entries.find((e) => seen.arrived(e, region, T)[0] <= T);
        const coming = there ? null : entries.find((e) => (e.a ?? Infinity) <= T || Math.min(...Object.values(e.seen)) <= T);
        const mine = there ?? coming;
        if (!mine || (!there && this.hello.plain && !seen.dark(region, T))) return; // nothing reported it on its way
        const unseen = !there && (seen.dark(region, T) || seen.mark(seen.primary(region, T), T).w >= n); // the region has one, but it was not read
        const clash = rivals.has(n), kind = there ? (there.sure[region] ? "here" : "guess") : "coming";
        const link = there && columns[i - 1] === n - 1 ? html`<path class="chainlink ${broken.has(`${region} ${n}`) ? "broken" : ""}" d="M${x - 10},${y + 20} h10"/>` : "";
        const skip = i && columns[i - 1] !== n - 1 ? html`<text class="skip" x="${x - 5}" y="${y + 24}"><title>some entries are not shown</title>⋯</text>` : "";
        boxes.push(html`${link}${skip}<g class="entry ${kind} ${broken.has(`${region} ${n}`) ? "wrong" : ""}" data-entry="${n}" data-in="${region}" data-state="${kind}"${clash && there ? html` data-rival="${n}"` : ""} color="${this.colour(mine.by)}">
          <title>${rivals.get(n)?.x ?? `entry ${n} of ${mine.d}, hash ${mine.h}`}</title><rect x="${x}" y="${y}" width="${cell - 10}" height="37" rx="5"/>
          <text x="${x + (cell - 10) / 2}" y="${y + 16}">${number(n)}</text><text class="hash" x="${x + (cell - 10) / 2}" y="${y + 30}">${there ? mine.h.slice(0, 5) : unseen ? "?" : "· · ·"}</text></g>`);
      });
    });
    const names = this.regions.map((region, j) => html`<text class="lane" x="0" y="${27 + j * row}" color="${this.colour(region)}">${region}</text>`);
    const none = columns.length ? "" : html`<text class="lane" x="${left}" y="28">no entries yet</text>`;
    fill(this.lanes, html`<svg width="${width}" height="${this.regions.length * row + 6}">${names}${boxes}${none}</svg>`);
    const key = (sign, text) => html`<span><b>${sign}</b> ${text}</span> `;
    fill(this.legend, html`${key("★", "primary, takes the writes")}${key("●", "arrived")}${key("○", rivals.size ? "on its way, or refused if it does not move" : "on its way")}${
      key("■", "colour: the region that wrote it")}${each > 1 ? key("⋯", `1 of ${each} entries is drawn`) : ""}`);
  }

  #drawCurves() {
    const { T, seen } = this, span = 60, room = this.curves.clientWidth, width = room < 560 ? room - 4 : (room - 24) / 2, height = 84, times = Array.from({ length: span + 1 }, (_, i) => T - (span - i) * 1000);
    const marks = Object.fromEntries(this.regions.map((name) => [name, times.map((t) => [seen.mark(seen.primary(name, t), t), seen.chain(t).c])]));
    const rate = (name) => marks[name].map(([mark, c], i, all) => (i && all[i - 1][1] === c ? Math.max(mark.m - all[i - 1][0].m, 0) : 0));
    const most = times.map((_, i) => Math.max(...this.regions.map((name) => marks[name][i][0].m)));
    const lag = (name) => marks[name].map(([mark], i) => most[i] - mark.w);
    const chart = (title, values) => {
      const top = Math.max(1, ...Object.values(values).flat()), x = (i) => (i / span) * (width - 4) + 2, y = (v) => height - 16 - (v / top) * (height - 36);
      const lines = Object.entries(values).map(([name, list], j) => html`<polyline fill="none" stroke="${this.colour(name)}" stroke-dasharray="${["", "6 3", "2 3", "8 2 2 2", "1 2"][j]}" points="${list.map((v, i) => `${x(i).toFixed(1)},${y(v).toFixed(1)}`).join(" ")}"/>`);
      return html`<svg width="${width}" height="${height}"><text class="title" x="2" y="13">${title}</text><text class="top" x="${width - 2}" y="13">peak ${number(top)}</text><path class="axis" d="M2,${height - 16} H${width - 2}"/>${lines}<text class="axis" x="2" y="${height - 3}">1 minute ago</text><text class="axis top" x="${width - 2}" y="${height - 3}">now</text></svg>`;
    };
    const all = (make) => Object.fromEntries(this.regions.map((name) => [name, make(name)]));
    const lags = this.regions.some((name) => seen.dark(name, T)) ? "" : chart("Entries missing in each region", all(lag));
    fill(this.curves, html`${chart("Entries per second in each region", all(rate))}${lags}`);
  }

  #drawTime() {
    const { seen } = this, end = this.clock(), back = (end - (this.replay ? 0 : BEHIND) - this.T) / 1000;
    if (document.activeElement !== this.slider || !this.paused) this.slider.value = Math.round((1000 * (this.T - seen.first)) / (end - seen.first || 1));
    this.#text(this.play, this.paused ? "▶" : "❙❙");
    this.play.setAttribute("aria-label", this.paused ? "play" : "pause");
    const clock = this.replay ? `${((this.T - seen.first) / 1000).toFixed(3)} s` : new Date(this.T).toISOString().slice(11, 23);
    this.#text(this.when, `${clock}${back > 0.3 && !this.replay ? `  ${back.toFixed(1)} s ago` : ""}`);
    this.now.hidden = this.replay;
    this.now.classList.toggle("on", this.live && !this.ended);
  }

  #drawTable() {
    const { T, seen } = this, say = (server) => { const up = seen.at(`up ${server}`, T); return up ? `${up.s}${up.d === "leader" || up.d === "follower" ? `, ${up.d}` : ""}` : "unknown"; };
    const of = (region, wanted) => this.hello.servers.filter(([name, where]) => where === region && seen.role(name, T) === wanted).map(([name]) => name);
    const rows = this.regions.map((region) => {
      const mark = seen.mark(seen.primary(region, T), T), replicas = of(region, "replica").map((name) => `${say(name)}, up to ${number(seen.mark(name, T).w ?? 0)}`);
      const links = this.regions.filter((other) => other !== region).map((other) => { const link = seen.at(`link ${region}>${other}`, T); return link ? `${other}: ${link.s}, ${link.ms} ms` : ""; });
      return html`<tr data-row="${region}"><th scope="row">${region}</th><td>${say(seen.primary(region, T))}</td><td data-cell="upto">${mark.w === null ? "unknown" : number(mark.w)}</td><td>${number(mark.m)}</td><td>${replicas.join("; ")}</td><td>${say(`${region}-zookeeper`)}</td><td>${links.filter(Boolean).join("; ")}</td></tr>`;
    });
    const heads = ["region", "primary", "complete up to entry", "greatest entry", "replicas", "ZooKeeper", "links from here, one way"].map((text) => html`<th scope="col">${text}</th>`);
    fill(this.table, html`<caption>${this.word.textContent}. ${this.sentence.textContent}</caption><thead><tr>${heads}</tr></thead><tbody>${rows}</tbody>`);
  }
}

// As a page

async function page(root) {
  const authorization = `Bearer ${location.hash.slice(1)}`, say = (text) => { if (!view) root.textContent = text; else view.problem(text); };
  let view = null;
  const send = async (order) => {
    const answer = await fetch("do", { method: "POST", headers: { authorization }, body: JSON.stringify(order) }).catch(() => null);
    if (!answer?.ok) say(answer ? (await answer.json()).error : "`pghc watch` does not answer.");
  };
  const save = async () => {
    const answer = await fetch("save", { headers: { authorization } }).catch(() => null);
    if (!answer?.ok) return say(answer ? (await answer.json()).error : "`pghc watch` does not answer.");
    const link = h("a", { href: URL.createObjectURL(await answer.blob()), download: `pghc-${new Date().toISOString().slice(0, 19).replaceAll(":", "")}.jsonl.gz` });
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
  };
  // Keys also work while nothing has the focus. In a notebook they belong to the notebook
  document.addEventListener("keydown", (event) => { if (event.target === document.body) view?.key(event); });
  for (let last = 0; ; ) {
    const answer = await fetch(view ? `news?after=${last}` : "hello", { headers: { authorization } }).catch(() => null);
    const data = await answer?.json().catch(() => null);
    if (!data) return view ? view.end("`pghc watch` has ended. Start it again to continue.") : say("`pghc watch` does not answer.");
    if (!answer.ok) return say(data.error);
    if (!view) { view = globalThis.pghc = new View(root, data, send, save); continue; }
    view.feed(data);
    last = data.last;
    await new Promise((wake) => setTimeout(wake, document.hidden ? 1000 : 150));
  }
}

// As a widget

function render({ model, el }) {
  const begin = () => new View(el, model.get("_hello"), (order) => model.send(order), null);
  let view = begin();
  const hear = (message) => {
    if (message.error) view.problem(message.error);
    if (message.begin) { view.close(); view = begin(); }
    if (message.events) view.feed(message);
  };
  model.on("msg:custom", hear);
  model.send({ do: "open" });
  return () => { model.off("msg:custom", hear); model.send({ do: "leave" }); view.close(); };
}

export default { render };

const root = globalThis.document?.getElementById("pghc-live");
if (root) page(root);
