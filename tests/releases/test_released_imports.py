"""Each function, class, method and constant of a release is still found under its import path."""

from importlib import import_module
from pkgutil import resolve_name

from tests.releases.frozen import lines
from tests.releases.surface import client_modules


def exists(path):
    try:
        resolve_name(path)
    except (ImportError, AttributeError):
        return False
    return True


def test_released_imports_keep_working():
    paths = [f"{module}:{name}" for module, *names in map(str.split, lines("imports.txt")) for name in names]
    assert "workers.client:Publisher.ask" in paths
    assert sorted(path for path in paths if not exists(path)) == [], "Add the old path to messages/_moved.py."


def test_client_modules_declare_every_released_name():
    declared = {module: vars(import_module(module))["__all__"] for module in client_modules()}
    missing = []
    for module, *names in map(str.split, lines("imports.txt")):
        if module in declared:
            missing += [f"{module}:{name}" for name in names if "." not in name and name not in declared[module]]
    assert missing == []
