// The diagram of one append: a line for the client, for ZooKeeper and for each region. Time runs to the right.

import { colourOf } from "./colours.js";
import { clamp, html } from "./dom.js";
import { CLIENT, offset, ZOOKEEPER } from "./journey.js";
import { shapeOf } from "./shapes.js";

/** The room for the names of the lines, and about that of one letter and one line of a label. */
const LANE_NAMES_PX = 106;
const LETTER_PX = 8.4;
const LABEL_PX = 15;

class Sheet {
  constructor(seen, journey, width, height) {
    this.seen = seen;
    this.journey = journey;
    this.lanes = [CLIENT, ZOOKEEPER, journey.region, ...seen.regions.filter((region) => region !== journey.region)];
    this.right = width - 8;
    this.taken = []; // the boxes of labels and dots, and small ones along each arrow
    const times = [journey.zero, ...journey.steps.flatMap(({ marks }) => marks.flatMap(({ time }) => time ?? []))];
    const first = Math.min(...times);
    const span = Math.max(Math.max(...times) - first, 1);
    const room = (this.right - LANE_NAMES_PX - 24) * (width > 600 ? 0.8 : 0.75); // the rest is for the last labels
    this.x = (time) => LANE_NAMES_PX + 12 + ((time - first) / span) * room;
    this.y = (lane) => 24 + (this.lanes.indexOf(lane) * (height - 48)) / (this.lanes.length - 1);
  }

  arrow({ from, lane, time }) {
    const toX = this.x(time);
    const toY = this.y(lane);
    const wide = toX - this.x(from.time);
    const tall = toY - this.y(from.lane);
    const shown = wide > 0 ? Math.min((toX - LANE_NAMES_PX) / wide, 1) : 1; // it may have left before the diagram begins
    for (let back = 0; back < shown; back += 3 / Math.hypot(wide, tall))
      this.taken.push({ left: toX - wide * back - 2, width: 4, baseline: toY - tall * back + 4 });
    const degrees = (Math.atan2(tall, wide) * 180) / Math.PI;
    return html`<path class="arrow" d="M${toX - wide * shown},${toY - tall * shown} L${toX},${toY}"/>
      <path d="M-5,0 l-9,-4 v8 z" transform="translate(${toX},${toY}) rotate(${degrees})"/>`;
  }

  shape(mark) {
    if (mark.note) return "";
    const x = this.x(mark.time);
    const y = this.y(mark.lane);
    if (mark.since) {
      const left = this.x(mark.since);
      return html`<rect class="bar" x="${left}" y="${y - 5}" width="${x - left}" height="10" rx="3"/>`;
    }
    this.taken.push({ left: x - 5, width: 10, baseline: y + 4 });
    const dot = shapeOf(this.seen, mark.region ?? this.journey.region, [x, y], 5, "currentColor");
    return html`${mark.from ? this.arrow(mark) : ""}${dot}`;
  }

  /** The label at the first free place around its mark. Without room it loses its time, and then it is left out. */
  label(mark) {
    const { note, label, since, time } = mark;
    const timed = label && !since && `${label}, ${offset(this.journey, time)}`;
    return this.#place(mark, timed) || this.#place(mark, note ?? label);
  }

  #place({ note, since, time, lane }, text) {
    if (!text) return "";
    const width = LETTER_PX * text.length;
    const y = this.y(lane);
    let lefts = [7, 20].flatMap((gap) => [this.x(time) + gap, this.x(time) - width - gap]);
    if (since) lefts = [this.x((since + time) / 2) - width / 2, this.x(since) - width, this.x(time) + 6];
    if (note) lefts = [this.right, LANE_NAMES_PX];
    const places = (note ? [y + 4, y + 19] : [y - 9, y + 19, y + 4]).flatMap((baseline) =>
      lefts.map((left) => ({ left: clamp(left, LANE_NAMES_PX, this.right - width), baseline, width })),
    );
    const meet = (one, other) =>
      Math.abs(one.baseline - other.baseline) < LABEL_PX &&
      one.left < other.left + other.width &&
      other.left < one.left + one.width;
    const place = places.find((each) => !this.taken.some((taken) => meet(each, taken)));
    if (!place) return "";
    this.taken.push(place);
    return html`<text x="${place.left}" y="${place.baseline}">${text}</text>`;
  }
}

/** The steps up to the current one. */
export function diagramOf(seen, journey, current, width, height) {
  const sheet = new Sheet(seen, journey, width, height);
  const marks = journey.steps
    .slice(0, current + 1)
    .flatMap((step, index) => step.marks.map((mark) => ({ ...mark, past: index < current })));
  const group = (mark, content) => {
    const classes = `mark ${mark.past ? "past" : ""} ${mark.wrong ? "wrong" : ""}`;
    return html`<g class="${classes}" color="${colourOf(seen, mark.region ?? journey.region)}">${content}</g>`;
  };
  const lines = sheet.lanes.map((lane) => {
    const y = sheet.y(lane);
    const [name, classes] = typeof lane === "symbol" ? [lane.description, "name"] : [lane, "name region"];
    const sign = typeof lane === "symbol" ? "" : shapeOf(seen, lane, [6, y], 4.5);
    return html`${sign}<text class="${classes}" x="15" y="${y + 4}" color="${colourOf(seen, lane)}">${name}</text>
      <path class="line" d="M${LANE_NAMES_PX},${y} H${sheet.right}"/>`;
  });
  const shapes = marks.map((mark) => group(mark, sheet.shape(mark)));
  const labels = marks.toReversed().map((mark) => group(mark, sheet.label(mark))); // the newest get the best places
  const axis = html`<text class="axis" x="${sheet.right}" y="14">time →</text>`;
  return html`<svg width="${width}" height="${height}">${lines}${axis}${shapes}${labels}</svg>`;
}
