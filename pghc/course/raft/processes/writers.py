"""Single appends to the chain, each by a writer with a name, and their history for the checker."""

from collections.abc import Callable
from concurrent.futures import Future
from contextlib import ExitStack
from uuid import uuid4

from pghc.app.histories import history
from pghc.app.histories.checker import check_history
from pghc.app.histories.history import Op
from pghc.app.histories.verdict import HistoryVerdict
from pghc.cluster.connections import Connection
from pghc.core.chain import Row
from pghc.errors import BadInput, Indefinite
from pghc.lab.database import Database
from pghc.lab.notebook.time_limits import in_thread
from pghc.lab.race import chain_of
from pghc.lab.runs.results import new_history
from pghc.lab.shared_connections import shared

NAMES = ("Alice", "Bob", "Carol", "Dave", "Erin", "Frank", "Grace", "Heidi", "Ivan", "Judy", "Kim", "Leo", "Mia", "Ned")
#: The lesson's writer gives up before that.
APPEND_SECONDS = 150.0


class Writers:
    """Named writers that each append once in a thread, and whose history is recorded for the checker.

    ``append`` gets a connection of its own, its region and its name. It returns the zk_id of its entry.
    """

    def __init__(self, db: Database, append: Callable[[Connection, str, str], int]) -> None:
        self._db = db
        self._append = append
        self._path = new_history()
        self._open = ExitStack()
        self._recorder = self._open.enter_context(history.Recorder(self._path))
        self._running: dict[str, Future[int]] = {}

    def start(self, region: str) -> None:
        """Let the next writer begin in ``region``. It continues in the background."""
        if len(self._running) == len(NAMES):
            raise BadInput(f"all {len(NAMES)} writers have begun", "For more appends, use lab.race.")
        name = NAMES[len(self._running)]
        connection = self._open.enter_context(shared(self._db.connect(region)))
        self._running[name] = in_thread(lambda: self._write(connection, region, name))

    def wait(self) -> dict[str, int]:
        """Wait until all writers have ended. Returns the number of each, or raises the first error."""
        numbers = {}
        for name, writer in self._running.items():
            try:
                numbers[name] = writer.result(APPEND_SECONDS)
            except TimeoutError as error:
                what = f"{name} has not finished ({str(error) or 'no answer'}), and may have taken a number"
                raise Indefinite(what, "Run the checks of your rules, then this cell again.") from error
        return numbers

    def verdict(self) -> HistoryVerdict:
        """The checker's verdict on the appends and on the chains of all regions. Ask once, at the end."""
        self.wait()
        arrived = self._db.settle()
        for region in self._db.regions:
            self._recorder.final(region, region, chain_of(self._db, region), caught_up=not arrived.held)
        self._recorder.flush()
        return check_history(history.read_history(self._path))

    def close(self) -> None:
        self._open.close()

    def _write(self, connection: Connection, region: str, name: str) -> int:
        request: tuple[str, str, Op, str, str] = (f"{region}/{name}", region, "append", str(uuid4()), region)
        self._recorder.invoke(*request)
        number = self._append(connection, region, name)
        query = "select zk_id, node_id, hash from chain where zk_id = %s and node_id = %s"
        row = connection.execute(query, [number, region]).fetchone()
        if row is None:
            what = f"in {region} your function returned {number!r}, which is not the zk_id of an entry of that region"
            raise BadInput(what, "Commit the entry with the region's name as its node_id, and return its zk_id.")
        self._recorder.ok(*request, Row(*row))
        return number
