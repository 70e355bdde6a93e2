"""Makes any Jupyter server deliver the lessons and own the embedded cluster. One line of configuration turns it on::

    c.ServerApp.jpserver_extensions = {"pghc": True}

`pghc lab`, the image and a hub's servers all use it. Jupyter calls the two functions whose names it prescribes.
"""

# ruff: noqa: TRY400 (our errors say what to do, and a traceback would hide that)

import os
import re
import secrets
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from urllib.parse import quote

from jupyter_server.serverapp import ServerApp
from jupyter_server.utils import url_path_join
from tornado.web import RedirectHandler
from traitlets import Bool, Unicode
from traitlets.config import Config, Configurable

from pghc.cluster.embedded.backend import Embedded
from pghc.cluster.embedded.jupyter_owner import SERVER_VARIABLE
from pghc.cluster.interface import default_directory
from pghc.course.copies import student_copy
from pghc.course.jupyter import server_settings
from pghc.course.jupyter.stopping import save_before_stopping
from pghc.errors import PghcError
from pghc.host import web_browser

#: These interfaces would get our frequent autosave, but not the extension of JupyterLab that makes it safe.
OTHER_INTERFACES = ("notebook", "nbclassic")


class PGHC(Configurable):
    """The extension's settings, as ``c.PGHC.NAME``."""

    lessons = Unicode(help="The directory of the student's copy of the lessons.").tag(config=True)
    print_address = Bool(False, help="Print the server's address, also if it logs only errors.").tag(config=True)


class _RedirectWithQuoting(RedirectHandler):
    """Tornado would put a file's name into the new address as it is, even with a ``#`` or a ``%``."""

    def get(self, *args: str, **kwargs: str) -> None:
        super().get(*map(quote, args), **kwargs)


def _link_jupyter_server_extension(server: ServerApp) -> None:
    """Before the server makes its parts: copy the lessons, and change the defaults of its settings."""
    server_settings.use_our_files()
    os.environ[SERVER_VARIABLE] = str(os.getpid())
    defaults = server_settings.for_students()
    if page := _deliver_lessons(server):
        defaults["ServerApp.default_url"] = defaults["LabApp.default_url"] = f"/lab/tree/{quote(page)}"
        defaults["KeepingFiles.lessons"] = str(Path(page).parent)
    _set_defaults(server, defaults)
    for jupyterlab in server.extension_manager.extension_apps.get("jupyterlab", ()):
        jupyterlab.extra_labextensions_path.append(str(server_settings.SETTINGS / "labextensions"))
    for name in server.extension_manager.extensions.keys() & OTHER_INTERFACES:
        server.extension_manager.extensions[name].enabled = False


def _load_jupyter_server_extension(server: ServerApp) -> None:
    """Just before the server listens: add our routes, and start the cluster."""
    save_before_stopping(server)
    _lead_to_jupyterlab(server)
    if "JUPYTERHUB_API_TOKEN" in os.environ:
        _demand_api_token(Path(server.runtime_dir))
    if os.environ.get("PGHC_BACKEND", "embedded") == "embedded":
        # A hub gives up a server that does not answer within 30 s, so the cluster starts beside it
        threading.Thread(target=_start_cluster, args=[server], name="pghc", daemon=True).start()
    if PGHC(config=server.config).print_address:
        _once_listening(server, _print_address)
        # Jupyter would print it, too, and before the server listens
        server.log.addFilter(lambda record: "To access the server" not in str(record.msg))
    if server.open_browser and not server.file_to_run and not server.sock:
        # Jupyter would open and advise a file in a hidden folder, which some browsers cannot read
        server.open_browser, server.no_browser_open_file = False, True
        _once_listening(server, _open_browser)


def _once_listening(server: ServerApp, action: Callable[[ServerApp], None]) -> None:
    """Jupyter binds its port in a callback that it adds after ours. So ours adds the action, behind that."""
    server.io_loop.add_callback(server.io_loop.add_callback, action, server)


def _deliver_lessons(server: ServerApp) -> str | None:
    """Make or update the student's copy. Returns its start page as the file browser knows it."""
    root = Path(server.root_dir).resolve()
    usual = Path(student_copy.COPY).expanduser()
    if chosen := PGHC(config=server.config).lessons:
        directory = Path(chosen).expanduser()
    elif usual.parent.resolve().is_relative_to(root):
        directory = usual
    else:  # the server would not show the usual place
        directory = root / usual.name
    try:
        copy = student_copy.find(directory)
    except PghcError as error:
        server.log.error("PGHC: %s. Repair that, or set c.PGHC.lessons to another directory.", error.what)
        return None
    server.log.info("PGHC: the lessons are in %s", copy.directory)
    page = copy.directory.resolve() / copy.start
    return page.relative_to(root).as_posix() if page.is_relative_to(root) and page.exists() else None


def _set_defaults(server: ServerApp, defaults: dict[str, object]) -> None:
    """Apply the settings, such as "ServerApp.port", that the user has not made."""
    added = Config()
    for name, value in defaults.items():
        section, setting = name.split(".")
        made = server.config[section]
        is_hubs_default = setting == "default_url" and made.get(setting) == "/lab"  # its operator has chosen none
        if setting not in made or is_hubs_default:
            added[section][setting] = value
    server.update_config(added)
    applications = server.extension_manager.extension_apps
    for jupyterlab in applications.get("jupyterlab", ()):
        jupyterlab.update_config(added)  # it has read the server's settings before
    for hubs_part in applications.get("jupyterhub", ()):
        hubs_part.default_url = server.default_url  # it will give its own to the server


def _lead_to_jupyterlab(server: ServerApp) -> None:
    """Open the addresses of `OTHER_INTERFACES` in JupyterLab. A course's website or a hub's settings may name them."""
    theirs = url_path_join(re.escape(server.base_url), "(?:tree|notebooks|edit)(/.*|)")
    ours = {"url": url_path_join(server.base_url, "lab/tree{0}"), "permanent": False}
    server.web_app.add_handlers(".*$", [(theirs, _RedirectWithQuoting, ours)])


def _demand_api_token(private_directory: Path) -> None:
    """Make the API nodes require a token, by setting PGHC_API_TOKEN_FILE unless the user has.

    A hub's students may share a machine, and so its loopback. Kernels and terminals inherit the variable.
    """
    if os.environ.get("PGHC_API_TOKEN_FILE"):
        return
    file = private_directory / "pghc-api-token"
    if not file.exists():  # a cluster of `pghc up` may have outlived the previous server
        file.touch(0o600)
        file.write_text(secrets.token_urlsafe(32))
    os.environ["PGHC_API_TOKEN_FILE"] = str(file)


def _start_cluster(server: ServerApp) -> None:
    """Start the embedded cluster as its owner, and log the outcome.

    A cluster that runs already is left as it is, with its owner.
    """
    try:
        cluster = Embedded(default_directory(), owner=True)
        if not cluster.status().running:
            cluster.up(lambda step: server.log.info("PGHC: %s", step))
    except PghcError as error:
        server.log.error("PGHC: the cluster did not start, and a lesson's first cell will try again: %s", error)
    else:
        server.log.info("PGHC: the cluster runs")


def _address(server: ServerApp) -> str:
    return server.connection_url + server.default_url.removeprefix(server.base_url)


def _open_browser(server: ServerApp) -> None:
    address = _address(server)
    if token := server.identity_provider.token:
        address += f"{'&' if '?' in address else '?'}token={quote(token)}"
    web_browser.open_page(address, server.browser, by_file=server.use_redirect_file)


def _print_address(server: ServerApp) -> None:
    identity = server.identity_provider
    address = _address(server)
    if identity.token and identity.token_generated:
        text = f"The lessons are at\n{address}?token={identity.token}"
    elif identity.auth_enabled:
        text = f"Log in with your own password or token of Jupyter. The lessons are at\n{address}"
    else:
        text = f"The lessons are at\n{address}"
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()
