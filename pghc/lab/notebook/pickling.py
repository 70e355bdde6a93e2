"""Pickles a notebook's functions and classes with their code, because another process cannot import them."""

import marshal
import pickle
from annotationlib import Format, ForwardRef, get_annotations
from collections.abc import Iterable
from contextlib import ExitStack
from io import BytesIO
from types import CodeType, FunctionType, ModuleType

import cloudpickle

from pghc.host.lazy_imports import resolve_imports

#: What `pickled` raises for a value that cannot go to another process.
UNPICKLABLE = (pickle.PicklingError, TypeError, AttributeError, ValueError, RuntimeError)


def pickled(value: object, modules: Iterable[ModuleType] = ()) -> bytes:
    """The functions and classes of ``modules`` take their code along too, because their files may change."""
    file = BytesIO()
    with ExitStack() as stack:
        for module in modules:
            cloudpickle.register_pickle_by_value(module)
            stack.callback(cloudpickle.unregister_pickle_by_value, module)
        _Pickler(file).dump(value)
    return file.getvalue()


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]  # cloudpickle has no types
    def reducer_override(self, value: object) -> object:
        if isinstance(value, CodeType):  # cloudpickle would drop the name of its file, which an error needs
            return marshal.loads, (marshal.dumps(value),)
        if isinstance(value, ForwardRef):  # as in a dataclass that names itself. It holds all variables of the notebook
            return ForwardRef, (value.__forward_arg__,)
        if not isinstance(value, FunctionType):
            return super().reducer_override(value)
        resolve_imports(value)
        try:
            return super().reducer_override(value)
        except Exception:  # cloudpickle evaluates annotations, which may name what only a type checker imports
            annotate = value.__annotate__
            value.__annotations__ = get_annotations(value, format=Format.STRING)
            try:
                return super().reducer_override(value)
            finally:
                value.__annotate__ = annotate
