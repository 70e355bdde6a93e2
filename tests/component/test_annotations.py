"""`help`, `?` in a notebook and `inspect.signature` evaluate annotations, which mypy reads only with its stubs."""

import inspect
import pkgutil
from annotationlib import get_annotations
from importlib import import_module

import pghc

#: These need the packages of `make course`.
OF_A_COURSE = ("pghc.course.marking.", "pghc.notebooks.")


def annotated(owner, module):
    """The classes, functions and properties that a module or a class defines."""
    for member in list(vars(owner).values()):
        if isinstance(member, property):
            member = member.fget
        if isinstance(member, classmethod | staticmethod):
            member = member.__func__
        if (inspect.isclass(member) or inspect.isfunction(member)) and member.__module__ == module:
            yield member
            if inspect.isclass(member):
                yield from annotated(member, module)


def test_every_annotation_can_be_evaluated():
    names = [each.name for each in pkgutil.walk_packages(pghc.__path__, "pghc.")]
    modules = [import_module(name) for name in names if not name.startswith(OF_A_COURSE) and "__main__" not in name]
    members = [member for module in modules for member in annotated(module, module.__name__)]
    assert pghc.Lab.sql.__qualname__ in {member.__qualname__ for member in members}
    failures = []
    for member in members:
        try:
            get_annotations(member)
        except (AttributeError, NameError, TypeError) as error:
            failures.append(f"{member.__module__}.{member.__qualname__}: {error}")
    assert not failures, "\n".join(failures)
