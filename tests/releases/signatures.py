"""Record the signatures of a release's functions, methods and constructors, and compare them with today's.

A signature is stored as Python source without annotations or default values, such as ``async (tx, /, *, limit=...)``.
"""

from __future__ import annotations

import inspect
from enum import Enum
from functools import cache
from importlib import import_module
from inspect import Parameter, Signature
from pkgutil import resolve_name

from pydantic import BaseModel

_PACKAGES = ("handlers", "messages", "notifier", "store", "workers")
_POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def signature_lines(import_lines):
    """Yield the path and signature of each callable that the lines of ``imports.txt`` name."""
    for module, *names in map(str.split, import_lines):
        if import_module(module).__name__ != module:
            continue  # The module has moved, and its names are recorded under the new path.
        for name in names:
            path = f"{module}:{name}"
            if signature := describe(resolve_name(path)):
                yield f"{path} {signature}"


def describe(value, *, with_old_keywords=False):
    """Return the signature of one of our callables as text, or None for any other value.

    With ``with_old_keywords``, a parameter that ``messages/_moved.py`` lists as renamed appears under its old name.
    """
    if not callable(value) or not getattr(value, "__module__", "").startswith(_PACKAGES):
        return None
    try:
        signature = inspect.signature(value)
    except ValueError:  # A class that inherits its constructor from a built-in class has no signature.
        return None
    if inspect.isclass(value) and issubclass(value, Enum):
        return None  # The signature depends on the version of Python.
    old_names = {new: old for old, new in getattr(value, "old_keywords", {}).items()} if with_old_keywords else {}
    parameters = [_without_details(parameter, old_names) for parameter in signature.parameters.values()]
    if inspect.isclass(value) and issubclass(value, BaseModel):
        # Pydantic and its settings classes add private keywords, which depend on their versions.
        parameters = [parameter for parameter in parameters if not parameter.name.startswith("_")]
    text = str(Signature(parameters)).replace("=Ellipsis", "=...")
    return f"async {text}" if inspect.iscoroutinefunction(value) else text


def _without_details(parameter, old_names):
    default = Parameter.empty if parameter.default is Parameter.empty else ...
    name = old_names.get(parameter.name, parameter.name)
    return parameter.replace(name=name, annotation=Parameter.empty, default=default)


def find_break(released, current):
    """Return why a call that fits the released signature may fail with the current one, or None if all still work."""
    if released == current:
        return None
    if current is None:
        return "it is not callable"
    if released.startswith("async ") != current.startswith("async "):
        return "only one of the two is async"
    old_parameters = _parse(released)
    new_parameters = _parse(current)
    old_positions = [parameter.name for parameter in old_parameters.values() if parameter.kind in _POSITIONAL]
    new_positions = [parameter.name for parameter in new_parameters.values() if parameter.kind in _POSITIONAL]
    new_kinds = {parameter.kind for parameter in new_parameters.values()}

    always_passed = set()
    for old in old_parameters.values():
        if old.name.startswith("_") and old.default is not Parameter.empty:
            continue  # A dataclass's private field is no promise.
        if old.kind in _VARIADIC:
            if old.kind not in new_kinds:
                return f"{old} is gone"
            continue
        new_name = old.name
        if old.kind in _POSITIONAL:
            position = old_positions.index(old.name)
            if position >= len(new_positions):
                return f"{old.name} cannot be passed by position"
            new_name = new_positions[position]
        if old.kind is not Parameter.POSITIONAL_ONLY:
            new = new_parameters.get(old.name)
            if new is None or new.kind is Parameter.POSITIONAL_ONLY:
                return f"{old.name} cannot be passed by keyword"
            if new_name != old.name:
                return f"{old.name} has another position"
        if old.default is Parameter.empty:
            always_passed.add(new_name)

    for new in new_parameters.values():
        if new.default is Parameter.empty and new.kind not in _VARIADIC and new.name not in always_passed:
            return f"{new.name} is now required"
    return None


@cache
def _parse(signature):
    """Return the parameters of a stored signature, by name."""
    source = f"def function{signature.removeprefix('async ')}: pass"
    namespace = {}
    exec(source, namespace)
    return inspect.signature(namespace["function"]).parameters
