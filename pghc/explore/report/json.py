"""The report as the object that ``--json`` prints."""

from dataclasses import asdict
from typing import Any

from pghc.errors import BadInput
from pghc.explore.analysis.summary import Summary
from pghc.explore.checker.outcome import GroupResult
from pghc.explore.model.products import PRODUCTS
from pghc.explore.report.plan import doubts_in, plan_of
from pghc.explore.report.records import Cause, case_of, cause_of
from pghc.explore.report.story import Story
from pghc.explore.report.warnings import warning_text

Json = dict[str, Any]


def as_json(summary: Summary, *, replays: bool = False) -> Json:
    """The report as a JSON object. ``replays``: each case and cause with a story also gets its replay."""
    replications: Json = {}
    for replication, alone in summary.by_replication.items():
        product = PRODUCTS.get(replication)
        replications[replication] = {
            "safe": alone.is_passed,
            "emulated": product is not None,
            "settings": product.settings if product else (),
            "plan": asdict(plan_of(alone)),
            "cases": [_case(summary, outcome, replays) for outcome in alone.results],
        }
    first = next(iter(replications.values()))
    cases = first.pop("cases") if len(replications) == 1 else first["cases"]
    return {
        "cases": cases,
        "safe": summary.is_passed,
        "incomplete": summary.why_incomplete or None,
        "orders": summary.orders,
        "warnings": list(map(warning_text, summary.open_warnings)),
        "warning_names": [warning.name for warning in summary.open_warnings],
        "doubts": list(map(asdict, doubts_in(summary))),
        "causes": [_cause(cause_of(cause), replays) for cause in summary.causes],
        "plan": asdict(plan_of(summary)),
        "accepted": _accept_entries(summary),
        "replications": replications,
    }


def _case(summary: Summary, outcome: GroupResult, replays: bool) -> Json:
    """The JSON object for one group of transactions, with replay code if requested."""
    case = case_of(outcome)
    found: Json = {
        "transactions": case.transactions,
        "plain": case.plain,
        "causal": case.causal,
        "total": case.total,
        "marked": case.marked,
        "orders": case.orders,
        "advice": case.advice,
        "ranges": case.ranges,
        "collisions": case.collisions,
        "untested": case.untested,
        "causes": summary.names_in(outcome),
        "stories": {column: str(story) for column, story in case.stories.items()},
    }
    if replays and case.story:
        found["replay"] = _replay_of(case.story)
    return found


def _cause(cause: Cause, replays: bool) -> Json:
    """The JSON object for one cause, with replay code if requested."""
    found: Json = {
        "name": cause.name,
        "operations": cause.operations,
        "cases": cause.cases,
        "plain": cause.plain,
        "causal": cause.causal,
        "total": cause.total,
        "marked": cause.marked,
        "replications": cause.replications,
        "story": str(cause.story) if cause.story else None,
        "why": cause.why,
        "cure": cause.cure,
        "ignore": cause.ignore,
        "accepted": cause.accepted,
    }
    if replays and cause.story:
        found["replay"] = _replay_of(cause.story)
    return found


def _replay_of(story: Story) -> str:
    """The story's replay, or a comment that says why it has none."""
    try:
        return story.replay()
    except BadInput as error:
        return f"# {error}\n"


def _accept_entries(summary: Summary) -> list[Json]:
    """Each accepted name with its reason and whether it still occurs (None if this run cannot tell)."""
    entries, unmatched = [], summary.unmatched_entries
    for entry in summary.entries:
        is_unknown = summary.why_incomplete or (summary.left_out and entry in unmatched)
        occurs = None if is_unknown else entry not in unmatched
        entries.append({"name": entry.name, "reason": entry.reason, "occurs": occurs})
    return entries
