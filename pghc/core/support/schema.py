"""The text of ``schema.sql``, and its parts."""

import re
from importlib.resources import files
from typing import NamedTuple


class ChainTrigger(NamedTuple):
    """A trigger of ``schema.sql``: the body of its function, and the statements that restore both."""

    body: str
    replace_function: str
    replace_trigger: str


def schema_text() -> str:
    core = __package__.rpartition(".")[0]
    return files(core).joinpath("schema.sql").read_text(encoding="utf-8")


def without_comments(code: str) -> str:
    return re.sub(r"\s*--.*", "", code).strip()


def chain_trigger(name: str, function_name: str) -> ChainTrigger:
    text = schema_text()
    [(function, body)] = re.findall(rf"(?ms)^create (function public\.{function_name}.*?\$\$(.*?)\$\$)", text)
    [trigger] = re.findall(rf"(?m)^create (trigger {name}[^;]*)", text)
    return ChainTrigger(body, f"create or replace {function}", f"create or replace {trigger}")
