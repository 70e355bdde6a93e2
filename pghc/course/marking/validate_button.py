"""An extension of Jupyter's server that answers nbgrader's Validate button with `pghc validate`.

nbgrader's own handler would run the whole lesson, by other rules than the marking, and block the server meanwhile.
"""

import asyncio
import html
import re
import signal
import sys
from contextlib import suppress
from pathlib import Path
from subprocess import DEVNULL, PIPE

from jupyter_server.base.handlers import APIHandler
from jupyter_server.serverapp import ServerApp
from jupyter_server.utils import url_path_join
from tornado import web
from tornado.iostream import StreamClosedError

from pghc.course.marking.surroundings import HAND_IN

#: A backstop. Marking has its own limits for each check.
VALIDATION_SECONDS = 3600
#: The longest silence before the reply. A reverse proxy usually gives up after 60 s.
SILENCE_SECONDS = 10.0
#: An interrupted validation gets this long to stop its kernel.
_STOP_SECONDS = 30
#: Each validation resets the student's cluster.
_one_at_a_time = asyncio.Lock()


class _ValidateHandler(APIHandler):
    @web.authenticated
    async def post(self) -> None:
        path = self.get_argument("path", None) or (self.get_json_body() or {}).get("path", "")
        root = Path(self.settings["server_root_dir"]).expanduser().resolve()
        file = (root / path).resolve()
        if not file.is_relative_to(root):
            raise web.HTTPError(404)
        self.set_header("Content-Type", "application/json")
        self.set_header("X-Accel-Buffering", "no")  # nginx would keep the spaces from a further proxy
        validation = asyncio.create_task(_validate(file))
        try:
            await self._send_spaces_during(validation)
        except StreamClosedError:  # the student has closed the page, and their next click should not wait
            validation.cancel()
        else:
            await self.finish(validation.result())

    async def _send_spaces_during(self, task: asyncio.Task[dict[str, object]]) -> None:
        """Keep the connection busy. JSON may begin with any number of spaces."""
        while True:
            await asyncio.wait([task], timeout=SILENCE_SECONDS)
            if task.done():
                return
            self.write(" ")
            await self.flush()


async def _validate(file: Path) -> dict[str, object]:
    """The reply for nbgrader's dialog."""
    command = [sys.executable, "-P", "-m", "pghc", "validate", str(file)]
    async with _one_at_a_time:
        process = await asyncio.create_subprocess_exec(*command, stdin=DEVNULL, stdout=PIPE, stderr=PIPE)
        try:
            report, errors = await asyncio.wait_for(process.communicate(), VALIDATION_SECONDS)
        except TimeoutError:
            return {"success": False, "value": f"The validation was stopped after {VALIDATION_SECONDS} s."}
        finally:
            await _stop(process)
    return _reply(process.returncode, report.decode(errors="replace"), errors.decode(errors="replace"))


async def _stop(process: asyncio.subprocess.Process) -> None:
    if process.returncode is not None:
        return
    with suppress(ProcessLookupError):  # it has just ended
        process.send_signal(signal.SIGINT)
        try:
            await asyncio.wait_for(process.wait(), _STOP_SECONDS)
        except TimeoutError:
            process.kill()


def _reply(exit_code: int | None, report: str, errors: str) -> dict[str, object]:
    """nbgrader's dialog shows a text only as a failed cell. So a request for a file takes that form, too."""
    if exit_code == 0 and f"\n{HAND_IN} " not in report:
        return {"success": True, "value": {}}
    if exit_code not in (0, 1) or not report:
        return {"success": False, "value": errors}
    summary, _, details = report.partition("\n")
    coloured = re.sub(r"(?m)^(GREEN|RED): .*", r'<b class="pghc-\1">\g<0></b>', html.escape(details))
    return {"success": True, "value": {"failed": [{"source": summary, "error": coloured}]}}


def _load_jupyter_server_extension(server: ServerApp) -> None:
    server.web_app.add_handlers(".*$", [(url_path_join(server.base_url, "assignments/validate"), _ValidateHandler)])
