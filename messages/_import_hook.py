"""Keep the import paths and names of earlier releases working, using the table in ``_moved.py``.

A row of that table has one of three forms. The last two can end with renamed keywords, such as ``most=limit``.

    "old.module": "new.module"
    "module:old_name": "new.module:new_name"
    "module:Class.old_method": "new_method"

The hook is in the lowest-level package so that all five packages can install it. Every process loads it, so it imports
very little.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping, Sequence
from functools import cache, wraps
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import CodeType, ModuleType
from typing import Any

from messages._moved import MOVED


class OldPaths:
    """A finder for ``sys.meta_path``. It ignores every module that the table does not mention."""

    def __init__(self, moved: Mapping[str, str]) -> None:
        self._moved_modules = {old: new for old, new in moved.items() if ":" not in old}
        self._old_names_by_module: dict[str, dict[str, str]] = {}  # The rows for old names, by module.
        self._parent_packages: set[str] = set()  # Every parent package of an old path.
        for old, new in moved.items():
            module, _, name = old.partition(":")
            if name:
                self._old_names_by_module.setdefault(module, {})[name] = new
        for module in (*self._moved_modules, *self._old_names_by_module):
            package = module
            while package := package.rpartition(".")[0]:
                self._parent_packages.add(package)

    def find_spec(self, name: str, path: Sequence[str] | None, _target: ModuleType | None = None) -> ModuleSpec | None:
        """Return the spec for an old path, or for a module that must also provide old names. Otherwise return None."""
        if not self._is_in_our_package(name):
            return None
        if new_path := self._new_path(name):
            return ModuleSpec(name, _MovedModuleLoader(new_path))  # type: ignore[arg-type]
        is_top_level = path is None
        has_old_children = name in self._parent_packages and not is_top_level
        if name in self._old_names_by_module or has_old_children:
            return self._build_spec_with_old_names(name, path)
        return None

    def _is_in_our_package(self, name: str) -> bool:
        """Tell our packages from a program's own, which may also be named ``store``. Only ours import this module."""
        package = name.partition(".")[0]
        return package in self._parent_packages and hasattr(sys.modules.get(package), "_import_hook")

    def _build_spec_with_old_names(self, name: str, path: Sequence[str] | None) -> ModuleSpec:
        names = self._old_names_by_module.get(name, {})
        spec = _find_real_spec(name, path)
        if spec is None or spec.origin is None:  # An upgrade may leave a folder with only ``__pycache__``.
            loader: Any = _RemovedModuleLoader(names)
            return ModuleSpec(name, loader, is_package=name in self._parent_packages)
        if names:
            spec.loader = _OldNamesLoader(spec.loader, names)  # type: ignore[assignment]
        return spec

    def _new_path(self, name: str) -> str | None:
        """Return the path of a moved module. The modules of a moved package follow it, or they would be loaded twice."""
        if name in self._moved_modules:
            return self._moved_modules[name]
        package, _, last = name.rpartition(".")
        if package and name not in self._old_names_by_module and (new := self._new_path(package)):
            return f"{new}.{last}"
        return None


def _find_real_spec(name: str, path: Sequence[str] | None) -> ModuleSpec | None:
    """Ask Python's other finders. A packaged program keeps its modules in an archive, and may bring a finder of its own."""
    for finder in sys.meta_path:
        if not isinstance(finder, OldPaths) and (spec := finder.find_spec(name, path)):
            return spec
    return None


class _MovedModuleLoader:
    """Load a moved module."""

    def __init__(self, new_path: str) -> None:
        self._new_path = new_path

    def create_module(self, _spec: ModuleSpec) -> None:
        """Import the real module, but return None: Python would overwrite the ``__spec__`` of a module returned here."""
        import_module(self._new_path)

    def exec_module(self, stand_in: ModuleType) -> None:
        """Replace the stand-in. An import returns what it finds in ``sys.modules`` afterward."""
        sys.modules[stand_in.__name__] = sys.modules[self._new_path]

    def get_code(self, _name: str) -> CodeType | None:
        """Return the code for ``python -m``."""
        from importlib.util import find_spec  # noqa: PLC0415 - slow, and needed only here

        spec = find_spec(self._new_path)
        loader: Any = spec and spec.loader
        return loader.get_code(self._new_path) if loader else None


class _RemovedModuleLoader:
    """Load a module or package that has no file any more."""

    def __init__(self, names: Mapping[str, str]) -> None:
        self._old_names = names

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _create_module_with_old_names(spec.name, self._old_names)

    def exec_module(self, _module: ModuleType) -> None:
        """There is no code to run."""


class _OldNamesLoader:
    """Wrap a module's real loader, and add the names, methods and keywords that the module had in earlier releases."""

    def __init__(self, loader: Any, rows: Mapping[str, str]) -> None:
        self._loader = loader
        self._name_rows = {name: row for name, row in rows.items() if "." not in name}
        self._member_rows = {name: row for name, row in rows.items() if "." in name}

    def __getattr__(self, name: str) -> Any:
        """Leave everything else, such as reading the source or a package's data files, to the real loader."""
        return getattr(self._loader, name)

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _create_module_with_old_names(spec.name, self._name_rows)

    def exec_module(self, module: ModuleType) -> None:
        self._loader.exec_module(module)
        namespace = vars(module)
        for old_name, row in self._member_rows.items():
            class_name, _, old_member = old_name.partition(".")
            _add_old_member(namespace[class_name], old_member, row)
        for old_name, row in self._name_rows.items():
            _, keywords = _parse_row(row)
            if keywords and old_name in namespace:  # The function has kept its name, but not its keywords.
                namespace[old_name] = _accept_old_keywords(namespace[old_name], keywords)
            elif "__all__" in namespace:
                namespace["__all__"].append(old_name)


def _create_module_with_old_names(path: str, old_names: Mapping[str, str]) -> ModuleType:
    """Return an empty module that imports each old name when it is requested (PEP 562)."""
    module = ModuleType(path)

    def get_missing_attribute(name: str) -> object:
        if name == "__all__":  # Python asks for this during ``import *``.
            public_names = [own_name for own_name in vars(module) if not own_name.startswith("_")]
            return [*public_names, *old_names]
        if name not in old_names:
            raise AttributeError(f"module {path!r} has no attribute {name!r}", name=name, obj=module)
        target, keywords = _parse_row(old_names[name])
        new_module, _, new_name = target.partition(":")
        value = getattr(import_module(new_module), new_name or name)
        return _accept_old_keywords(value, keywords) if keywords else value

    vars(module)["__getattr__"] = get_missing_attribute
    return module


def _add_old_member(cls: type, old_name: str, row: str) -> None:
    """Make a method or property available under its old name, and with its old keywords."""
    new_name, keywords = _parse_row(row)
    member = vars(cls)[new_name]
    if keywords and isinstance(member, classmethod | staticmethod):
        member = type(member)(_accept_old_keywords(member.__func__, keywords))
    elif keywords:
        member = _accept_old_keywords(member, keywords)
    setattr(cls, old_name, member)


def _parse_row(row: str) -> tuple[str, tuple[str, ...]]:
    """Split the value of a row into its target and its renamed keywords, each of which reads ``old=new``."""
    target, *keywords = row.split()
    return target, tuple(keywords)


@cache
def _accept_old_keywords(function: Callable[..., Any], keywords: tuple[str, ...]) -> Callable[..., Any]:
    """Return a wrapper that accepts the function's old keywords as well as its current ones."""
    from inspect import iscoroutinefunction  # noqa: PLC0415 - slow to import, and `pmp --help` does not need it

    new_names = dict(pair.split("=") for pair in keywords)

    def translate(kwargs: dict[str, object]) -> dict[str, object]:
        return {new_names.get(name, name): value for name, value in kwargs.items()}

    def call(*args: object, **kwargs: object) -> object:
        return function(*args, **translate(kwargs)) if kwargs else function(*args)

    async def call_async(*args: object, **kwargs: object) -> object:
        return await function(*args, **translate(kwargs))

    wrapper = wraps(function)(call_async if iscoroutinefunction(function) else call)
    vars(wrapper)["old_keywords"] = new_names  # The tests of released signatures read this.
    return wrapper


sys.meta_path.insert(0, OldPaths(MOVED))
