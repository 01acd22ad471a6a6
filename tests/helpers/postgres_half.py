"""Add ``pytest --postgres-half``, which repeats only half of the rule tests on PostgreSQL, so that CI ends in time."""

from hashlib import sha256

_RULE_FOLDERS = ("tests/conformance/", "tests/clinical/", "tests/fhir/", "tests/portal/", "tests/unit/handlers/")


def pytest_addoption(parser):
    parser.addoption(
        "--postgres-half", type=int, choices=(1, 2), help="repeat only this half of the rule tests on PostgreSQL"
    )


def pytest_collection_modifyitems(config, items):
    half = config.getoption("postgres_half")
    if half is None:
        return
    other_half = {item for item in items if _is_repeated_rule(item) and _find_half(item) != half}
    config.hook.pytest_deselected(items=list(other_half))
    items[:] = [item for item in items if item not in other_half]


def _is_repeated_rule(item):
    """Return whether a test repeats on PostgreSQL a rule that is tested on SQLite too."""
    if not item.get_closest_marker("postgres_only") or not _has_sqlite_twin(item):
        return False
    is_about_store = item.path.name.startswith("test_store_") or item.path.parent.name == "conformance"
    needs_both = is_about_store or any(map(item.get_closest_marker, ("concurrent", "core")))
    return item.nodeid.startswith(_RULE_FOLDERS) and not needs_both


def _has_sqlite_twin(item):
    """A test whose own mark names the database may have no case for SQLite, unlike one that takes a fixture's cases."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    overrides = [mark.args[1] for mark in item.iter_markers("parametrize") if "postgres" in str(mark.args[1])]
    return "postgres" in parameters.values() and all("sqlite" in str(cases) for cases in overrides)


def _find_half(item):
    return sha256(item.nodeid.encode()).digest()[0] % 2 + 1
