"""The texts of the warnings and the notes."""

from pghc.explore.model.findings import Caveat, Note, OperationWrites, Sign, WarningKind
from pghc.explore.report import values
from pghc.explore.wording import printable, quoted
from pghc.host.wording import listed

LONGEST_STATEMENT = 360

_ADD_ROWS = " Correct it, or add the rows that it needs to the schema."
_CACHE = (
    ". So it depends on something outside the database, such as a cache, of which each region would have its own. "
    "That was not tested. Turn the cache off."
)
#: By the sign of a warning, or else by its kind. ``name`` is the subject in quotes.
_WARNINGS: dict[Sign | WarningKind, str] = {
    Sign.ALWAYS_FAILS: "{name} fails in every order, so it was not tested: its client gets {answer}." + _ADD_ROWS,
    Sign.ALWAYS_LISTS_ERRORS: (
        "{name} answers with `errors` in every order, so it was not tested: its client gets {answer}." + _ADD_ROWS
    ),
    Sign.NEVER_CONNECTS: (
        "{name} never reaches the database, so it was not tested: its client gets {answer}. Correct it."
    ),
    Sign.DOES_NOTHING: (
        "{name} does nothing in every order, so it was not tested: it changes no row and returns none." + _ADD_ROWS
    ),
    Sign.SENDS_NO_SQL: (
        "{name} sends no SQL over the connection that it is given, so it was not tested. Pass that to your code."
    ),
    Sign.NEVER_MATTERS: (
        "{name} changes nothing that is judged, and gives the same answer in every order: {answer}. If that is a "
        "refusal, correct the operation. If it only reads what no operation writes, accept this warning."
    ),
    Sign.NEVER_WRITES: (
        "{name} tries to write, but changes no row in any order, so its writes were not tested." + _ADD_ROWS
    ),
    Sign.WRITES_SAME_VALUES: (
        "{name} leaves every row as it was, in any order, so its writes were not tested. Let it write other values."
    ),
    WarningKind.NO_ROW: "{name} {items}, but finds no row to write in any order, so that was not tested." + _ADD_ROWS,
    WarningKind.NO_WRITES: (
        "No transaction changes a row, so nothing was replicated. Add the rows that they need to the schema."
    ),
    WarningKind.PARAMETER: (
        "{name} has the parameter {items}, which Postgres has run as the absolute value of a column. Write values in "
        "place of its parameters. If you mean the absolute value, write abs()."
    ),
    WarningKind.POLICY: (
        "The policies of {subject} were not tested, because the table's owner skips them, and has run {items}. Let "
        "each begin with `set local role` and your application's role."
    ),
    WarningKind.CLIENT: (
        "{name} {items}. So its pairs were tested only in part. Add the rows that each client needs, or make two "
        "operations of it."
    ),
    Sign.CLIENTS_HAVE_OWN_ROWS: (
        "{name} changes other rows of {items} as client 2 than as client 1. So two requests for one row were not "
        "tested. Use CLIENT for a new value, and not to pick the user or the row."
    ),
    WarningKind.SEQUENCE: (
        "Postgres does not replicate {subject}. These values caused no collision, but others will as soon as two "
        "regions use a number. Give each region its own range, which `--ranges` checks."
    ),
    WarningKind.SORTS: (
        "{name} sorts by or compares {items}. With a range per region, a later row may have a lower number, in any "
        "order. Sort by a time first, or take the numbers from a row that only ordered transactions update."
    ),
    WarningKind.CLOCK_CHECK: (
        "A check constraint of {subject} reads the clock. A row that arrives late may break it, which stops "
        "replication in any order. Make that check in the transaction or in a trigger."
    ),
    WarningKind.TIME_KEY: (
        "All that varies in the key ({items}) of {subject} is the time in milliseconds or seconds. Two regions may "
        "choose the same, which stops replication. Use a UUID, such as uuidv7()."
    ),
    WarningKind.ADVISORY_LOCK: (
        "{name} keeps an advisory lock after its end. Each region has its own locks, so a client in every region can "
        "hold this one, in any order. Keep the lock in a row, and order its transactions."
    ),
    WarningKind.COUNTER: (
        "{name} {items}. Each real region has its own counter, so these numbers repeat and have no order. Use a UUID "
        "or a time in their place."
    ),
    WarningKind.COMMITS: (
        "{name} commits {commits} times ({items}), but was judged as one transaction. Nothing that runs or arrives "
        "between its commits was tested. Let it make one, ignore the columns of the others, or accept this warning."
    ),
    WarningKind.STRAY_WRITE: (
        "The application wrote to {subject} while no operation ran, so that write was not tested. If a timer wrote, "
        "turn it off and make its job an operation. If an operation wrote long after its answer, let its command wait "
        "for that, as with `; sleep 2`."
    ),
    WarningKind.STRAY_READ: (
        "The application read {subject} while no operation ran, and operations write that table. What it does with "
        "those rows was not tested. Turn its timer off, and make the job an operation."
    ),
    WarningKind.SECOND_DATABASE: (
        "An operation wrote to the database {name} of the scratch server. Only the one in DATABASE_URL is replicated "
        "and judged. Let the application keep all its tables there."
    ),
    WarningKind.REFUSED: (
        "{name} could not be judged on a later start state: {items}. What it does there was not tested. Correct it, "
        "or lower `repeats` if your application never gets there."
    ),
    Sign.READS_AT_START: (
        "The server reads {subject} when it starts, and operations write that table. If it keeps what it has read, "
        "each region has its own copy, and that was not tested. Turn that cache off."
    ),
    Sign.READS_AT_TIMES: "On the same rows, {name} reads {items} at times, but not every time" + _CACHE,
    Sign.WRITES_OTHER_TABLES: "On the same rows, {name} changes {items} at times, but not every time" + _CACHE,
    Sign.GIVES_OTHER_VALUES: "On the same rows, {name} gives other values than at first, in {items}" + _CACHE,
    Sign.DEPENDS_ON_PREVIOUS: (
        "On the same rows, {name} gives other values in {items}, depending on the operation before it" + _CACHE
    ),
}
_SAME_VALUES = (
    "For {name}, two regions wrote the same values to the same row. Different values were not tried. If they occur, "
    "add a second transaction with other values"
)
_NOTES = {
    "errors": "{name} always answered with `errors`. If that is a refusal, its work was not tested. `--once` shows it.",
    "midnight": (
        "The date changed during these runs, at midnight UTC. If an operation uses the date, that can add a cause or "
        "a warning. Run again to compare."
    ),
    "only": "An untested operation may need rows from one that `only` has left out. If so, name both.",
    "same values": _SAME_VALUES + ".",
    "same values of a command": _SAME_VALUES + ", or use CLIENT in an operation.",
    "no ranges": _WARNINGS[WarningKind.SEQUENCE],
    "ranges": (
        "With a range per region, a later row may have a lower number. Code that sorts by such a number to find the "
        "newest row goes wrong in any order. Only the SQL was checked for that."
    ),
}


def warning_text(warning: Caveat) -> str:
    text = _WARNINGS[warning.sign or warning.kind].format(
        name=quoted([warning.subject]),
        subject=warning.subject,
        items=_items(warning),
        answer=values.answer(warning.answer),
        commits=warning.commits,
    )
    statement = values.shorten(printable(" ".join(warning.statement.split())), LONGEST_STATEMENT)
    return printable(text) + (statement and f"\n    {statement}") + warning.output


def note_text(note: Note) -> str:
    return printable(_NOTES[note.kind].format(name=quoted(note.subjects), subject=listed(note.subjects)))


def _items(warning: Caveat) -> str:
    """A warning's details as one phrase, in the form that suits its kind."""
    if warning.clients:
        return ", but ".join(map(_work, warning.clients))
    match warning.kind:
        case WarningKind.POLICY:
            return quoted(warning.items)
        case WarningKind.COMMITS:
            return "; then ".join(warning.items[: values.SHOWN_ROWS])
        case WarningKind.TIME_KEY:
            return ", ".join(warning.items)
        case WarningKind.COUNTER:
            return listed("reads xmin" if word == "xmin" else f"calls {word}()" for word in warning.items)
        case WarningKind.CACHE:
            return values.some_fields(warning.items)
    return listed(warning.items)


def _work(work: OperationWrites) -> str:
    """Describe what an operation does for one client, such as "writes orders as client 1"."""
    does = "fails" if work.failed else f"writes {listed(work.tables) or 'nothing'}"
    return f"{does} as client {work.client}"
