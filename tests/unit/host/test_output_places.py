"""An output to a descriptor, a closed folder or a missing folder loses no data, and nor does a file of our own."""

import errno
import os
import stat
import tempfile
from pathlib import Path
from unittest.mock import Mock

import pytest

from pghc.errors import BadInput
from pghc.host.output_files import replacing
from pghc.host.whole_files import write_whole


@pytest.fixture(autouse=True)
def private_folders(tmp_path_factory, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("state")))
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path_factory.mktemp("temporary")))


def write(path, kind="history"):
    with replacing(path, kind) as new:
        new.write_text("new")


def test_an_output_to_a_descriptor_reaches_the_open_file(tmp_path):
    with (tmp_path / "out").open("w+") as file:
        write(f"/dev/fd/{file.fileno()}")
        file.seek(0)
        assert file.read() == "new"


def test_an_output_to_a_descriptor_does_not_truncate_the_users_file(tmp_path):
    (tmp_path / "notes").write_text("mine")
    with (tmp_path / "notes").open("a") as file, pytest.raises(BadInput, match="nothing was written"):
        write(f"/dev/fd/{file.fileno()}")
    assert (tmp_path / "notes").read_text() == "mine"


def test_a_writable_file_in_a_closed_folder_is_written_in_place(tmp_path, monkeypatch):
    (tmp_path / "out").touch()
    access = os.access  # chmod would not close the folder to root
    monkeypatch.setattr(os, "access", lambda path, mode: path != tmp_path and access(path, mode))
    with (tmp_path / "out").open() as file:
        write(tmp_path / "out")
        assert file.read() == "new"


@pytest.mark.parametrize("name", ["gone/out", "folder"])
def test_an_output_that_cannot_take_its_place_is_kept_where_the_error_says(tmp_path, name):
    (tmp_path / "folder").mkdir()
    with pytest.raises(BadInput, match="cannot be written") as refused:
        write(tmp_path / name)
    assert Path(refused.value.remedy.removeprefix("Take the new history from ")).read_text() == "new"


def test_a_full_disk_is_named_and_leaves_the_earlier_output(tmp_path):
    write(tmp_path / "out")
    with pytest.raises(BadInput, match="out cannot be written: No space"), replacing(tmp_path / "out", "history"):
        raise OSError(errno.ENOSPC, "No space")
    assert [(path.name, path.read_text()) for path in tmp_path.iterdir()] == [("out", "new")]


def test_a_file_is_kept_if_the_receipts_cannot_be_searched(tmp_path, monkeypatch):
    (tmp_path / "out").write_text("mine")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / ("x" * 300)))
    with pytest.raises(BadInput, match="is not an unchanged history"):
        write(tmp_path / "out")
    assert (tmp_path / "out").read_text() == "mine"


def test_other_users_cannot_list_the_receipts(tmp_path):
    write(tmp_path / "out")
    assert stat.S_IMODE(Path(os.environ["XDG_STATE_HOME"], "pghc-outputs").stat().st_mode) == 0o700


def test_a_file_of_our_own_has_all_its_content_when_it_gets_its_name(tmp_path, monkeypatch):
    seen = []
    monkeypatch.setattr(Path, "replace", lambda draft, _: seen.append(draft.read_bytes()))
    write_whole(tmp_path / "record", b"new")
    assert seen == [b"new"]


def test_an_interruption_leaves_a_file_of_our_own_as_it_was_and_no_draft(tmp_path, monkeypatch):
    write_whole(tmp_path / "record", b"old")
    monkeypatch.setattr(Path, "replace", Mock(side_effect=KeyboardInterrupt))
    with pytest.raises(KeyboardInterrupt):
        write_whole(tmp_path / "record", b"new")
    assert [(path.name, path.read_text()) for path in tmp_path.iterdir()] == [("record", "old")]


def test_others_can_read_a_file_of_our_own_by_default(tmp_path):
    write_whole(tmp_path / "record", b"new")
    assert stat.S_IMODE((tmp_path / "record").stat().st_mode) == 0o644
