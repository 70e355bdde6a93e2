"""The terminal of `pghc lab` shows a kernel's errors, but not the traceback of an ordinary restart."""

import logging
from unittest.mock import Mock

import pytest
import zmq

from pghc.core import NotCommitted, SetupError
from pghc.errors import PghcError
from pghc.lab.notebook.short_errors import shorten_errors


def test_only_a_reply_on_a_closed_socket_is_not_logged(caplog):
    shorten_errors(Mock())
    kernel = logging.getLogger("IPKernelApp")
    kernel.error("restart", exc_info=zmq.ZMQError(zmq.ENOTSOCK))
    kernel.error("fault", exc_info=zmq.ZMQError(zmq.EADDRINUSE))
    kernel.error("plain")
    assert caplog.messages == ["fault", "plain"]


def test_a_short_error_keeps_its_notes():
    shell, error = Mock(), PghcError("us-east does not answer.")
    error.add_note("Also, the database was not dropped.")
    shorten_errors(shell)
    _, show = shell.set_custom_exc.call_args.args
    show(shell, PghcError, error, None)
    assert shell._showtraceback.call_args.args[-1] == [f"PghcError: {error}", "Also, the database was not dropped."]


@pytest.mark.parametrize("kind", [NotCommitted, SetupError])
def test_a_writers_error_is_shortened_only_if_the_writer_is_closed(kind):
    shell = Mock()
    shorten_errors(shell)
    caught, show = shell.set_custom_exc.call_args.args
    assert issubclass(kind, caught)
    show(shell, kind, kind("us-east: a table is missing."), None)
    shell.showtraceback.assert_called_once()
    show(shell, kind, kind("us-east: the writer is closed."), None)
    assert "exists only inside that block" in shell._showtraceback.call_args.args[-1][0]


def test_an_interrupt_shows_one_line_with_the_readers_place_and_the_next_step():
    shell = Mock()
    shorten_errors(shell)
    caught, show = shell.set_custom_exc.call_args.args
    with pytest.raises(caught) as interrupt:
        raise KeyboardInterrupt
    show(shell, KeyboardInterrupt, interrupt.value, None)
    [line] = shell._showtraceback.call_args.args[-1]
    assert line.startswith("KeyboardInterrupt: the cell was stopped at `raise KeyboardInterrupt`. In a lesson: run the")


def test_an_interrupt_that_has_ended_an_import_advises_a_restart():
    shell = Mock()
    shorten_errors(shell)
    caught, show = shell.set_custom_exc.call_args.args
    with pytest.raises(caught) as interrupt:
        exec(compile("raise KeyboardInterrupt", zmq.__file__, "exec"))  # noqa: S102 (a package's top level)
    show(shell, KeyboardInterrupt, interrupt.value, None)
    assert shell._showtraceback.call_args.args[-1][0].endswith("Restart the kernel.")
