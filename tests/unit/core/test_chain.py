"""The hash chain, against its definition and against `md5sum`."""

import shutil
import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pghc.core.chain import NODE_ID, extend

LETTERS = "abcdefghijklmnopqrstuvwxyz"
NODE_IDS = st.builds(str.__add__, st.sampled_from(LETTERS), st.text(LETTERS + "0123456789-", max_size=30))


@pytest.mark.skipif(not shutil.which("md5sum"), reason="there is no md5sum")
def test_a_chain_is_what_md5sum_makes_of_it() -> None:
    previous = ""
    for row in extend(None, ["us-east-primary", "eu-west-primary", "a", "ap-south-primary", "z" + "9-" * 15] * 3):
        text = f"{row.zk_id}{row.node_id}{previous}"
        answer = subprocess.run(["md5sum"], input=text, capture_output=True, text=True, check=True, timeout=60)
        assert row.hash == answer.stdout.split()[0]
        previous = row.hash


def test_entries_are_numbered_from_1_without_a_gap() -> None:
    assert [row.zk_id for row in extend(None, ["a", "b", "a"])] == [1, 2, 3]


@pytest.mark.parametrize("name", ["a", "us-east-primary", "a-", "z" * 31])
def test_these_are_node_ids(name: str) -> None:
    assert NODE_ID.fullmatch(name)


@pytest.mark.parametrize("name", ["", "7a", "-a", "A", "a_b", "a b", "a\n", "é", "z" * 32])
def test_these_are_no_node_ids(name: str) -> None:
    assert not NODE_ID.fullmatch(name)


@given(st.lists(NODE_IDS, max_size=8), st.lists(NODE_IDS, max_size=8))
def test_a_chain_may_be_extended_in_pieces(some: list[str], more: list[str]) -> None:
    begun = list(extend(None, some))
    assert begun + list(extend(begun[-1] if begun else None, more)) == list(extend(None, some + more))
