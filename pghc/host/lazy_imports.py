"""``lazy import`` leaves a placeholder until the first use. Code that reads a user's globals needs the value."""

import sys
from contextlib import suppress
from importlib import import_module
from types import CodeType, FunctionType, LazyImportType


def resolve_imports(function: FunctionType) -> None:
    """Do the lazy imports that the function names, as a call would. One that fails stays a placeholder."""
    names, variables = _names(function.__code__), function.__globals__
    for name in names:
        if type(variables.get(name)) is LazyImportType:
            with suppress(Exception):  # a module may raise anything, and the function may never use it
                variables[name] = variables[name].resolve()
    for module in list(sys.lazy_modules):  # `lazy import xml.dom` puts off xml.dom even when xml is there
        if "." in module and names.issuperset(module.split(".")):
            with suppress(Exception):
                import_module(module)


def _names(code: CodeType) -> set[str]:
    """The global names and the attributes in this code and in its inner functions."""
    return set(code.co_names).union(*(_names(inner) for inner in code.co_consts if isinstance(inner, CodeType)))
