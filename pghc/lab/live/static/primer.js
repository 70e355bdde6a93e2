// The texts that never change: three terms, and the legend.

import { h, html } from "./dom.js";
import { signOf } from "./shapes.js";

const TERMS = {
  "The chain": "is one list that every region copies, and that must have the same order in all.",
  "An entry": "has a number, and a hash of the entry before it. So a wrong order shows.",
  ZooKeeper: "gives out numbers. More than half of its servers must agree on each one.",
};

/** A sign, the class that draws it, and its meaning. */
const MAP_KEYS = [
  ["★", "", "primary: takes the writes"],
  ["◆", "", "ZooKeeper's leader"],
  ["○□△", "", "entry on its way"],
  ["ms", "", "round trip"],
];
const CHAIN_KEYS = [
  ["", "stored", "stored"],
  ["", "coming", "not here yet"],
  ["", "forked", "fork"],
  ["✕", "broken", "wrong hash"],
];
const MORE_KEYS = [
  ["80 ms", "", "on a link: the round trip, there and back. Each direction has its own delay, one way."],
  ["", "slow", "a slowed link"],
  ["", "cut", "a cut link; an arrow shows the direction if only one is cut"],
  ["●■▲", "", "an entry has just been inserted or has arrived"],
  ["✕", "", "on a server: stopped"],
  ["❙❙", "", "paused"],
  ["?", "", "on a server: does not answer. On an entry: the page has not read it in this region."],
  ["!", "", "a ZooKeeper server without contact to a majority"],
  ["⟳", "", "is being rebuilt"],
  ["−12", "", "a replica lacks 12 entries that its primary has had for a second"],
  ["8644c", "", "the start of an entry's hash"],
  ["⋯", "", "entries in between are not shown"],
];

export function primer() {
  const term = ([name, meaning]) => h("p", {}, h("b", {}, name), ` ${meaning}`);
  return h(
    "section",
    { class: "primer", "data-part": "primer", "aria-label": "Three terms" },
    ...Object.entries(TERMS).map(term),
  );
}

const legendKey = ([sign, look, meaning]) =>
  h("span", {}, h("b", { class: look && `key ${look}` }, sign), ` ${meaning}`);

export const mapLegend = () => h("p", { class: "legend" }, ...MAP_KEYS.map(legendKey));

export const chainLegend = () => h("p", { class: "legend" }, ...CHAIN_KEYS.map(legendKey));

/** The content of the legend for the regions' shapes. Its colours depend on the theme. */
export const writerKeys = (seen) =>
  html`<span>written in</span>${seen.regions.map((region) => html`<span>${signOf(seen, region)}${region}</span>`)}`;

export const moreLegend = () =>
  h("details", {}, h("summary", {}, "All other signs"), h("p", { class: "legend long" }, ...MORE_KEYS.map(legendKey)));
