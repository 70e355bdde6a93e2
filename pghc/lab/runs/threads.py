"""The clients of a run as threads of this program, for the writers that a user's function returns."""

import threading
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from typing import Any

from pghc.app.histories.history import Recorder
from pghc.app.writers.base import Appender, Base
from pghc.core.chain import Row
from pghc.errors import Indefinite, PghcError
from pghc.lab.runs.clients import Job, RegionClients
from pghc.lab.runs.crew import Crew
from pghc.topology import View


class ClientThreads(Crew):
    """The clients of a run, one group per job, with the writers that ``make`` returns."""

    def __init__(self, jobs: Sequence[Job], make: Callable[[View], Appender]) -> None:
        super().__init__()
        self._trouble: list[Exception] = []
        self._seconds: dict[str, float] = {}
        self._groups: list[RegionClients] = []
        with ExitStack() as stack:
            for job in jobs:
                path = job.path.format(life=job.life) if job.path else None
                recorder = stack.enter_context(Recorder(path)) if path else None
                writer = Guarded(stack.enter_context(make(job.view)), self._stop)
                self._groups.append(RegionClients(job, writer, recorder))
                stack.callback(self._groups[-1].close)
            self._stack = stack.pop_all()
        self._threads = [threading.Thread(target=self._run, args=(group,)) for group in self._groups]
        self._stack.callback(self._join)

    def _join(self) -> None:
        for thread in self._threads:
            if thread.ident:
                thread.join(timeout=2 * self._groups[0].job.timeout)  # an append may be in flight

    def go(self) -> None:
        super().go()
        for thread in self._threads:
            thread.start()

    def end(self) -> None:
        for group in self._groups:
            group.shift.stop()
        super().end()

    def give_up(self) -> None:
        for group in self._groups:
            group.gives_up = True

    def set_calm(self, moment: float) -> None:
        super().set_calm(moment)
        for group in self._groups:
            group.shift.calm = moment

    @property
    def counts(self) -> Counter[str]:
        return sum((group.counts for group in self._groups), Counter())

    def finished(self) -> bool:
        if self._trouble:
            raise self._trouble[0]
        return not any(thread.is_alive() for thread in self._threads)

    def results(self) -> list[tuple[str, dict[str, Any]]]:
        return [(group.region, group.result(self._seconds[group.region])) for group in self._groups]

    def _run(self, group: RegionClients) -> None:
        try:
            self._seconds[group.region] = group.run()
            if group.recorder:
                group.recorder.flush()
        except Exception as error:
            self._stop(error)

    def _stop(self, error: Exception) -> None:
        self._trouble.append(error)
        self.end()


class Guarded(Base):
    """Passes unexpected errors of a writer to ``stop``. Otherwise they would end only their thread."""

    def __init__(self, writer: Appender, stop: Callable[[Exception], None]) -> None:
        self._writer, self._stop = writer, stop
        self.ordered, self.exactly_once = writer.ordered, writer.exactly_once

    def append(self, request_id: str, timeout: float = 10.0) -> Row:
        try:
            return self._writer.append(request_id, timeout)
        except PghcError:
            raise
        except Exception as error:
            self._stop(error)
            raise Indefinite(f"the writer raised {type(error).__name__}") from error

    def close(self) -> None:
        self._writer.close()
