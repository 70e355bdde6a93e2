"""What a version of PGHC offers to programs, scripts and HTTP clients, as JSON.

``python interfaces.py TREE offers PREFIX...`` lists everything that the checkout in ``TREE`` offers, with the modules
whose names have these prefixes. ``python interfaces.py TREE keeps FILE`` says what ``TREE`` makes of the names and
commands that are listed in ``FILE``. ``python interfaces.py TREE names`` lists the names of all modules, with the
attributes that objects get from their methods, and ``TREE finds FILE`` says what ``TREE`` makes of those.
Set ``PYTHONPATH`` to the same tree.
"""

from __future__ import annotations

import ast
import inspect
import io
import json
import os
import pkgutil
import re
import sys
import tempfile
import typing
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout
from functools import cache
from hashlib import md5
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any

import typer
from IPython.core.inputtransformer2 import TransformerManager

# Python


class Types:
    """Descriptions of classes, functions and modules, with those of all classes that calling them gives."""

    def __init__(self, attributes: bool) -> None:
        self.attributes = attributes
        self.found: dict[str, Any] = {}

    def describe(self, thing: Any) -> Any:
        """A class is described once, in ``found``; its name stands for it."""
        if inspect.isclass(thing):
            name = f"{thing.__module__}:{thing.__qualname__}"
            if name not in self.found:
                self.found[name] = {}
                self.found[name] |= self._class(thing)
            return {"class": name}
        if callable(thing) and hasattr(thing, "__module__"):
            return self._function(thing)
        return {}

    def _function(self, function: Any, skip: int = 0) -> Any:
        try:
            parameters = [*inspect.signature(function).parameters.values()][skip:]
        except (TypeError, ValueError):
            return {}
        return {
            "parameters": [[each.name, int(each.kind), each.default is not each.empty] for each in parameters],
            "gives": self._gives(function),
        }

    def _class(self, kind: type) -> dict[str, Any]:
        members: dict[str, Any] = {}
        for part in reversed(kind.__mro__):
            if not part.__module__.startswith("pghc"):
                continue
            names = [*inspect.get_annotations(part), *(assigned(part) if self.attributes else [])]
            members |= {name: {} for name in names if public(name)}
            for name, value in vars(part).items():
                if not public(name) or (inspect.isfunction(value) and not value.__module__.startswith("pghc")):
                    continue
                if isinstance(value, staticmethod | classmethod):
                    members[name] = self._function(getattr(kind, name))
                elif inspect.isfunction(method := getattr(part, name, None)):
                    members[name] = self._function(method, skip=1)
                else:
                    getter = getattr(value, "fget", None) or getattr(value, "func", None)
                    members[name] = {"gives": self._gives(getter)} if getter else {}
        return {"call": self._function(kind), "members": members}

    def _gives(self, function: Any) -> list[str]:
        try:
            hint = typing.get_type_hints(function, localns=deferred(function.__module__)).get("return")
        except (NameError, TypeError, AttributeError):
            return []
        return sorted({self.describe(each)["class"] for each in classes(hint)})


@cache
def deferred(module: str) -> dict[str, Any]:
    """The names that a module imports for type checkers alone."""
    blocks = [node for node in syntax(module).body if isinstance(node, ast.If)]
    imports = [each for block in blocks for each in block.body if isinstance(each, ast.ImportFrom) and each.module]
    return {
        name.asname or name.name: getattr(import_module(each.module or ""), name.name)
        for each in imports
        for name in each.names
    }


def classes(hint: Any) -> Iterator[type]:
    """Our classes in an annotation."""
    if inspect.isclass(hint) and hint.__module__.startswith("pghc"):
        yield hint
    for part in typing.get_args(hint):
        yield from classes(part)


def public(name: str) -> bool:
    return not name.startswith("_")


def is_public_module(name: str) -> bool:
    return all(public(part) for part in name.split("."))


@cache
def syntax(module: str) -> ast.Module:
    return ast.parse(inspect.getsource(sys.modules[module]))


@cache
def assigned(kind: type) -> list[str]:
    """The attributes that the class's methods give to its objects."""
    try:
        definitions = [node for node in ast.walk(syntax(kind.__module__)) if isinstance(node, ast.ClassDef)]
    except (OSError, TypeError):
        return []
    return [
        node.attr
        for definition in definitions
        if definition.name == kind.__name__
        for node in ast.walk(definition)
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self"
    ]


def defined(module: ModuleType) -> list[str]:
    """The public names that a module defines, or exports from a private module. Not the others that it imports."""
    names: list[str] = []
    exported = vars(module).get("__all__", [])
    for node in ast.parse(inspect.getsource(module)).body:
        if isinstance(node, ast.ImportFrom) and node.module != "__future__" and not is_public_module(node.module or ""):
            names += [alias.name for alias in node.names if alias.name in exported]
        elif isinstance(node, ast.FunctionDef | ast.ClassDef):
            names.append(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            names += [name.id for target in targets for name in ast.walk(target) if isinstance(name, ast.Name)]
    return sorted(filter(public, {*names}))


def offered(prefixes: tuple[str, ...]) -> list[str]:
    """The names that programs may import: "module:name", or "module:name.attribute" of an exported module."""
    package = import_module("pghc")
    names = []
    for name in dir(package):
        exported = getattr(package, name)
        below = [f"{name}.{each}" for each in defined(exported)] if isinstance(exported, ModuleType) else [name]
        names += [f"pghc:{each}" for each in below]
    for module in pkgutil.walk_packages(package.__path__, "pghc."):
        if module.name.startswith(prefixes) and is_public_module(module.name):
            names += [f"{module.name}:{name}" for name in defined(import_module(module.name))]
    return names


def python(names: list[str], *, attributes: bool) -> dict[str, Any]:
    """What each name is; an error is a text."""
    types, found = Types(attributes), dict[str, Any]()
    for name in names:
        module, _, path = name.partition(":")
        try:
            thing = import_module(module)
            for part in path.split("."):
                thing = getattr(thing, part)
            found[name] = types.describe(thing)
        except (ImportError, AttributeError) as error:
            found[name] = f"{type(error).__name__}: {error}"
    return {"names": found, "types": types.found}


def used(tree: Path) -> list[str]:
    """What lessons, solutions and pages import, and the functions whose source the lessons show."""
    codes = [path.read_text() for path in sorted(tree.glob("notebooks/solutions/*.py"))]
    for path in sorted(tree.glob("notebooks/**/*.ipynb")):
        cells = json.loads(path.read_text())["cells"]
        codes += ["".join(cell["source"]) for cell in cells if cell["cell_type"] == "code"]
    for path in (tree / "README.md", *sorted(tree.glob("*/*.md")), *sorted(tree.glob("docs/[!_]*/*.md"))):
        codes += re.findall(r"^```python\n(.*?)^```", path.read_text(), re.MULTILINE | re.DOTALL)
    modules, shown = dict[str, str](), set[str]()
    for code in codes:
        for node in ast.walk(ast.parse(TransformerManager().transform_cell(code))):
            if isinstance(node, ast.ImportFrom) and (node.module or "").partition(".")[0] == "pghc":
                modules |= {name.name: node.module or "" for name in node.names}
            elif isinstance(node, ast.Call) and ast.unparse(node.func) == "show_source":
                shown |= {ast.unparse(argument) for argument in node.args}
    return sorted(f"{modules[name.partition('.')[0]]}:{name}" for name in {*modules, *shown})


# The command line


def options() -> dict[str, list[str]]:
    """Of each command its options, as one could write them: with a value where one is needed."""
    from pghc.cli import commands

    found: dict[str, list[str]] = {}

    def walk(command: Any, path: tuple[str, ...]) -> None:
        if hasattr(command, "commands"):
            for name, child in command.commands.items():
                walk(child, (*path, name))
            return
        found[" ".join(path)] = [
            name if each.is_flag else f"{name} 1"
            for each in command.params
            if each.param_type_name == "option"
            for name in (*each.opts, *each.secondary_opts)
        ]

    walk(typer.main.get_command(commands.app), ())
    return found | {"bench": sorted(bench_options())}


def bench_options() -> set[str]:
    """The bench has a command line of its own."""
    return {*re.findall(r"(?<![\w-])--[a-z-]+", call(["bench", "--help"])[1])}


def refused(released: dict[str, list[str]]) -> dict[str, str]:
    """The options that are not accepted any more, and what is said of them. An unknown option precedes the help."""
    found = {f"bench {option}": "" for option in {*released["bench"]} - bench_options()}
    for command, wanted in released.items():
        if command != "bench" and call([*command.split(), *" ".join(wanted).split(), "--help"])[0]:
            answers = {option: call([*command.split(), *option.split(), "--help"]) for option in wanted}
            found |= {f"{command} {option}": said for option, (code, said) in answers.items() if code}
    return found


def histories(directory: Path) -> None:
    """Files to judge: one valid, one invalid, one that is no history."""
    for name, text in (("valid", "1us-east-primary"), ("invalid", "something else")):
        row = {"zk_id": 1, "node_id": "us-east-primary", "hash": md5(text.encode()).hexdigest()}  # noqa: S324
        event = {"process": "ana", "region": "us-east", "node": "us-east-primary", "op": "append", "request_id": "1"}
        lines: list[dict[str, Any]] = [{"time": 1, "type": "invoke", **event}, {"time": 2, "type": "ok", **event}]
        lines[1]["value"] = row
        lines.append({**event, "time": 3, "type": "final", "op": "read", "value": [row]})
        (directory / f"{name}.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    (directory / "nonsense.jsonl").write_text("nonsense\n")


#: Commands that need no cluster, or say that none runs.
CALLS = (
    *("", "--help", "no-such-command", "status", "status --json", "down", "down --purge", "verify", "tail", "append"),
    *("append --region nowhere", "append --request-id nonsense", "append --timeout 0", "run --writer nonsense"),
    *("run", "run --clients 0", "promote us-east", "rebuild us-east-primary", "up --topology missing.toml"),
    *("check valid.jsonl", "check invalid.jsonl", "check nonsense.jsonl", "check missing.jsonl", "check"),
    *("check valid.jsonl --json", "check valid.jsonl --edn new.edn", "check valid.jsonl --shiviz new.log"),
    *("fault cut us-east eu-west", "fault partition us-east eu-west", "fault slow us-east eu-west 100"),
    *("fault reset us-east eu-west", "fault kill us-east-primary", "fault pause us-east-primary", "fault lose us-east"),
    *("watch --replay missing.jsonl", "fault cut us-east"),
)


def call(arguments: list[str]) -> tuple[int, str]:
    """The exit code of ``pghc ARGUMENTS``, in this process, and what it wrote."""
    from pghc.cli import main

    sys.argv = ["pghc", *arguments]
    with redirect_stdout(io.StringIO()) as out, redirect_stderr(out):
        try:
            main()
        except SystemExit as end:
            return int(end.code or 0), out.getvalue()


def exit_codes() -> dict[str, list[Any]]:
    """Of each of `CALLS` the exit code, and whether it was refused as wrong usage."""
    before = Path.cwd()
    with tempfile.TemporaryDirectory() as name:
        os.chdir(name)
        os.environ["PGHC_DIR"] = str(Path(name) / "cluster")
        histories(Path(name))
        try:
            answers = {text: call(text.split()) for text in CALLS}
        finally:
            os.chdir(before)
    return {text: [code, bool(code) and "Usage:" in said] for text, (code, said) in answers.items()}


# HTTP and the environment


def routes() -> dict[str, Any]:
    """Of each operation its parameters, its answers and the fields of a good one."""
    from pghc.api.app import create
    from pghc.api.settings import Settings
    from pghc.topology import Address, Credentials, View, load

    topology = load()
    view = View("us-east", topology, {node.name: Address("127.0.0.1", 1) for node in topology.nodes}, Credentials())
    return operations(create(view, Settings()).openapi())


def operations(schema: dict[str, Any]) -> dict[str, Any]:
    """Those of an OpenAPI document."""
    found = {}
    for path, methods in schema["paths"].items():
        for method, operation in methods.items():
            good = operation["responses"]["200"].get("content", {}).get("application/json", {}).get("schema", {})
            name = (good.get("items") or good).get("$ref", "").rpartition("/")[2]
            found[f"{method.upper()} {path}"] = {
                "parameters": sorted(f"{each['in']} {each['name']}" for each in operation.get("parameters", [])),
                "answers": sorted(operation["responses"]),
                "fields": sorted(schema["components"]["schemas"].get(name, {}).get("properties", [])),
            }
    return found


def variables(tree: Path) -> list[str]:
    """The environment variables of our own that the code reads."""
    files = [path for top in ("pghc", "cluster", "scripts") for path in (tree / top).rglob("*") if path.is_file()]
    texts = [path.read_text() for path in files if path.suffix in (".py", ".sh")]
    return sorted({name for text in texts for name in re.findall(r"\bPGHC_[A-Z_]+[A-Z]\b", text)} - {"PGHC_API"})


def offers(tree: Path, prefixes: tuple[str, ...]) -> dict[str, Any]:
    """Everything that the version in ``tree`` offers."""
    names = sorted({*offered(prefixes), *used(tree)})
    return {
        **python(names, attributes=False),
        "options": options(),
        "exit_codes": exit_codes(),
        "routes": routes(),
        "variables": variables(tree),
    }


def keeps(tree: Path, released: dict[str, Any]) -> dict[str, Any]:
    """What the version in ``tree`` makes of what another one offered."""
    return {
        **python([*released["names"]], attributes=True),
        "refused": refused(released["options"]),
        "exit_codes": exit_codes(),
        "variables": variables(tree),
    }


def text(found: dict[str, Any]) -> str:
    """JSON with a line for each name, so that differences can be read."""
    parts = []
    for key, value in found.items():
        if isinstance(value, dict):
            lines = [f"{json.dumps(name)}: {json.dumps(each, sort_keys=True)}" for name, each in sorted(value.items())]
            parts.append(f"{json.dumps(key)}: {{\n" + ",\n".join(lines) + "\n}")
        else:
            parts.append(f"{json.dumps(key)}: {json.dumps(value)}")
    return "{\n" + ",\n".join(parts) + "\n}\n"


if __name__ == "__main__":
    typer.main.get_command = cache(typer.main.get_command)  # typer would build all commands again for each call
    where = Path(sys.argv[1])
    if sys.argv[2] == "keeps":
        answer = keeps(where, json.loads(Path(sys.argv[3]).read_text()))
    elif sys.argv[2] == "names":
        answer = python(offered(("pghc.",)), attributes=True)
    elif sys.argv[2] == "finds":
        answer = python([*json.loads(Path(sys.argv[3]).read_text())["names"]], attributes=True)
    else:
        answer = offers(where, tuple(sys.argv[3:]))
    sys.stdout.write(text(answer))
