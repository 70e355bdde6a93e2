"""Lets asyncio await and cancel a transaction, which runs in a thread of its own.

A pool of threads would not do. Its queue would come before the writer's timeout, and it would keep batches small.

A cancelled caller of ``Writer.run`` leaves only if no other transaction would wait for it. A caller with a number stays
until it can insert its entry. So a cancellation ends only a wait that is `cancellable`.
"""

import asyncio
import contextvars
import inspect
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from typing import cast

from ..errors import NotCommitted, SetupError
from ..support.opening import Connection


async def in_own_thread[Result](
    node_id: str, transaction: AbstractContextManager[Connection], function: Callable[[Connection], Result]
) -> Result:
    """The result of ``function``, once its ``transaction`` has committed."""
    outcome: Future[Result] = Future()
    outcome.set_running_or_notify_cancel()  # so it accepts a result after the caller has gone
    awaited = asyncio.wrap_future(outcome)
    caller = Caller(node_id, awaited.cancelled)  # Task.cancel() sets this at once, before the task runs again

    def run() -> None:
        result = cast(Result, None)  # stays so after psycopg.Rollback
        current_caller.set(caller)
        try:
            with transaction as db:
                current_caller.set(None)  # the function may begin transactions and tasks of its own
                caller.raise_if_cancelled()
                result = function(db)
                _refuse_unfinished(node_id, result)
                caller.raise_if_cancelled()
        except StopIteration as error:  # asyncio cannot pass this one on
            outcome.set_exception(RuntimeError("the function raised StopIteration").with_traceback(error.__traceback__))
        except BaseException as error:
            outcome.set_exception(error)
        else:
            outcome.set_result(result)

    try:
        threading.Thread(target=contextvars.copy_context().run, args=[run], name="pghc caller", daemon=True).start()
    except RuntimeError as error:
        raise NotCommitted(f"{node_id}: {error}. Nothing was committed. Retry with fewer callers at once.") from error
    try:
        return await awaited
    finally:
        if caller.is_cancelled():
            caller.wake()


def _refuse_unfinished(node_id: str, result: object) -> None:
    """Refuse a function whose statements would only run after the commit."""
    if inspect.iscoroutine(result):
        result.close()
    if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
        what = f"{node_id}: the function returned an object of type {type(result).__name__}, which has not run yet"
        raise SetupError(f"{what}. Nothing was committed. Give run() a plain function, without async or yield.")


# Cancellation

#: A wait that cannot be woken looks for a cancellation at this interval.
LOOK_SECONDS = 0.1


class Cancelled(NotCommitted):
    """Ends the thread of a caller who has been cancelled."""


class Caller:
    """A task that awaits a transaction. When it is cancelled, it calls ``wake``, which the present wait has set."""

    def __init__(self, node_id: str, is_cancelled: Callable[[], bool]) -> None:
        self.is_cancelled = is_cancelled
        self.wake: Callable[[], None] = lambda: None
        self.may_leave = False
        self._node_id = node_id

    def raise_if_cancelled(self) -> None:
        if self.is_cancelled():
            raise Cancelled(f"{self._node_id}: the caller was cancelled. Nothing was committed.")


#: The task for which this thread begins a transaction. None for a ``with`` block, which cannot be cancelled.
current_caller: ContextVar[Caller | None] = ContextVar("pghc_caller", default=None)


@contextmanager
def cancellable() -> Iterator[None]:
    """Surrounds steps that come before the number. Only here does `leave_if_cancelled` have an effect."""
    caller = current_caller.get()
    if caller is None:
        yield
        return
    before, caller.may_leave = caller.may_leave, True
    try:
        yield
    finally:
        caller.may_leave = before


def is_cancellable() -> bool:
    caller = current_caller.get()
    return caller is not None and caller.may_leave


def leave_if_cancelled() -> None:
    caller = current_caller.get()
    if caller and caller.may_leave:
        caller.raise_if_cancelled()
