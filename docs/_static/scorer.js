// A section whose title has the whole query comes before the pages that have one of its words in a title.
globalThis.Scorer.score = ([_page, _title, _anchor, _description, score, _file, kind]) =>
  kind === "title" ? score + 15 : score;
