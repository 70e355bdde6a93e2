// One frame of the entries that are on their way over the map.
// Solid dots are facts that a server reported with its own time. Hollow dots are interpolated between two facts.

import { colourOf } from "./colours.js";
import { clamp } from "./dom.js";
import { outlineOf } from "./shapes.js";

/** Where on a link the entries stay that have not arrived. */
const STUCK = 0.4;
const FLASH_MS = 350;
/** Most entries per frame. */
const IN_FLIGHT = 700;

export class Flight {
  constructor(seen, canvas) {
    this.seen = seen;
    this.canvas = canvas;
    this.pen = canvas.getContext("2d");
  }

  resize(geography, width, height) {
    const scale = (devicePixelRatio || 1) * (this.canvas.currentCSSZoom ?? 1);
    this.geography = geography;
    this.canvas.width = width * scale;
    this.canvas.height = height * scale;
    this.pen.setTransform(scale, 0, 0, scale, 0, 0);
    this.pen.lineWidth = 1.6;
  }

  draw(time) {
    const { seen, geography } = this;
    if (!geography) return;
    if (this.inked) this.pen.clearRect(0, 0, this.canvas.width, this.canvas.height);
    this.inked = false; // an empty map costs nothing
    this.time = time;
    this.leader = seen.leader(time);
    this.queues = new Map(); // how many entries are drawn on each link
    const chain = seen.chain(time);
    const from = chain.upTo(Math.min(...seen.regions.map((region) => seen.regionMark(region, time).complete)) - 20);
    for (const entry of chain.entries.slice(from, from + IN_FLIGHT)) {
      if (!geography.places.has(entry.home) || entry.begun > time) continue;
      this.writer = entry.by;
      this.pen.strokeStyle = colourOf(seen, entry.by);
      this.pen.fillStyle = this.pen.strokeStyle;
      this.#request(entry, chain.assigned.get(entry.position));
      this.#spread(entry, chain.assigned.get(entry.position));
    }
  }

  /** A client has sent it, and no primary has committed it. */
  #request(entry, assigned) {
    const { time, leader, geography } = this;
    const { asked, home, fromLog } = entry;
    const written = entry.committed ?? Math.min(...entry.times);
    if (asked === null || time >= written) return;
    const share = (from, to) => clamp((time - from) / (to - from || 1), 0, 1);
    const travels = assigned && leader && leader !== home;
    if (travels && time < assigned) {
      this.#dot(geography.along(home, leader, share(asked, assigned)), 3);
    } else if (travels && !fromLog) {
      this.#dot(geography.along(leader, home, share(assigned, written)), 3);
    } else if (!fromLog) {
      const [x, y] = geography.places.get(home);
      this.#dot([x + 14 * Math.cos(entry.number * 2.4), y + 14 * Math.sin(entry.number * 2.4)], 3);
    }
  }

  #spread(entry, assigned) {
    const { seen, time } = this;
    const [source, left] = entry.fromLog ? [this.leader, assigned] : [entry.home, entry.committed];
    for (const region of seen.regions) {
      const arrival = seen.arrival(entry, region, time);
      if (arrival <= time) {
        if (entry.recorded(region) !== null) this.#flash(this.geography.places.get(region), time - arrival);
      } else if (source && left && left <= time && region !== source && !seen.hello.plain && !entry.rival(region)) {
        const link = seen.link(source, region, time);
        if (entry.fromLog && !link.open) continue; // the log took another way
        const crosses = entry.arrivals.get(region)?.origin !== "here"; // or else the region computed it from the log
        this.#cross(link, left, crosses ? arrival : Infinity);
      }
    }
  }

  #cross({ source, target, delay }, left, arrival) {
    const link = `${source}>${target}`;
    const queued = this.queues.get(link) ?? 0;
    this.queues.set(link, queued + 1);
    const takes = delay || 80;
    const arriving = 1 - (arrival - this.time) / takes;
    const leaving = Math.min((this.time - left) / takes, STUCK - 0.012 * (queued % 20));
    this.#dot(this.geography.along(source, target, clamp(arriving > STUCK ? arriving : leaving, 0, 1)), 4);
  }

  #dot(place, radius, fillAlpha = 0.28, lineAlpha = 1) {
    const { pen } = this;
    this.inked = true;
    const outline = new Path2D(outlineOf(this.seen, this.writer, place, radius));
    pen.globalAlpha = fillAlpha;
    pen.fill(outline);
    pen.globalAlpha = lineAlpha;
    pen.stroke(outline);
  }

  #flash(place, age) {
    if (age > FLASH_MS) return;
    const alpha = 1 - age / FLASH_MS;
    this.#dot(place, 5, alpha, alpha);
    this.#dot(place, 6 + age / 25, 0, alpha);
  }
}
