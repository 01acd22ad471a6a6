"""Each function, class, method and constant of a release is still found under its import path."""

from pkgutil import resolve_name

from tests.releases.frozen import lines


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
