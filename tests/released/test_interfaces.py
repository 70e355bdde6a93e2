"""Programs, scripts and HTTP clients that were written for a released version find what they use.

``COMMIT.json`` lists it. ``python -m tests.helpers.release`` makes the lists again, from the released code.
"""

from __future__ import annotations

import json
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pghc.api.settings import Settings
from pghc.cluster.local.embedded import Embedded
from tests.helpers import ROOT
from tests.helpers.release import RELEASES, ask, list_of, older_releases_are_exhaustive
from tests.released.interfaces import is_public_module, operations

KNOWN: dict[str, Any] = {commit: json.loads(list_of(commit).read_text()) for commit in RELEASES}

#: Kinds of parameters, as `inspect` numbers them.
BY_PLACE, EITHER, REST, BY_NAME, OPTIONS = range(5)


@pytest.fixture(scope="module")
def known(commit: str) -> dict[str, Any]:
    return KNOWN[commit]


@pytest.fixture(scope="module")
def today(commit: str) -> dict[str, Any]:
    return ask(ROOT, "keeps", str(list_of(commit)))


@pytest.mark.exhaustive("it runs only released code")
def test_the_list_is_that_of_the_released_code(commit: str, released: Path, known: dict[str, Any]) -> None:
    assert ask(released, "offers", *RELEASES[commit]) == known


# Python


class Comparison:
    """What a released name offered and today's does not."""

    def __init__(self, known: dict[str, Any], today: dict[str, Any]) -> None:
        self.known = known
        self.today = today
        self.seen = set[tuple[str, str]]()

    def lacks(self, where: str, old: Any, new: Any) -> Iterator[str]:
        if isinstance(new, str):
            yield f"{where}: {new}"
            return
        if "class" in old:
            if "class" in new:
                yield from self._class(where, old["class"], new["class"])
            else:
                yield f"{where}: was a class"
        elif "parameters" in old:
            call = self.today["types"][new["class"]]["call"] if "class" in new else new
            if "parameters" in call:
                yield from self._call(where, old["parameters"], call["parameters"])
            else:
                yield f"{where}: could be called"
        yield from self._gives(where, old.get("gives", []), new.get("gives", []))

    def _class(self, where: str, old: str, new: str) -> Iterator[str]:
        if (old, new) in self.seen:
            return
        self.seen.add((old, new))
        before, now = self.known["types"][old], self.today["types"][new]
        if is_public_module(old.partition(":")[0]):  # programs get objects of the other classes, but make none
            yield from self.lacks(f"{where}()", before["call"], now["call"])
        for name, member in before["members"].items():
            if name in now["members"]:
                yield from self.lacks(f"{where}.{name}", member, now["members"][name])
            else:
                yield f"{where}.{name} is missing"

    def _gives(self, where: str, old: list[str], new: list[str]) -> Iterator[str]:
        """Of the classes that came out, each must still do, under whatever name."""
        for each in old:
            name = each.partition(":")[2]
            if same := [other for other in new if other.partition(":")[2] == name]:
                yield from self._class(f"{where} -> {name}", each, same[0])
            elif not any(not [*Comparison(self.known, self.today)._class(where, each, other)] for other in new):
                yield f"{where}: gave {name}, gives {new}"

    def _call(self, where: str, old: list[Any], new: list[Any]) -> Iterator[str]:
        names = {name: (kind, optional) for name, kind, optional in new}
        places = [name for name, kind, _ in new if kind in (BY_PLACE, EITHER)]
        kinds = {kind for _, kind, _ in new}
        for at, (name, kind, optional) in enumerate(old):
            place = places[at] if at < len(places) else None
            if kind in (BY_PLACE, EITHER) and place is None and REST not in kinds:
                yield f"{where}: {name!r} cannot be given by place"
            elif kind == EITHER and place not in (name, None):
                yield f"{where}: {name!r} was at place {at + 1}, where {place!r} is"
            elif kind in (EITHER, BY_NAME) and names.get(name, (OPTIONS,))[0] not in (EITHER, BY_NAME):
                if OPTIONS not in kinds:
                    yield f"{where}: {name!r} cannot be given by name"
            elif kind == REST and REST not in kinds:
                yield f"{where}: took any number of arguments"
            elif optional and name in names and not names[name][1]:
                yield f"{where}: {name!r} was optional"
        known = {name for name, _, _ in old}
        for name, (kind, optional) in names.items():
            if name not in known and not optional and kind not in (REST, OPTIONS):
                yield f"{where}: needs {name!r}"


@older_releases_are_exhaustive
def test_every_released_name_can_be_imported_and_used_as_before(known: dict[str, Any], today: dict[str, Any]) -> None:
    compare = Comparison(known, today)
    names = today["names"]
    lacking = [fault for name, old in known["names"].items() for fault in compare.lacks(name, old, names[name])]
    assert not lacking, "\n".join(["Released programs use these:", *lacking])


#: Internal names of 0808f06, which it did not promise. Today each is gone, or has other parameters or attributes.
NOT_KEPT_OF_0808F06 = {
    "pghc.api.connections": "Connection HEAD_SECONDS",
    "pghc.api.edge": "BODY_SECONDS Edge MAX_HEADERS MAX_TARGET_BYTES",
    "pghc.api.pages": "BEGIN DOCS STYLE_ONLY",
    "pghc.api.process": "GRACE_SECONDS",
    "pghc.api.service": "Appends FEW GATHER LINGER Reads Service Wait",
    "pghc.cli.commands": "Timeout api append bench partition reset tail trust verify",
    "pghc.cli.lessons": "ASIDE Copy Hashes Plan beside find hashes plan renew",
    "pghc.cluster.kubernetes.kind": "COMPONENT LOOK",
    "pghc.cluster.kubernetes.manifests": "gateway_ports region_files secret",
    "pghc.cluster.local.deployment": "PURGE remedy",
    "pghc.cluster.local.directory": "ClusterDirectory PURGE is_alive",
    "pghc.cluster.local.fetch": "Tools",
    "pghc.cluster.local.processes": "memory",
    "pghc.faults.nemesis": "Clients",
    "pghc.faults.schedule": "BEGIN BEGINNING BEGUN",
    "pghc.workload.beginner": "SECONDS main",
    "pghc.workload.runs": "Crew",
}


@pytest.mark.exhaustive("it imports every module of the release; each run compares with the list of its names")
def test_the_released_code_has_no_name_or_attribute_that_was_dropped_unnoticed(
    commit: str, released: Path, tmp_path: Path
) -> None:
    old = ask(released, "names")
    (tmp_path / "names.json").write_text(json.dumps(old))
    new = ask(ROOT, "finds", str(tmp_path / "names.json"))
    not_kept = NOT_KEPT_OF_0808F06 if commit == "0808f06" else {}
    excused = {f"{module}:{name}" for module, names in not_kept.items() for name in names.split()}
    compare = Comparison(old, new)
    faults = {name: [*compare.lacks(name, was, new["names"][name])] for name, was in old["names"].items()}
    assert {name: found for name, found in faults.items() if found and name not in excused} == {}


# The command line


@older_releases_are_exhaustive
def test_every_released_option_is_accepted(today: dict[str, Any]) -> None:
    assert today["refused"] == {}


@older_releases_are_exhaustive
def test_commands_without_a_cluster_end_as_before(known: dict[str, Any], today: dict[str, Any]) -> None:
    assert today["exit_codes"] == known["exit_codes"]


# HTTP and the environment


@older_releases_are_exhaustive
def test_every_released_request_is_answered_with_the_same_fields(
    known: dict[str, Any], running_cluster: Embedded
) -> None:
    view = running_cluster.view("us-east")
    base = f"http://{view.addresses[view.topology.region('us-east').api]}"

    def get(path: str) -> bytes:
        with urllib.request.urlopen(f"{base}{path}", timeout=20) as answer:  # noqa: S310 (a node of our own)
            content: bytes = answer.read()
            return content

    now = operations(json.loads(get("/openapi.json")))
    for name, old in known["routes"].items():
        assert name in now
        for part, values in old.items():
            assert {*values} <= {*now[name][part]}, f"{name}: {part}"
    for page in ("/", "/docs"):
        assert b"<html" in get(page).lower()


API = {
    "PGHC_API_APPEND_SECONDS": "3",
    "PGHC_API_LIVE_PAGE": "http://127.0.0.1:8090/",
    "PGHC_API_LOG_LEVEL": "error",
    "PGHC_API_ORIGINS": "https://example.org",
    "PGHC_API_TOKEN_FILE": "token",
    "PGHC_API_WRITER": "broadcast",
}


@older_releases_are_exhaustive
def test_every_released_environment_variable_is_read(known: dict[str, Any], today: dict[str, Any]) -> None:
    assert {*known["variables"]} <= {*today["variables"], *API}


@pytest.mark.parametrize("name", API)
def test_a_released_variable_of_the_api_changes_its_settings(name: str, tmp_path: Path) -> None:
    (tmp_path / "token").write_text("a-token-for-this-test\n")
    value = str(tmp_path / "token") if API[name] == "token" else API[name]
    assert Settings.from_environment({name: value}) != Settings.from_environment({})


def test_a_star_import_still_gives_the_names_that_have_moved() -> None:
    names: dict[str, Any] = {}
    with pytest.warns(DeprecationWarning, match="is now"):
        exec("from pghc.writers import *\nfrom pghc.topology import *", names)  # noqa: S102
    assert {"sent", "open_writer", "load", "Topology"} <= {*names}
