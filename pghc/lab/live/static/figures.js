// The last minute as charts, and the present state as a table.

import { colourOf } from "./colours.js";
import { fill, h, html } from "./dom.js";
import { shapeOf, signOf } from "./shapes.js";
import { digits } from "./words.js";

const CHART_SECONDS = 60;
const CHART_PX = 96;
/** The seconds between two shapes on a line. Each line has them at other times, since lines often coincide. */
const SHAPE_SECONDS = 15;
const DASHES = ["", "6 3", "2 3", "8 2 2 2", "1 2"];
const HEADS = [
  "region",
  "primary",
  "complete up to entry",
  "greatest entry",
  "replicas",
  "ZooKeeper",
  "links from here, one way",
];

export class Figures {
  constructor(seen) {
    this.seen = seen;
    this.curves = h("div", { class: "curves", "aria-hidden": "true" });
    this.table = h("table");
    this.element = h(
      "details",
      {},
      h("summary", {}, "Charts and table"),
      this.curves,
      h("div", { class: "wide" }, this.table),
    );
  }

  draw(time) {
    if (this.element.open) fill(this.curves, this.#charts(time));
    const heads = HEADS.map((text) => html`<th scope="col">${text}</th>`);
    fill(
      this.table,
      html`<thead><tr>${heads}</tr></thead><tbody>${this.seen.regions.map((region) => this.#row(region, time))}</tbody>`,
    );
  }

  #charts(time) {
    const { seen } = this;
    const times = Array.from({ length: CHART_SECONDS + 1 }, (_, index) => time - (CHART_SECONDS - index) * 1000);
    const greatest = (region, when) => seen.regionMark(region, when).greatest;
    const rate = (region, when) =>
      seen.chain(when) === seen.chain(when - 1000) ? greatest(region, when) - greatest(region, when - 1000) : 0;
    const lag = (region, when) =>
      Math.max(...seen.regions.map((each) => greatest(each, when))) - seen.regionMark(region, when).complete;
    const series = (value) => seen.regions.map((region) => times.map((when) => Math.max(value(region, when), 0)));
    // After a fork the regions' numbers cannot be compared
    const comparable =
      seen.chain(time).fork === Infinity &&
      seen.regions.every((region) => seen.regionMark(region, time).complete !== null);
    return html`${this.#chart("New entries per second", series(rate))}${comparable ? this.#chart("Entries missing in each region", series(lag)) : ""}`;
  }

  #chart(title, series) {
    const room = this.curves.clientWidth;
    const width = room < 680 ? room : (room - 24) / 2;
    const peak = Math.max(...series.flat());
    const base = CHART_PX - 18;
    const point = (value, index) => [
      (2 + (index / CHART_SECONDS) * (width - 4)).toFixed(1),
      (base - (value / (peak || 1)) * (base - 22)).toFixed(1),
    ];
    const line = (values, index) =>
      html`<polyline stroke="${colourOf(this.seen, this.seen.regions[index])}" stroke-dasharray="${DASHES[index]}" points="${values.map(point).join(" ")}"/>`;
    const shapes = (values, index) =>
      values
        .map(point)
        .filter((_, second) => (CHART_SECONDS - second) % SHAPE_SECONDS === 1 + 2 * index)
        .map((place) => shapeOf(this.seen, this.seen.regions[index], place, 4));
    return html`<svg width="${width}" height="${CHART_PX}">
      <text class="title" x="2" y="13">${title}</text>
      <text class="right" x="${width - 2}" y="13">${peak ? `peak ${digits(peak)}` : "none"}</text>
      <path class="base" d="M2,${base} H${width - 2}"/>${peak ? [series.map(line), series.map(shapes)] : ""}
      <text x="2" y="${CHART_PX - 3}">1 minute ago</text>
      <text class="right" x="${width - 2}" y="${CHART_PX - 3}">now</text></svg>`;
  }

  #row(region, time) {
    const { seen } = this;
    const state = (name) => seen.state(name, time) ?? "unknown";
    const withRole = (role) => seen.serversOf(region).filter((name) => seen.role(name, time) === role);
    const { complete, greatest } = seen.regionMark(region, time);
    const replicas = withRole("replica").map(
      (name) => `${state(name)}, up to ${digits(seen.mark(name, time).complete ?? 0)}`,
    );
    const voters = withRole("zookeeper").map((name) =>
      state(name) === "running" ? seen.at(`up ${name}`, time).detail : state(name),
    );
    const ways = seen.regions.map((other) => seen.link(region, other, time)).filter(({ delay }) => delay !== null);
    const links = ways.map(({ target, open, delay }) => `${target}: ${open ? "open" : "cut"}, ${delay} ms`);
    return html`<tr data-row="${region}"><th scope="row">${signOf(seen, region)}${region}</th><td>${state(seen.primary(region, time))}</td>
      <td data-cell="upto">${complete === null ? "unknown" : digits(complete)}</td><td>${digits(greatest)}</td>
      <td>${replicas.join("; ")}</td><td>${voters.join("; ")}</td><td>${links.join("; ")}</td></tr>`;
  }
}
