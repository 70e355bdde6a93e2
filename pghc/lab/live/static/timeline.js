// The player. Everything is drawn as it was at one time, which you can stop, step and set back.

import { button, clamp, h, setAttribute, setText } from "./dom.js";
import { above } from "./seen.js";

/** The live view runs this far behind the clock, so that the arrival of most entries is known when they leave. */
const BEHIND_MS = 700;
/** Of a pause between two events, the player shows only the beginning and the end. */
const PAUSE_MS = { beginning: 5000, end: 1000 };
const SPEEDS = { "real time": 1, "¼ speed": 0.25, "1/20 speed": 0.05 };

/** How much of the periods lies before this time. */
const lengthUntil = (periods, time) => periods.reduce((sum, [from, to]) => sum + clamp(time, from, to) - from, 0);

export class Player {
  constructor(view, extras) {
    this.view = view;
    this.time = null;
    this.live = !view.replay;
    this.paused = false;
    this.play = button("", () => this.toggle(), { "data-do": "time", title: "Pause or play (space)" });
    this.slider = h("input", {
      type: "range",
      min: 0,
      max: 1000,
      value: 1000,
      "aria-label": "Time: go back to an earlier moment",
      oninput: () => this.#slide(),
    });
    this.when = h("output", { class: "when", "data-part": "when", "aria-live": "off" });
    const options = Object.entries(SPEEDS).map(([text, value]) => h("option", { value }, text));
    this.speed = h("select", { "aria-label": "Speed" }, ...options);
    this.now = button("live", () => this.toEnd(), {
      class: "now",
      "data-do": "now",
      title: "Back to now (End)",
      hidden: view.replay,
    });
    const previous = button("‹", () => this.step(-1), { title: "Previous event (←)", "aria-label": "Previous event" });
    const next = button("›", () => this.step(1), { title: "Next event (→)", "aria-label": "Next event" });
    const title = h("h1", {}, "PGHC ", h("small", {}, view.replay ? `recording: ${view.seen.hello.saved}` : ""));
    this.element = h(
      "footer",
      { class: "time" },
      title,
      previous,
      this.play,
      next,
      this.slider,
      this.when,
      this.speed,
      this.now,
      ...extras,
    );
  }

  /** The latest time that can be shown. */
  get end() {
    const { replay, ended, seen } = this.view;
    return replay || ended ? seen.last + 500 : performance.now() + this.clockOffset - BEHIND_MS;
  }

  /** Events have come. `now` is the time by the clock of the servers. */
  heard(now, reducedMotion) {
    const { replay, seen } = this.view;
    this.clockOffset = now - performance.now();
    if (this.time !== null || seen.first === Infinity) return;
    if (replay) this.paused = reducedMotion;
    this.time = replay ? seen.first : this.end;
  }

  /** The periods that the slider covers, as [from, to]. Without the pauses, a short run in a long lecture has room. */
  #periods() {
    const { end } = this;
    const { first, moments } = this.view.seen;
    const periods = [];
    let from = first;
    let previous = first;
    for (const moment of [...moments.slice(above(moments, first, Number), above(moments, end, Number)), end]) {
      if (moment - previous > PAUSE_MS.beginning + PAUSE_MS.end) {
        periods.push([from, previous + PAUSE_MS.beginning]);
        from = moment - PAUSE_MS.end;
      }
      previous = moment;
    }
    return [...periods, [from, end]];
  }

  /** This time or, if it is in the middle of a pause, the end of the pause. */
  #skipPause(time) {
    const { first, moments } = this.view.seen;
    const next = above(moments, time, Number);
    if (time <= Math.max(moments[next - 1] ?? first, first) + PAUSE_MS.beginning) return time;
    return Math.max(time, (moments[next] ?? this.end) - PAUSE_MS.end);
  }

  advance(passed) {
    if (this.time === null || this.view.follow.journey) return;
    const speed = Number(this.speed.value);
    if (speed !== 1) this.live = false;
    if (this.live) this.time = this.end;
    else if (!this.paused) this.time = Math.min(this.#skipPause(this.time + passed * speed), this.end);
    if (this.view.replay && this.time >= this.end) this.paused = true;
    this.time = Math.max(this.time, this.view.seen.first);
  }

  hold(time) {
    this.live = false;
    this.paused = true;
    this.time = time;
  }

  /** A function that puts the player back as it is now. */
  remember() {
    const { time, live, paused } = this;
    return () => Object.assign(this, { time, live, paused });
  }

  toEnd() {
    this.view.follow.close({ resume: false });
    this.paused = false;
    this.live = !this.view.replay;
    this.speed.value = "1";
    if (this.time !== null) this.time = this.end;
  }

  toggle() {
    this.view.follow.close({ resume: false });
    if (this.view.replay && this.time >= this.end) this.time = this.view.seen.first;
    this.paused = !this.paused;
    this.live = false;
  }

  step(way) {
    if (this.time === null) return;
    this.view.follow.close({ resume: false });
    const { first, moments } = this.view.seen;
    const index = way > 0 ? above(moments, this.time + 0.001, Number) : above(moments, this.time - 0.001, Number) - 1;
    this.hold(Math.max(moments[index] ?? this.time, first));
  }

  #slide() {
    if (this.time === null) return;
    this.view.follow.close({ resume: false });
    const periods = this.#periods();
    let left = (this.slider.value / 1000) * lengthUntil(periods, Infinity);
    for (const [from, to] of periods) {
      this.hold(Math.min(from + left, to));
      left -= to - from;
      if (left <= 0) break;
    }
  }

  draw() {
    const { replay, ended, seen } = this.view;
    const periods = this.#periods();
    const share = lengthUntil(periods, this.time) / (lengthUntil(periods, Infinity) || 1);
    this.slider.value = Math.round(1000 * share);
    setText(this.play, this.paused ? "▶" : "❙❙");
    setAttribute(this.play, "aria-label", this.paused ? "play" : "pause");
    const back = (this.end - this.time) / 1000;
    if (replay) setText(this.when, `${((this.time - seen.first) / 1000).toFixed(3)} s`);
    else setText(this.when, this.live ? "now" : `${back.toFixed(1)} s ago`);
    setText(this.now, ended ? "ended" : "live");
    this.now.classList.toggle("on", this.live && !ended);
  }
}
