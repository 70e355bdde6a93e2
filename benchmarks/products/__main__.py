"""Compare the emulation of a product with the real one. The exit code is 1 if they disagree in any step."""

import argparse
import sys
from collections import Counter
from pathlib import Path

from benchmarks.products import cases, comparison, programs
from pghc.explore.model.products import PRODUCTS
from pghc.host import environments, script_output


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.products", description=__doc__)
    parser.add_argument("product", choices=PRODUCTS)
    parser.add_argument("files", nargs="*", type=Path, help="cases in the format of `pghc explore`; default: rules.sql")
    parser.add_argument("--histories", type=int, default=150, help="how many random histories; default: 150")
    parser.add_argument(
        "--source", type=Path, help="a git repository of pgactive or Spock; default: that of its makers"
    )
    options = parser.parse_args()
    if options.source and options.product not in programs.REPOSITORIES:
        parser.error("pglogical comes from Debian's packages, so it takes no --source")
    for file in options.files:
        if not file.is_file():
            parser.error(f"there is no file {file}")
    environments.prepare()

    suite = cases.suite(options.files or [cases.RULES], range(options.histories))
    script_output.say(f"preparing {options.product} for {len(suite.plays):,} orders")
    found = programs.of(options.product, options.source and options.source.resolve())
    counts = {"cases": Counter[str](), "random histories": Counter[str]()}
    gaps: Counter[str] = Counter()
    with comparison.emulated(options.product, suite) as regions:
        for compared in comparison.compare(regions, found, suite):
            count = counts["random histories" if compared.play.name.startswith("seed ") else "cases"]
            count[_outcome(compared)] += 1
            if compared.disagrees:
                print(compared, flush=True)
            if compared.ours.unmatched:
                gaps[compared.ours.unmatched] += 1

    print(f"{PRODUCTS[options.product].title} {PRODUCTS[options.product].version}")
    for part, count in counts.items():
        print(
            f"{part}: {count.total()} orders", *(f"{number} {what}" for what, number in count.most_common()), sep="\n  "
        )
    for reason, number in gaps.items():
        print(f"{number} are unknown, because {reason}")
    return 1 if any(count["DISAGREE"] for count in counts.values()) else 0


def _outcome(compared: comparison.Compared) -> str:
    if compared.theirs is None:
        return "are unknown"
    if compared.disagrees:
        return "DISAGREE"
    if compared.theirs.blocked:
        return "agree, and stop a link"
    return "agree, and end with different regions" if len(set(compared.theirs.ends)) > 1 else "agree, and converge"


if __name__ == "__main__":
    sys.exit(script_output.exit_code(main))
