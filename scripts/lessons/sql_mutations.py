"""Makes the mutants of a short SQL text. A mutant need not be valid SQL, because Postgres then refuses it."""

import re
from collections.abc import Iterator

#: By a pattern, what takes the place of one of its matches.
REPLACEMENTS = {
    r" = ": [" <> ", " <= ", " >= "],
    r" <> ": [" = ", " < ", " > "],
    r" < ": [" <= ", " > ", " <> "],
    r" <= ": [" < ", " = "],
    r" > ": [" >= ", " < ", " <> "],
    r" >= ": [" > ", " = "],
    r" \+ ": [" - "],
    r" - ": [" + "],
    r" and ": [" or "],
    r" or ": [" and "],
    r"\bnot ": [""],
    r"''": ["'x'"],
    r" desc\b": [""],
    r" limit 1\b": [""],
    r" ?order by \w+( desc)?": [""],
    r" on conflict do nothing": [""],
    r"count\(\*\)": ["count(*) + 1"],
    r"pg_last_wal_replay_lsn": ["pg_last_wal_receive_lsn"],
}
#: The assignments of an UPDATE, in which "=" is no comparison.
ASSIGNMENTS = re.compile(r"\bset (.*?)(?= from | where |$)")
#: After these words, a condition has ended.
NEXT_CLAUSE = re.compile(r" (order by|limit|on conflict|and|or) ")


def is_sql(text: str) -> bool:
    return bool(re.search(r"\b(select|insert into|update \w+ set|delete from)\b", text))


def sql_mutants(sql: str) -> Iterator[str]:
    """``sql`` must be on one line, in lower case, with a space around each operator."""
    assignments = ASSIGNMENTS.search(sql)
    for pattern, others in REPLACEMENTS.items():
        for match in re.finditer(pattern, sql):
            if assignments and match[0] == " = " and assignments.start() < match.start() < assignments.end():
                continue
            for other in others:
                yield sql[: match.start()] + other + sql[match.end() :]
    for match in re.finditer(r"\b\d+\b", sql):
        for number in (int(match[0]) + 1, int(match[0]) - 1):
            yield f"{sql[: match.start()]}{number}{sql[match.end() :]}"
    if assignments:
        yield from _with_an_assignment_dropped(sql, assignments)
    yield from _with_a_condition_dropped(sql)


def _with_an_assignment_dropped(sql: str, assignments: re.Match[str]) -> Iterator[str]:
    """A column keeps its value. The new value stays in the text, because it may be a parameter."""
    for match in re.finditer(r"(\w+) = ([^,]+)", assignments[1]):
        start, end = assignments.start(1) + match.start(), assignments.start(1) + match.end()
        column, value = match.groups()
        table = sql.split()[1]
        yield f"{sql[:start]}{column} = coalesce({table}.{column}, {value}){sql[end:]}"


def _with_a_condition_dropped(sql: str) -> Iterator[str]:
    """Each condition becomes always true, and always false. It stays in the text, because it may have a parameter."""
    for match in re.finditer(r"\b(where|and|or) ", sql):
        start = match.end()
        end = _end_of_condition(sql, start)
        for constant in ("true or", "false and"):
            yield f"{sql[:start]}({constant} {sql[start:end]}){sql[end:]}"


def _end_of_condition(sql: str, start: int) -> int:
    depth = 0
    for place in range(start, len(sql)):
        depth += {"(": 1, ")": -1}.get(sql[place], 0)
        if depth < 0 or (depth == 0 and NEXT_CLAUSE.match(sql, place)):
            return place
    return len(sql)
