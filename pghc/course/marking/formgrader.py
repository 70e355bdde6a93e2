"""`make formgrader`: serves the pages of nbgrader's Formgrader on which a teacher marks by hand.

Those pages show what students have written, and this server runs outside any container. So it answers no request that
could run code: it has no kernel, no terminal, and none of Formgrader's own ways to collect or mark.
"""

import os
import signal
import sys
from pathlib import Path

from jinja2 import ChoiceLoader, DictLoader, PrefixLoader
from jupyter_server.base.handlers import JupyterHandler
from jupyter_server.serverapp import ServerApp
from nbgrader.server_extensions.formgrader.formgrader import FormgradeExtension
from nbgrader.server_extensions.formgrader.handlers import SubmissionFilesHandler
from tornado import web
from traitlets.config import Config

from pghc.course.marking.configuration import migrate_configuration
from pghc.course.marking.manual_marks import add_marking_routes
from pghc.course.marking.nbgrader_program import own_settings
from pghc.errors import BadInput
from pghc.host import web_browser

_FIRST_PAGE = "/formgrader/gradebook"
_SERVED = (
    r"/(?:login|logout|favicon\.ico|static/.*)",
    r"/formgrader/(?:gradebook|submissions|static|fonts)(?:/.*)?",
    r"/formgrader/api/(?:assignments|grades|comments)",
    r"/formgrader/api/(?:notebooks|submitted_notebooks?|grade|comment)/.*",
)
_SUBMITTED_FILE = r"/formgrader/submissions/((?!components/)[^/]+/(?!(?:next|prev)(?:_incorrect)?/?$).+)"
#: Jupyter would repeat the address, and nbgrader would complain about an exchange that manual grading does not need.
_NOT_LOGGED = ("To access the server", "Unwritable directory")
_REFUSAL = f"""<!doctype html>
<title>Formgrader</title>
<p>This server offers only <a href="{_FIRST_PAGE}">Manual Grading</a>.
For all else, use <code>make release</code>, <code>make mark</code> and <code>make return</code>.</p>
"""
#: nbgrader's menus and its link to the live notebook would lead to that refusal
_MENU = f'<li class="active"><a href="{_FIRST_PAGE}">Manual Grading</a></li>'
_WITH_MENU = {
    name: '{% extends "nbgrader/' + name + '" %}{% block sidebar %}' + _MENU + "{% endblock %}"
    for name in ("base.tpl", "gradebook_base.tpl")
}
_WITHOUT_LIVE_NOTEBOOK = '$(".live-notebook a").removeAttr("data-link href title");'


class _RefusingHandler(JupyterHandler):
    async def prepare(self, *, _redirect_to_login: bool = True) -> None:
        self.set_status(403)
        await self.finish(_REFUSAL)


class _InertFilesHandler(SubmissionFilesHandler):  # type: ignore[misc]  # nbgrader has no types
    """Serves a submitted file as a picture or as plain text, in which nothing runs."""

    def get_content_type(self) -> str:
        kind: str = super().get_content_type()
        return kind if kind.startswith("image/") else "text/plain; charset=UTF-8"

    def set_extra_headers(self, _path: str) -> None:
        self.set_header("Content-Security-Policy", "sandbox; default-src 'none'; style-src 'unsafe-inline'")
        self.set_header("X-Content-Type-Options", "nosniff")


class _CourseFormgrader(FormgradeExtension):  # type: ignore[misc]  # nbgrader has no types
    def load_config(self) -> Config:
        """The settings that it was started with. nbgrader would read all files again, and forget our options."""
        config: Config = self.config
        return config


class _FormgraderServer(ServerApp):
    def load_config_file(self, *_arguments: object, **_options: object) -> None:
        """Ignore the teacher's own settings of Jupyter, which may turn off the token or listen on the network."""


def _serve(course: Path) -> None:
    with own_settings(course) as (root, options, variables):
        os.environ.update(variables)
        os.chdir(root)  # nbgrader reads its configuration from there
        _new_server(root, options).start()


def _new_server(root: Path, options: list[str]) -> ServerApp:
    server = _FormgraderServer.instance(ip="127.0.0.1", allow_root=True, default_url=_FIRST_PAGE, log_level="ERROR")
    server.no_browser_open_file = True
    server.initialize([], find_extensions=False)
    server.log.addFilter(lambda record: not any(text in str(record.msg) for text in _NOT_LOGGED))
    # Of the added routes, the first that matches gets the request. Jupyter's own come last
    others = rf"(?!(?:{'|'.join(_SERVED)})$).*"
    server.web_app.add_handlers(".*$", [("/", web.RedirectHandler, {"url": _FIRST_PAGE, "permanent": False})])
    server.web_app.add_handlers(".*$", [(others, _RefusingHandler), (_SUBMITTED_FILE, _InertFilesHandler)])
    add_marking_routes(server, _WITHOUT_LIVE_NOTEBOOK)
    formgrader = _CourseFormgrader(parent=server, log=server.log)
    formgrader.root_dir = str(root)
    formgrader.initialize(options)
    formgrader.init_tornado_settings(server.web_app)
    formgrader.init_handlers(server.web_app)
    pages = server.web_app.settings["nbgrader_jinja2_env"]
    pages.autoescape = True  # its lists repeat parts of their address
    pages.loader = ChoiceLoader([DictLoader(_WITH_MENU), PrefixLoader({"nbgrader": pages.loader}), pages.loader])
    signal.signal(signal.SIGINT, signal.getsignal(signal.SIGTERM))  # Jupyter would ask before it stops
    server.io_loop.add_callback(_announce, server)
    return server


def _announce(server: ServerApp) -> None:
    address = f"{server.connection_url.rstrip('/')}{_FIRST_PAGE}?token={server.identity_provider.token}"
    sys.stdout.write(f"Formgrader is at\n{address}\nIt saves each mark at once. Ctrl-C stops it.\n")
    sys.stdout.flush()
    web_browser.open_page(address)


def main() -> int:
    course = Path(sys.argv[1]).expanduser()
    if not any(course.glob("autograded/*/*")):
        sys.stderr.write(f"{course} has no marked submission. Run `make mark`, or name the course with COURSE=.\n")
        return 2
    try:
        migrate_configuration(course)
    except BadInput as error:
        sys.stderr.write(f"{error}\n")
        return 2
    _serve(course)
    sys.stdout.write("`make return` writes your marks into grades.csv and into the feedback.\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
