"""Pickles a notebook's functions and classes with their code, because another process cannot import them."""

import marshal
import pickle
from annotationlib import Format, ForwardRef, call_evaluate_function, get_annotations
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from functools import lru_cache, partial
from io import BytesIO
from types import CodeType, FunctionType, LazyImportType, ModuleType
from typing import Any, ParamSpec, TypeAliasType, TypeVar, TypeVarTuple

import cloudpickle

from pghc.host.lazy_imports import resolve_imports

#: What `pickled` raises for a value that cannot go to another process.
UNPICKLABLE = (pickle.PicklingError, TypeError, AttributeError, ValueError, RuntimeError)
_CACHED = type(lru_cache(len))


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
        if isinstance(value, TypeAliasType) and value.__module__ in _copied_modules():
            alias = partial(TypeAliasType, type_params=value.__type_params__)
            return alias, (value.__name__, _as_text(value.evaluate_value))
        if isinstance(value, ParamSpec | TypeVarTuple) or (isinstance(value, TypeVar) and value.__infer_variance__):
            return _type_parameter(value), ()
        if isinstance(value, LazyImportType):  # `resolve_imports` has tried it
            try:
                value.resolve()
            except Exception as error:
                raise pickle.PicklingError(f"a lazy import fails: {error}") from error
        if isinstance(value, _CACHED) and value.__module__ in _copied_modules():
            return _cached, (value.__wrapped__, value.cache_parameters())
        if isinstance(value, sentinel) and value.__module__ == "__main__":  # that of a file could exist twice there
            return partial(sentinel, repr=repr(value)), (value.__name__,)
        if _is_only_a_name(value):
            raise pickle.PicklingError(f"{value!r} exists only in this process")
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


def _cached(function: Callable[..., Any], options: dict[str, Any]) -> object:
    return lru_cache(**options)(function)


def _is_only_a_name(value: object) -> bool:
    """Whether pickle would send only the value's name in a module that the other process does not have."""
    if isinstance(value, type | FunctionType | ModuleType) or type(value) in cloudpickle.Pickler.dispatch_table:
        return False
    is_own = getattr(value, "__module__", None) in _copied_modules()
    return is_own and isinstance(value.__reduce_ex__(pickle.HIGHEST_PROTOCOL), str)


def _copied_modules() -> set[str]:
    return {"__main__", *cloudpickle.list_registry_pickle_by_value()}


def _type_parameter(parameter: TypeVar | ParamSpec | TypeVarTuple) -> partial[Any]:
    """A call that copies the ``T``, ``**P`` or ``*Ts`` in the brackets of a function, class or alias."""
    copy: partial[Any] = partial(type(parameter), parameter.__name__)
    if parameter.has_default():
        copy = partial(copy, default=_as_text(parameter.evaluate_default))
    if isinstance(parameter, TypeVar) and parameter.evaluate_bound:
        copy = partial(copy, bound=_as_text(parameter.evaluate_bound))
    if isinstance(parameter, TypeVar) and parameter.evaluate_constraints:
        constraints: Any = call_evaluate_function(parameter.evaluate_constraints, Format.FORWARDREF)
        copy = partial(copy, *constraints)
    return copy


def _as_text(evaluate: Any) -> str:
    """A type that Python evaluates only on demand. It may name itself, or what only a type checker imports."""
    return str(call_evaluate_function(evaluate, Format.STRING))
