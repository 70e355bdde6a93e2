// The top of the page: the story of this moment, the verdict on the chain, and the latest error.

import { button, h, setAttribute, setText } from "./dom.js";
import { clientsSentence, failureSentence, orderStory, runSentence, storyOf, verdictWords } from "./sentences.js";
import { digits } from "./words.js";
import { WRITERS } from "./writers.js";

/** The error of an order stays this long, unless another order follows. */
const ERROR_MS = 60_000;
/** In these states the story says nothing about the appends, so the clients' report is added. */
const WITH_CLIENTS = ["repair", "quorum", "lost", "primary", "cut", "slow", "voter", "replica", "stalled", "behind"];

export class Header {
  constructor(view) {
    this.view = view;
    this.headline = h("h2", { class: "headline", "data-part": "headline" });
    this.why = h("span", { "data-part": "why" });
    this.clients = h("strong", { "data-part": "clients" });
    this.tries = h("div", { class: "tries buttons", "data-part": "tries" });
    const recording = view.replay && h("strong", { class: "recording", "data-part": "recording" }, "recording");
    this.story = h(
      "div",
      { class: "story", "data-part": "story" },
      this.headline,
      h("p", {}, this.why, " ", this.clients),
      this.tries,
    );
    this.word = h("strong", { class: "word" });
    this.sentence = h("p", { class: "sentence" });
    this.detail = h("p", { "data-part": "detail" });
    this.details = h("details", {}, h("summary", {}, "The checker's explanation"), this.detail);
    this.verdict = h(
      "div",
      { class: "verdict", "data-part": "verdict" },
      recording,
      this.word,
      this.sentence,
      this.details,
    );
    this.run = h("p", { class: "counts", "data-part": "run" });
    this.spoken = h("p", { class: "spoken", role: "status" });
    this.error = h("span", { role: "alert", "data-part": "error" });
    this.alert = h(
      "p",
      { class: "alert", hidden: true },
      this.error,
      button("Dismiss", () => this.problem(""), { class: "quiet" }),
    );
    const status = h("div", { class: "status" }, this.verdict, this.run);
    this.element = h("header", {}, this.spoken, this.story, status);
  }

  /** Show why the server has refused a request. */
  refusal(text) {
    this.view.controls?.refused();
    this.problem(text);
  }

  /** Show an error, or none. */
  problem(text) {
    this.alert.hidden = !text;
    setText(this.error, text);
    this.failure = null;
  }

  draw(facts, time) {
    const story = this.#story(facts, time);
    const verdict = verdictWords(facts.verdict);
    setAttribute(this.story, "data-state", story.state);
    setAttribute(this.story, "class", `story ${story.tone}`);
    setText(this.headline, story.headline);
    setText(this.why, story.why);
    setText(this.clients, WITH_CLIENTS.includes(story.state) ? clientsSentence(facts) : "");
    this.#drawTries(story.tries);
    setAttribute(this.verdict, "class", `verdict ${verdict.tone}`);
    setText(this.word, verdict.word);
    setText(this.sentence, verdict.sentence);
    setText(this.detail, verdict.detail ?? "");
    this.details.hidden = !verdict.detail;
    setText(this.run, runSentence(facts));
    // Without the numbers that change all the time
    const judged = { valid: "The chain is valid so far.", invalid: `${verdict.word}.`, unknown: "" }[verdict.tone];
    setText(this.spoken, `${story.headline}${story.headline.endsWith("?") ? "" : "."} ${story.why} ${judged}`.trim());
    if (!this.view.replay && !this.view.ended) this.#drawFailure();
  }

  #story(facts, time) {
    const { seen, follow, ended, late, replay, player, controls } = this.view;
    if (follow.journey) {
      const { entry, region, writer, shared } = follow.journey;
      const headline = `The way of entry ${digits(entry.number)} from ${region}${writer ? `, written with ${writer}` : ""}`;
      const recorded = replay
        ? "All times below are recorded ones."
        : "All times below are recorded ones. The servers continue meanwhile.";
      const why = [WRITERS.get(writer)?.method, recorded, shared].filter(Boolean).join(" ");
      return { state: "follow", tone: "plain", headline, why, tries: [] };
    }
    if (ended) {
      const why =
        "You see the last state that it reported. Run `pghc watch` again and open the address that it prints.";
      return { state: "ended", tone: "warn", headline: "The program behind this page has ended", why, tries: [] };
    }
    if (late) {
      const why = "`pghc watch` has not answered for some seconds, so the servers may have changed since.";
      return { state: "late", tone: "warn", headline: "This picture is not up to date", why, tries: [] };
    }
    const awaited = player.live && controls?.awaitedAt(time);
    return awaited ? orderStory(awaited, Boolean(controls.queued)) : storyOf(facts, seen, time);
  }

  #drawTries(all) {
    const { view } = this;
    const tries = all.filter(({ follow }) => follow || !view.replay);
    const key = JSON.stringify(tries);
    if (key === this.offered) return;
    this.offered = key;
    if (this.tries.contains(document.activeElement)) view.element.focus({ preventScroll: true });
    const offer = ({ label, follow, orders, danger }, index) => {
      const press = ({ detail }) => {
        if (detail > 1) return; // the first click of the two may have put another button here
        if (follow) view.followOne();
        else for (const order of orders) view.order(order);
      };
      return button(label, press, { class: danger ? "danger" : index ? "" : "main" });
    };
    this.tries.replaceChildren(...(tries.length ? [h("span", {}, "Try:"), ...tries.map(offer)] : []));
  }

  #drawFailure() {
    const { seen, player } = this.view;
    const last = seen.until("did", Infinity).findLast(({ error }) => error);
    const overtaken = seen.until("doing", Infinity, last?.time).some(({ step }) => !step); // an order has begun since
    const failure = last && !overtaken && last.time > player.end - ERROR_MS ? last : null;
    if (failure && failure !== this.reported) {
      this.problem(failureSentence(failure));
      this.failure = failure;
      this.reported = failure;
    } else if (!failure && this.failure) {
      this.problem("");
    }
  }
}
