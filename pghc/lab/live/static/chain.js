// The chain of each region as a row of entries. Entries with the same number are in one column.

import { colourOf } from "./colours.js";
import { button, fill, h, html, setText } from "./dom.js";
import { above } from "./seen.js";
import { shapeOf } from "./shapes.js";
import { digits } from "./words.js";

const NAMES_PX = 100;
const CELL_PX = 68;
const ROW_PX = 38;
/** A row's time is that of its insert. Its commit makes it visible at most this much later. */
const COMMIT_MS = 1000;

export class Lanes {
  constructor(view) {
    this.view = view;
    this.newest = false; // show the newest entries although an earlier one is wrong
    this.title = h("span");
    this.which = button("", () => this.#switch(), { class: "quiet", hidden: true });
    this.followButton = button("Follow one append", () => view.followOne(), {
      "data-do": "follow",
      title: "Or click any entry",
    });
    // The entries are redrawn between the press and the release of a click
    this.lanes = h("div", {
      class: "lanes",
      "data-part": "lanes",
      "aria-hidden": "true",
      onpointerdown: (event) => this.#press(event),
      // The first click of a double click may have closed the actions of a server, which covered this entry
      onmousedown: ({ detail }) => {
        if (detail > 1) this.pressed = null;
      },
      onpointerup: () => this.#release(),
    });
    const heading = h(
      "div",
      { class: "heading" },
      h("h2", { "data-part": "ends" }, this.title, " ", this.which),
      button("Controls ↓", () => view.player.element.scrollIntoView({ block: "end" }), { class: "quiet further" }),
      this.followButton,
    );
    this.element = h("section", { class: "chains" }, heading, this.lanes);
  }

  #switch() {
    this.newest = !this.newest;
  }

  #press({ target, button }) {
    this.pressed = button === 0 ? this.drawn[target.closest(".entry")?.dataset.index] : null;
  }

  #release() {
    if (this.pressed) this.view.follow.open(this.pressed);
    this.pressed = null;
  }

  draw({ verdict, emptied }, time) {
    const { seen, follow, replay } = this.view;
    const followed = follow.journey?.entry;
    const chain = followed?.chain ?? seen.chain(time);
    const wrong =
      verdict.valid === false && verdict.number && chain.numbered(verdict.number).length ? verdict.number : null;
    const centre = followed?.number ?? (this.newest ? null : wrong);
    const width = this.lanes.clientWidth || 800;
    const room = Math.max(Math.floor((width - NAMES_PX + 8) / CELL_PX), 3);
    const columns = verdict.starting && !followed ? [] : this.#columns(chain, time, centre, room, wrong !== null);
    this.which.hidden = wrong === null || Boolean(followed);
    this.followButton.disabled = !(followed?.chain ?? seen.chainToFollow(time)).entries.length;
    setText(this.which, this.newest ? "show the first wrong one" : "show the newest");
    let title =
      centre === null ? "The newest entries of each region" : `Around entry ${digits(centre)}, the first wrong one`;
    if (followed) title = "The entries of each region at this step";
    setText(this.title, title);

    const broken = chain.bad.filter(({ number }) => columns.includes(number));
    const scene = { chain, time, columns, followed, broken, emptied };
    this.drawn = [];
    const boxes = columns.map((number, column) => this.#column(scene, number, column));
    const names = seen.regions.map(
      (region, row) =>
        html`${shapeOf(seen, region, [6, 21 + row * ROW_PX], 4.5)}
          <text class="lane" x="15" y="${25 + row * ROW_PX}" color="${colourOf(seen, region)}">${region}</text>`,
    );
    const none = replay && verdict.greatest ? "not recorded" : "no entries yet"; // older versions dropped old rows
    const empty = columns.length
      ? ""
      : seen.regions.map((_, row) => html`<text class="empty" x="${NAMES_PX}" y="${25 + row * ROW_PX}">${none}</text>`);
    fill(
      this.lanes,
      html`<svg width="${width}" height="${seen.regions.length * ROW_PX + 4}">${names}${boxes}${empty}</svg>`,
    );
  }

  /** The numbers to show: around `centre`, or else the newest. Of a fast chain, only multiples that all regions report. */
  #columns(chain, time, centre, room, invalid) {
    const { seen } = this.view;
    const greatest = (when) => Math.max(...seen.regions.map((region) => seen.regionMark(region, when).greatest));
    const now = greatest(time);
    const before = greatest(time - 1000);
    const read = chain.upTo(now) - chain.upTo(before);
    const each = now - before > 30 && read > 0 ? Math.max(Math.round((now - before) / read), 1) : 1;
    const stride = invalid || centre !== null ? 1 : 4 ** Math.ceil(Math.log(each) / Math.log(4) - 0.1);
    const end = chain.upTo(centre ?? now) + 100;
    const near = chain.entries.slice(Math.max(end - 100 - 60 * room, 0), end);
    const numbers = [
      ...new Set(
        near.filter((entry) => entry.number % stride === 0 && entry.begun <= time).map(({ number }) => number),
      ),
    ];
    // Most columns are for stored entries, however many appends are still waiting
    const beyond = Math.floor(centre === null ? room / 4 : (room - 1) / 2);
    const last = Math.min(above(numbers, centre ?? now, Number) + beyond, numbers.length);
    return numbers.slice(Math.max(last - room, 0), Math.max(last, room));
  }

  #column(scene, number, column) {
    const { seen } = this.view;
    const { chain, time, columns } = scene;
    const entries = chain.numbered(number);
    const x = NAMES_PX + column * CELL_PX;
    const held = seen.regions.map((region) => {
      const since = (entry) => entry.arrivals.get(region)?.time;
      const arrived = entries.filter((entry) => since(entry) <= time).sort((one, other) => since(one) - since(other));
      // A rebuild may replace an entry with its rival
      return arrived.at(-1) ?? entries.find((entry) => seen.arrival(entry, region, time) <= time);
    });
    const forked = new Set(held.filter(Boolean)).size > 1;
    const frame = html`<rect class="clash" x="${x - 3}" y="1" width="${CELL_PX - 4}" height="${seen.regions.length * ROW_PX + 1}" rx="7"/>`;
    const cells = seen.regions.map((region, row) => {
      const begun = entries.filter((entry) => entry.begun <= time);
      const entry = held[row] ?? begun.find((each) => each.arrivals.has(region)) ?? begun[0];
      const cell = {
        entry,
        region,
        x,
        y: 4 + row * ROW_PX,
        had: Boolean(held[row]),
        forked,
        follows: columns[column - 1] === number - 1,
        first: !column,
      };
      return entry ? this.#cell(scene, cell) : "";
    });
    return html`${forked ? frame : ""}${cells}`;
  }

  /** Whether a region that had this entry has lost it: with its primary's disk, or to a copy that lacks it. */
  #isLost({ time, emptied }, entry, region) {
    const { seen } = this.view;
    const mark = seen.regionMark(region, time);
    const lacks = mark.greatest < entry.number && mark.time > seen.arrival(entry, region, time) + COMMIT_MS;
    return lacks || emptied.includes(region);
  }

  #cell(scene, { entry, region, x, y, had, forked, follows, first }) {
    const { time, broken, followed } = scene;
    const lost = had && this.#isLost(scene, entry, region);
    const there = had && !lost;
    const { seen } = this.view;
    const { number } = entry;
    const { complete } = seen.regionMark(region, time);
    if (!had && seen.hello.plain && complete !== null) return ""; // nothing reported it on its way
    const unread = !there && (complete === null || (complete >= number && !entry.arrivals.has(region)));
    const state = there ? "here" : lost ? "lost" : "coming";
    const everywhere = number < entry.chain.fork; // before a fork, all regions have the same entry
    const wrong = there && broken.some((event) => event.number === number && (everywhere || event.region === region));
    const middle = x + (CELL_PX - 10) / 2;
    const link =
      there && follows ? html`<path class="chainlink ${wrong ? "broken" : ""}" d="M${x - 10},${y + 17} h10"/>` : "";
    const skip = first || follows ? "" : html`<text class="skip" x="${x - 5}" y="${y + 21}">⋯</text>`;
    const hash = { here: entry.hash.slice(0, 5), lost: "lost", coming: unread ? "?" : "· · ·" }[state];
    const classes = `entry ${state} ${wrong ? "wrong" : ""} ${entry === followed ? "followed" : ""}`;
    return html`${link}${skip}<g class="${classes}" data-index="${this.drawn.push(entry) - 1}" data-entry="${number}"
      data-in="${region}" data-state="${state}" ${forked && there ? html`data-rival="${number}"` : ""} color="${colourOf(seen, entry.by)}">
      <title>entry ${number} of ${entry.node}, hash ${entry.hash}</title>
      <rect x="${x}" y="${y}" width="${CELL_PX - 10}" height="${ROW_PX - 5}" rx="5"/>
      ${shapeOf(seen, entry.by, [x + 2, y + 2], 4.5)}
      <text x="${middle}" y="${y + 15}">${wrong ? "✕ " : ""}${digits(number)}</text>
      <text class="hash" x="${middle}" y="${y + 29}">${hash}</text></g>`;
  }
}
