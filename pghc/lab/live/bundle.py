"""The page's JavaScript as one script, and its style sheet. A widget and a recording cannot load further files.

The modules share one scope in the script. So they use only named imports, without ``as``, and their top-level names
differ.
"""

import re
from importlib.resources import files

_STATIC = files("pghc.lab.live").joinpath("static")
_IMPORT = re.compile(r'^import (?:\{[^}]*\}|(\w+)) from "\./([\w.]+)"[^;]*;\n', re.MULTILINE)
_EXPORT = re.compile(r"^export (?!default)", re.MULTILINE)


def script() -> str:
    """The page's JavaScript as one text: ``live.js``, preceded by everything that it imports."""
    parts: dict[str, str] = {}

    def add(name: str) -> None:
        """Add a module to ``parts`` after its dependencies, without its import and export syntax."""
        text = _STATIC.joinpath(name).read_text(encoding="utf-8")
        for constant, imported in _IMPORT.findall(text):
            if imported.endswith(".json"):
                parts[imported] = f"const {constant} = {_STATIC.joinpath(imported).read_text(encoding='utf-8')};"
            elif imported not in parts:
                add(imported)
        parts[name] = _EXPORT.sub("", _IMPORT.sub("", text))

    add("live.js")
    return "\n".join(f"// {name}\n{text}" for name, text in parts.items())


def style() -> str:
    return _STATIC.joinpath("live.css").read_text(encoding="utf-8")
