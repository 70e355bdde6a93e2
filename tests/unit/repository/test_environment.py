"""The files that say what to install agree with each other."""

import json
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


def test_conda_gives_a_student_the_lab_without_the_developers_tools() -> None:
    environment = yaml.safe_load((ROOT / "environment.yml").read_text())
    [pip] = [entry["pip"] for entry in environment["dependencies"] if isinstance(entry, dict)]
    for_lessons = {"pytest", "pytest-timeout", "pytest-xdist", "testbook"}
    test_tools = [each for each in PROJECT["optional-dependencies"]["dev"] if name(each) in for_lessons]
    assert pip == ["--editable .[lab]", *test_tools]
    assert "pghc[api]" in " ".join(PROJECT["optional-dependencies"]["lab"])


def test_conda_takes_the_pythons_that_the_package_takes() -> None:
    environment = yaml.safe_load((ROOT / "environment.yml").read_text())
    assert f"python{PROJECT['requires-python']}" in environment["dependencies"]


def test_conda_installs_only_what_conda_forge_builds_for_linux_and_macos_on_both_processors() -> None:
    environment = yaml.safe_load((ROOT / "environment.yml").read_text())
    asked = {name(entry) for entry in environment["dependencies"] if isinstance(entry, str)}
    assert asked <= {"python", "pip", "make", "postgresql", "openjdk"}, "look at the new package's platforms first"


def test_the_dev_container_has_an_engine_and_only_the_packages_of_the_lessons() -> None:
    text = (ROOT / ".devcontainer/devcontainer.json").read_text()
    container = json.loads(re.sub(r"^ *//.*", "", text, flags=re.MULTILINE))
    [(feature, options)] = [each for each in container["features"].items() if "docker-in-docker" in each[0]]
    assert int(feature.rpartition(":")[2]) >= 4, "older ones start no engine on hosts that have only nftables"
    assert options["moby"] is False, "Debian 13 has no packages of Moby"
    assert container["postCreateCommand"] == "scripts/install/venv.sh lab"
    assert "fs.inotify.max_user_instances=512" in container["postStartCommand"]


@pytest.mark.parametrize("group", ["run", "all"])
def test_every_declared_dependency_is_locked(group: str) -> None:
    declared = list(PROJECT["dependencies"])
    if group == "all":
        declared += [each for extra in PROJECT["optional-dependencies"].values() for each in extra]
        declared = [each for each in declared if name(each) != "pghc"]  # an extra that includes another
    assert {name(each) for each in declared} <= set(locked(group))


def test_the_small_lock_is_a_part_of_the_large_one() -> None:
    run, everything = locked("run"), locked("all")
    assert run
    assert {package: versions for package, versions in everything.items() if package in run} == run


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


@pytest.mark.parametrize("group", ["run", "all", "course", "site", "image", "hub"])
def test_a_lock_records_no_address_and_no_unhashed_package(group: str) -> None:
    text = (ROOT / f"requirements/{group}.txt").read_text()
    assert "://" not in text
    assert not re.search(r"^\s*-", text.replace("    --hash=sha256:", ""), re.MULTILINE)
    blocks = re.split(r"^(?=[a-z])", text, flags=re.MULTILINE)[1:]
    assert blocks
    assert [block for block in blocks if "--hash=sha256:" not in block] == []
