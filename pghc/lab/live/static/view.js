// One view of a cluster or a recording: puts the parts together, and draws them at the player's time.

import { Lanes } from "./chain.js";
import { Controls } from "./controls.js";
import { fill, h } from "./dom.js";
import { factsAt } from "./facts.js";
import { Figures } from "./figures.js";
import { Follow } from "./follow.js";
import { Header } from "./header.js";
import { Inspector } from "./inspector.js";
import { tellingEntry } from "./journey.js";
import { WorldMap } from "./map.js";
import { chainLegend, mapLegend, moreLegend, primer, writerKeys } from "./primer.js";
import { Seen } from "./seen.js";
import { Player } from "./timeline.js";

/** Between two drawings of everything but the flying entries, and of the figures. */
const DRAW_MS = 100;
const FIGURES_MS = 500;
/** After a frame of this length the view rests, so that a busy machine has time for clicks. */
const SLOW_FRAME_MS = 50;
const LONGEST_REST_MS = 2000;

const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

export class View {
  /** `send` delivers an order. `extras` are further elements of the player's bar. */
  constructor(hello, send, extras) {
    this.seen = new Seen(hello);
    this.send = send;
    this.replay = Boolean(hello.saved);
    this.ended = false;
    this.header = new Header(this);
    this.map = new WorldMap(this);
    this.follow = new Follow(this);
    this.lanes = new Lanes(this);
    this.figures = new Figures(this.seen);
    this.player = new Player(this, extras);
    this.legend = mapLegend();
    if (!this.replay) {
      this.controls = new Controls(this, primer());
      this.inspector = new Inspector(this);
      this.map.element.append(this.inspector.element);
    }
    this.#build();
    this.resize = new ResizeObserver(() => this.soon());
    this.resize.observe(this.element);
    this.soon();
    this.before = performance.now();
    this.handle = requestAnimationFrame((now) => this.#frame(now));
  }

  #build() {
    this.shapes = h("p", { class: "legend", "data-part": "shapes" });
    const legends = h("div", { class: "legends" }, this.legend, chainLegend(), this.shapes);
    const folded = h("div", { class: "folded" }, moreLegend(), this.figures.element);
    const stage = h(
      "div",
      { class: "stage" },
      this.replay && primer(),
      this.map.element,
      this.follow.element,
      this.lanes.element,
      legends,
      folded,
    );
    const body = h("div", { class: "body" }, this.controls?.element, stage);
    this.element = h(
      "div",
      {
        class: "pghc-live",
        tabindex: -1,
        onclick: () => this.soon(),
        oninput: () => this.soon(),
        onkeydown: (event) => this.key(event),
        onpointerdown: (event) => this.#pressed(event),
      },
      h("div", { class: "frame" }, this.header.element, this.header.alert, body, this.player.element),
    );
  }

  /** Draw everything in the next frame. */
  soon() {
    this.restUntil = 0;
    this.drawAt = 0;
    this.figuresAt = 0;
  }

  close() {
    cancelAnimationFrame(this.handle);
    this.resize.disconnect();
  }

  feed({ now, events }) {
    this.seen.add(events);
    this.player.heard(now, reducedMotion.matches);
  }

  /** The server has ended: the last picture stays, and no order can be given. */
  end() {
    this.ended = true;
    this.inspector?.close();
    this.soon();
  }

  order(order) {
    this.header.problem("");
    this.controls.give(order);
    if (order.do !== "slow") this.inspector.close();
    this.player.toEnd();
  }

  followOne() {
    const { seen, player } = this;
    const entry = tellingEntry(seen, player.time, factsAt(seen, player.time).verdict);
    if (entry) this.follow.open(entry);
  }

  key(event) {
    const { tagName } = event.target;
    const { follow, player, inspector } = this;
    const typing = ["INPUT", "SELECT", "TEXTAREA"].includes(tagName) && event.key !== "Escape";
    if (event.ctrlKey || event.metaKey || event.altKey || typing) return;
    const move = (way) => (follow.journey ? follow.move(way) : player.step(way));
    const press = {
      ArrowLeft: () => move(-1),
      ArrowRight: () => move(1),
      End: () => player.toEnd(),
      Escape: () => (follow.journey ? follow.close() : inspector?.close()),
      " ": ["BUTTON", "SUMMARY"].includes(tagName) ? null : () => player.toggle(),
    }[event.key];
    if (!press) return;
    press();
    this.soon();
    event.preventDefault();
    event.stopPropagation();
  }

  #pressed({ target }) {
    if (!target.closest(".inspector, [aria-expanded], aside")) this.inspector?.close();
  }

  #frame(now) {
    this.handle = requestAnimationFrame((next) => this.#frame(next));
    this.player.advance(now - this.before);
    this.before = now;
    const { time } = this.player;
    if (time === null || now < this.restUntil || !this.element.isConnected) return;
    if (now >= this.drawAt) this.#draw(time, now);
    if (!reducedMotion.matches && !this.follow.journey) this.map.flight.draw(time);
    // This runs after layout and painting
    setTimeout(() => {
      const took = performance.now() - now;
      if (took > SLOW_FRAME_MS && this.drawAt) this.restUntil = now + took + Math.min(4 * took, LONGEST_REST_MS);
    });
  }

  #draw(time, now) {
    const facts = factsAt(this.seen, time);
    this.drawAt = now + DRAW_MS;
    this.header.draw(this.follow.journey ? this.follow.factsBefore : facts, time);
    fill(this.shapes, writerKeys(this.seen));
    this.lanes.draw(facts, time);
    this.map.draw(facts, time);
    this.follow.draw();
    this.controls?.draw();
    this.inspector?.draw();
    this.player.draw();
    if (now < this.figuresAt) return;
    this.figuresAt = now + FIGURES_MS;
    this.figures.draw(time);
  }
}
