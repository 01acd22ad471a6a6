"""Serve the import paths of earlier releases from the table in ``_moved.py``.

This is in the lowest package, so that each of the five can install it. Every process loads it, so it imports next to nothing.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType

from messages._moved import MOVED


class OldPaths:
    """A finder for ``sys.meta_path``. It leaves every module alone that the table does not name."""

    def __init__(self, moved: Mapping[str, str]) -> None:
        self._modules = {old: new for old, new in moved.items() if ":" not in old}
        self._names: dict[str, dict[str, str]] = {}
        self._packages: set[str] = set()
        for old, new in moved.items():
            module, _, name = old.partition(":")
            if name:
                self._names.setdefault(module, {})[name] = new
            while module := module.rpartition(".")[0]:
                self._packages.add(module)

    def find_spec(self, name: str, path: Sequence[str] | None, _target: ModuleType | None = None) -> ModuleSpec | None:
        """Return how to load an old path, or a module that has lost names."""
        if new := self._new_path(name):
            return ModuleSpec(name, _Alias(new))  # type: ignore[arg-type]
        if name not in self._names and (name not in self._packages or path is None):
            return None
        names = self._names.get(name, {})
        spec = PathFinder.find_spec(name, path)
        if spec is None or spec.origin is None:  # An upgrade may leave a folder with only ``__pycache__``.
            return ModuleSpec(name, _Gone(names), is_package=name in self._packages)  # type: ignore[arg-type]
        if names:
            spec.loader = _Living(name, spec.origin, names)
        return spec

    def _new_path(self, name: str) -> str | None:
        """Return the path of a moved module. The modules of a moved package follow it, or they would be loaded twice."""
        if name in self._modules:
            return self._modules[name]
        package, _, last = name.rpartition(".")
        if package and name not in self._names and (new := self._new_path(package)):
            return f"{new}.{last}"
        return None


class _Alias:
    """Load a moved module."""

    def __init__(self, new_path: str) -> None:
        self._new_path = new_path

    def create_module(self, _spec: ModuleSpec) -> None:
        """Load the real module, but let Python make a stand-in: it overwrites ``__spec__`` of what is returned here."""
        import_module(self._new_path)

    def exec_module(self, stand_in: ModuleType) -> None:
        """Replace the stand-in. An import returns what it finds in ``sys.modules`` afterward."""
        sys.modules[stand_in.__name__] = sys.modules[self._new_path]

    def get_code(self, _name: str) -> CodeType | None:
        """Return the code for ``python -m``."""
        from importlib.util import find_spec  # noqa: PLC0415 - slow, and needed only here

        spec = find_spec(self._new_path)
        return SourceFileLoader(spec.name, spec.origin).get_code(spec.name) if spec and spec.origin else None


class _Gone:
    """Load a module or package that has no file any more."""

    def __init__(self, names: Mapping[str, str]) -> None:
        self._names = names

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _module_with(spec.name, self._names)

    def exec_module(self, _module: ModuleType) -> None:
        """There is no code to run."""


class _Living(SourceFileLoader):
    """Load a module from its file, with the names that have left it."""

    def __init__(self, name: str, file: str, names: Mapping[str, str]) -> None:
        super().__init__(name, file)
        self._names = names

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _module_with(spec.name, self._names)


def _module_with(path: str, old_names: Mapping[str, str]) -> ModuleType:
    """Return an empty module that imports each old name when it is asked for (PEP 562)."""
    module = ModuleType(path)

    def find(name: str) -> object:
        if name == "__all__":  # for ``import *``
            return [*(own for own in vars(module) if not own.startswith("_")), *old_names]
        if name not in old_names:
            raise AttributeError(f"module {path!r} has no attribute {name!r}", name=name, obj=module)
        home, _, new_name = old_names[name].partition(":")
        return getattr(import_module(home), new_name or name)

    vars(module)["__getattr__"] = find
    return module


sys.meta_path.insert(0, OldPaths(MOVED))
