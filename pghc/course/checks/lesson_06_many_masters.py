"""The checks of lesson 06: a transaction that needs no order, and the fewest transactions that must be ordered."""

import re
from collections.abc import Collection, Mapping

import psycopg

from pghc.cluster.connections import Connection
from pghc.course.checking.checker import Wrong, checker
from pghc.course.checking.steps import brief
from pghc.errors import BadInput
from pghc.lab.lab import Lab
lazy from pghc.explore import Case, Result, explore

LIKES = "select sum(likes) from tally"
IDS = "select id from tally"
#: Among so many likes, an id repeats that only looks long, such as the hash of a small random number.
MANY_LIKES = 1200
EARLIER_LIKES = "insert into tally select 'like ' || n, 1 + n % 3 from generate_series(1, 120) n"
#: The regions of `explore` share one server. There these values never repeat, but on two servers they can.
OF_ONE_SERVER = re.compile(
    r"\b(now|\w*timestamp|timeofday|localtime|\w*_time|txid_\w+|pg_current_\w+|pg_backend_pid)\b", re.IGNORECASE
)
RANDOM = re.compile(r"random|uuid", re.IGNORECASE)
#: One database never gives a row per region, so `explore` would refuse even a correct design of that kind.
NAME_OF_THE_PLACE = re.compile(
    r"\b(cluster_name|inet_server_\w+|system_identifier|current_database|current_catalog)\b|'port'", re.IGNORECASE
)
STRING_OR_COMMENT = re.compile(r"('[^']*')|--[^\n]*|/\*.*?\*/", re.DOTALL)


@checker
def unordered_like(lab: Lab, schema: str, like: str) -> str:
    """Check that the SQL ``like`` raises the sum of ``tally.likes`` by one, and needs no order.

    It must be safe beside itself with plain replication.
    """
    if not isinstance(like, str):
        raise Wrong(f"`LIKE` is {like!r}. Give it SQL as a string.")
    _refuse_values_of_the_server(like)
    with lab.database(schema) as db, db.connect(db.regions[0]) as connection:
        connection.execute("set statement_timeout = '10s'")
        first_ids = set(connection.execute(IDS))
        _like_repeatedly(connection, like, range(1, 4))
        new_ids = [row[0] for row in connection.execute(IDS) if row not in first_ids]
        _demand_safety(schema, like, new_ids)
        _like_repeatedly(connection, like, range(4, MANY_LIKES + 1))
    _demand_safety(f"{schema};{EARLIER_LIKES}", like, new_ids, " once the table has many rows")
    return "Your likes commute: with plain replication, every region counts two likes in each order of arrival."


def _demand_safety(schema: str, like: str, new_ids: list[str], when: str = "") -> None:
    """Raise `Wrong` unless `explore` finds two likes safe with plain replication."""
    [case] = _run_explore(schema, {"like": like}, ()).cases
    if new_ids and not case.story and _has_short_random_id(case):
        raise Wrong(
            f"Your likes got the random ids {new_ids}. These are so short that two regions can draw the same id. "
            "Both would commit, and the duplicate key would stop replication.\n"
            "Expected: an id with so many possible values that it practically never repeats."
        )
    if case.plain != "safe":
        verdict = "not" if case.story else "perhaps not"
        what = f"Your `like` counts on one primary, but {verdict} with plain replication{when}. {_story(case)}"
        raise Wrong(f"{what}\nExpected: every region counts both likes, in whatever order their rows arrive.")


def _refuse_values_of_the_server(like: str) -> None:
    """Raise `Wrong` if the SQL relies on a server's name, clock or counters, which `explore` cannot judge."""
    code = STRING_OR_COMMENT.sub(r"\1 ", like)
    if name := NAME_OF_THE_PLACE.search(code):
        raise Wrong(
            f"With `{name[0]}` your SQL asks where it runs, which the task excludes. A row per region does count "
            "correctly if the regions have different names, as in lesson 12. Find a way that needs no name."
        )
    if (local := OF_ONE_SERVER.search(code)) and not RANDOM.search(code):
        raise Wrong(
            f"`{local[0]}` can give the same value on two servers, and a key that is taken twice stops replication. "
            "Use a key that no other region can choose."
        )


def _like_repeatedly(connection: Connection, like: str, numbers: range) -> None:
    """Raise `Wrong` unless each of these likes adds one to the sum on one primary."""
    for expected in numbers:
        try:
            connection.execute(like.encode())
            [(found,)] = connection.execute(LIKES)
        except psycopg.Error as error:
            if connection.closed:
                raise
            what = f"On one primary, like number {expected} fails: {error.diag.message_primary}."
            raise Wrong(f"{what} {error.diag.message_detail or ''}\nExpected: each like adds one.") from error
        if found != expected:
            what = f"On one primary, `{LIKES}` gives {found} after like number {expected}"
            likes = [count for (count,) in connection.execute("select likes from tally")]
            raise Wrong(f"{what}. The rows have the likes {brief(likes)}.\nExpected: each like adds one.")


def _has_short_random_id(case: Case) -> bool:
    """Whether `explore` has seen ids that vary from run to run, but are too short to count as unique."""
    if case.diagnosis is None:
        return False
    witnesses = case.diagnosis.worst("plain").witnesses(lambda _schedule: True)
    return any(str(field) == "tally.id" for witness in witnesses for field in witness.anomaly.related)


@checker
def least_order(schema: str, transactions: Mapping[str, str], ordered: Collection[str]) -> str:
    """Check that the ``transactions`` are safe if those in ``ordered`` are ordered, and would not be with fewer."""
    if isinstance(ordered, str) or not isinstance(ordered, Collection):
        raise Wrong(f'`ORDERED` is {ordered!r}. Give it a list of names, such as ["browse", "review"].')
    if unknown := [name for name in ordered if name not in list(transactions)]:
        raise Wrong(f"The shop has no transaction {unknown[0]!r}. Its names are {', '.join(transactions)}.")
    result = _run_explore(schema, transactions, ordered)
    for case in result.cases:
        if case.marked != "safe":
            raise Wrong(
                f"The shop is not safe yet with {sorted(ordered)} ordered. {_story(case)}\n{_advice(case, ordered)}"
            )
    # The order binds only pairs of which both are in it. So a name is needed exactly if it is in an unsafe pair.
    needed = {name for case in result.cases if case.plain != "safe" for name in case.transactions}
    if needless := [name for name in transactions if name in ordered and name not in needed]:
        how_many = "everything" if {*ordered} == {*transactions} else "more than it needs"
        raise Wrong(
            f"The shop is safe, but you order {how_many}. `{needless[0]}` is safe beside every transaction with plain "
            "replication, so it would wait for other regions for nothing."
        )
    return (
        f"The shop is safe in all {result.orders} orders that ran, with {len(needed)} of {len(transactions)} "
        "transactions ordered. Without any one of these it is not."
    )


def _run_explore(schema: str, transactions: Mapping[str, str], ordered: Collection[str]) -> Result:
    """Run `explore`, and raise `Wrong` if it refuses the input or warns."""
    try:
        result = explore(schema, dict(transactions), ordered=ordered, repeats=0)
    except BadInput as error:
        raise Wrong(str(error)) from error
    if result.warnings:
        raise Wrong(result.warnings[0])
    return result


def _story(case: Case) -> str:
    """The run that shows the case to be unsafe, or a sentence on why no run can show its safety."""
    if case.story:
        return f"\n{case.story}"
    return (
        f"Randomness may decide what {' + '.join(case.transactions)} does, so no run can show that it is safe. "
        "`explore` allows for random values only if they are UUIDs or hashes."
    )


def _advice(case: Case, ordered: Collection[str]) -> str:
    """A hint on why ordering the transactions in ``ordered`` leaves this case unsafe."""
    if {*case.transactions} <= {*ordered}:
        return "Order does not repair this. Change the SQL."
    if inside := [name for name in case.transactions if name in ordered]:
        return f"You order `{inside[0]}`, but it waits only for other ordered transactions."
    if case.causal == "safe":
        return "Causal order would be enough here, but plain replication does not give it."
    return "Nothing orders these two transactions."
