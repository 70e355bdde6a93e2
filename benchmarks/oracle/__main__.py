"""Compare `pghc explore` with the model on generated programs. It fails for a wrong finding or a false pass."""

import argparse
import sys
from collections import Counter
from functools import partial

from benchmarks.oracle.comparison import FALSE_PASS, compare, judge_plan, judge_quotas, started
from benchmarks.oracle.forms import FORMS
from pghc.explore.input.config import REPEATS
from pghc.explore.replication.regions import ReplicatedRegions


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, nargs=2, default=(1, 10), metavar=("FIRST", "LAST"))
    parser.add_argument("--forms", nargs="+", choices=FORMS, default=list(FORMS))
    parser.add_argument("--plan", action="store_true", help="judge the search for start states, and the assumptions")
    parser.add_argument("--operations", type=int, default=5, help="in a program. With fewer, more programs are safe")
    parser.add_argument("--repeats", type=int, default=REPEATS, help="for --plan. With fewer, more limits lie beyond")
    arguments = parser.parse_args()
    first, last = arguments.seeds
    judge = partial(judge_plan, repeats=arguments.repeats) if arguments.plan else _counted
    judges = {form: partial(judge, form=form, count=arguments.operations) for form in arguments.forms}
    if arguments.plan:
        judges["quotas"] = partial(judge_quotas, repeats=arguments.repeats)
    total: Counter[str] = Counter()
    for name, judged in judges.items():
        counts: Counter[str] = Counter()
        with started() as regions:
            for seed in range(first, last + 1):
                counts.update(judged(regions, seed=seed))
        _print(name, counts)
        total.update(counts)
    _print("all forms", total)
    print(f"Programs with an unsafe pair and the exit code 0: {total[FALSE_PASS]}")
    return 1 if total["wrong"] or total[FALSE_PASS] else 0


def _counted(regions: ReplicatedRegions, form: str, seed: int, count: int) -> Counter[str]:
    counts: Counter[str] = Counter()
    compared, endings = compare(regions, form, seed, count)
    for pair in compared:
        counts.update(
            pairs=1, unsafe=int(pair.truth != "safe"), unknown=int(pair.said == "unknown"), wrong=int(pair.is_wrong)
        )
        if pair.is_wrong:
            print(f"  {pair}")
    counts.update(endings)
    return counts


def _print(name: str, counts: Counter[str]) -> None:
    print(f"{name:<17}", ", ".join(f"{count:,} {what}" for what, count in counts.items()), flush=True)


if __name__ == "__main__":
    sys.exit(main())
