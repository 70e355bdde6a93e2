"""`make demo` does not install the package."""

from importlib import metadata

from pghc.cli import _version


def test_without_an_installation_the_version_is_that_of_the_checkout(monkeypatch):
    monkeypatch.setattr(_version, "version", lambda _: metadata.version("not-installed"))
    assert _version.own_version() == metadata.version("pghc")
