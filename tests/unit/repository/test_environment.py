"""The files that say what to install agree with each other."""

import re
import tomllib

import pytest
import yaml

from tests.helpers import ROOT

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]


def name(requirement: str) -> str:
    found = re.match(r"[A-Za-z0-9._-]+", requirement)
    assert found, f"{requirement!r} is no requirement"
    return re.sub(r"[-_.]+", "-", found[0]).lower()


def locked(group: str) -> dict[str, set[str]]:
    """Package to the versions locked for it: more than one where they differ by Python or by platform."""
    versions: dict[str, set[str]] = {}
    text = (ROOT / f"requirements/{group}.txt").read_text()
    for package, version in re.findall(r"^([a-z0-9._-]+)==([^ ]+) ", text, re.MULTILINE):
        versions.setdefault(name(package), set()).add(version)
    return versions


@pytest.mark.parametrize("group", ["run", "all"])
def test_every_declared_dependency_is_locked(group: str) -> None:
    declared = list(PROJECT["dependencies"])
    if group == "all":
        declared += [each for extra in PROJECT["optional-dependencies"].values() for each in extra]
        declared = [each for each in declared if name(each) != "pghc"]  # an extra that includes another
    assert {name(each) for each in declared} <= set(locked(group))


@pytest.mark.parametrize(("small", "large"), [("run", "lab"), ("lab", "test"), ("test", "all"), ("servers", "all")])
def test_a_lock_includes_the_one_that_it_stands_in_for(small: str, large: str) -> None:
    assert locked(small)
    assert locked(small).items() <= locked(large).items()


def test_nbgrader_is_locked_with_the_lab_as_it_is_locked_elsewhere_and_nobody_else_installs_it() -> None:
    course, everything = locked("course"), locked("all")
    lab = {name(each) for each in PROJECT["optional-dependencies"]["lab"]} - {"pghc"}
    assert {*map(name, PROJECT["dependencies"])} | lab | {"nbgrader"} <= set(course)
    assert all(course[package] == versions for package, versions in everything.items() if package in course)
    assert "nbgrader" not in everything


def test_the_image_has_the_locked_lab_and_the_jupyterhub_of_the_trial_hub():
    image = locked("image")
    assert {package: image.get(package) for package in locked("course")} == locked("course")
    assert image["jupyterhub"] == locked("hub")["jupyterhub"]


def test_the_charts_values_name_the_image_of_this_version():
    values = yaml.safe_load((ROOT / "cluster/hub/values.yaml").read_text())
    assert values["singleuser"]["image"]["tag"] == PROJECT["version"]


def test_what_makes_the_site_is_locked_and_nobody_else_installs_it() -> None:
    groups = tomllib.loads((ROOT / "pyproject.toml").read_text())["dependency-groups"]
    site = {name(each) for each in groups["site"]}
    assert site
    assert {*map(name, PROJECT["dependencies"])} | site <= set(locked("site"))
    assert site & set(locked("all")) == {"pandas"}  # the lab needs it too


@pytest.mark.parametrize("group", ["run", "test", "all", "course", "site", "image", "hub"])
def test_a_lock_records_no_address_and_no_unhashed_package(group: str) -> None:
    text = (ROOT / f"requirements/{group}.txt").read_text()
    assert "://" not in text
    assert not re.search(r"^\s*-", text.replace("    --hash=sha256:", ""), re.MULTILINE)
    blocks = re.split(r"^(?=[a-z])", text, flags=re.MULTILINE)[1:]
    assert blocks
    assert [block for block in blocks if "--hash=sha256:" not in block] == []
