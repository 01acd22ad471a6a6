"""Repeat on PostgreSQL only enough of the rule tests to execute all of their SQL statements.

Both engines run the same named statements. With ``--statements FILE``, a run records which of them each rule test executes on
SQLite. A later run with ``--repeat=cover`` chooses from that record, and fails if its choice has missed a statement.
A test without a record always runs, so no list has to be kept up to date.
"""

import heapq
import json
import re
import sys
from collections import Counter, defaultdict
from functools import wraps
from pathlib import Path

import pytest

from store.engines.postgres import _MANY_ROWS, PostgresTransaction
from store.engines.sqlite import SqliteTransaction
from tests.helpers.inline_sqlite import INLINE_FOLDERS

_STORE_OR_UPGRADE = re.compile(r"^tests/conformance/test_|/test_store_|upgrad|migrat")
_BUILT_SQL = "The SQL in "
_SETUP_COST = 100  # To prepare a test costs about as much as this many statements.
_MISSED = """\
{statement} must run on PostgreSQL in every run, but none of the tests that always run executed it.
    See {test}
    If you have changed a test or a statement since `make test` and `make test-long` last ran, run `.ci/run`.
    If it runs on only one of the databases, or depends on timing, test it in a file named test_store_*.py."""


def pytest_addoption(parser):
    parser.addoption("--statements", type=Path, metavar="FILE", help="record each rule test's SQL statements here")
    parser.addoption(
        "--repeat",
        choices=["cover", "all"],
        help="repeat on PostgreSQL the rule tests that cover the recorded statements, or all of them",
    )


def pytest_configure(config):
    if file := config.getoption("statements"):
        config.pluginmanager.register(_RepeatedRules(config, file))
    elif config.getoption("repeat"):
        raise pytest.UsageError("--repeat needs --statements.")


class _RepeatedRules:
    """A *use* is a statement's name, alone or with a way to execute it, such as ``tickets.one: with rows``."""

    def __init__(self, config, file):
        self._file, self._repeat = file, config.getoption("repeat")
        self._uses = defaultdict(Counter)  # of the running test, by engine
        self._repetitions = set()  # the tests that the cover does not need
        # Each process of pytest-xdist sends these to the first one. The last two have a test for each statement's name.
        self._results = {"recorded": {}, "counts": {}, "required": {}, "executed": {}}
        patches = pytest.MonkeyPatch()
        config.add_cleanup(patches.undo)
        for engine in (SqliteTransaction, PostgresTransaction):
            for name in ("rows", "run", "insert_all"):
                patches.setattr(engine, name, self._watch_named(getattr(engine, name)))
            patches.setattr(engine, "execute", self._watch_built(engine.execute))

    def _watch_named(self, method):
        @wraps(method)
        async def watched(tx, statement, *arguments, **values):
            result = await method(tx, statement, *arguments, **values)
            uses = self._uses[tx.engine]
            uses[statement] += 1
            if result:  # A statement that finds or changes nothing proves little.
                uses[f"{statement}: with rows"] = 0
            if arguments and len(arguments[0]) > 1:  # PostgreSQL inserts several rows from arrays, and many with COPY.
                uses[f"{statement}: {'several' if len(arguments[0]) < _MANY_ROWS else 'many'} at once"] = 0
            return result

        return watched

    def _watch_built(self, method):
        """SQL that the product builds at run time has no name, so its place in the code stands for it."""

        @wraps(method)
        async def watched(tx, *arguments, **options):
            caller = sys._getframe(1)
            if not (module := caller.f_globals["__name__"]).startswith("tests."):
                self._uses[tx.engine][f"{_BUILT_SQL}line {caller.f_lineno} of {module}"] += 1
            await method(tx, *arguments, **options)

        return watched

    def _read_record(self):
        return json.loads(self._file.read_text()) if self._file.exists() else {}

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, config, items):
        core_tests = [item.nodeid for item in items if _is_core_on_postgres(item)]
        yield  # Here -m deselects tests.
        if self._repeat:
            record = self._read_record()
            for test in core_tests:  # They have run in `make test`.
                self._results["executed"] |= dict.fromkeys(map(_name_statement, record.get(test, ())), test)
            self._deselect_repetitions(config, items, record)

    def _deselect_repetitions(self, config, items, record):
        twins = {item.nodeid: record.get(_name_sqlite_twin(item)) for item in items if _is_repeated_rule(item)}
        uses_by_test = {test: uses for test, uses in twins.items() if _is_usable(uses)}
        covering = _choose_covering(uses_by_test)
        self._repetitions = uses_by_test.keys() - covering
        left_out = self._repetitions if self._repeat == "cover" else set()
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in left_out])
        items[:] = [item for item in items if item.nodeid not in left_out]
        self._results["required"] = {_name_statement(use): test for test in covering for use in uses_by_test[test]}
        self._results["counts"] = {
            "cover the statements": len(covering),
            "have no usable record": len(twins) - len(uses_by_test),
            "are left out": len(left_out),
        }

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        self._uses.clear()
        result = yield
        if _is_rule(item, "sqlite"):
            self._results["recorded"][item.nodeid] = dict(self._uses["sqlite"])
        elif _is_core_on_postgres(item):
            self._results["recorded"][item.nodeid] = dict(self._uses["postgres"])
        if self._repeat and item.get_closest_marker("postgres_only"):
            # A repetition may execute a statement that only PostgreSQL needs, which the record cannot show.
            group = "required" if item.nodeid in self._repetitions else "executed"
            self._results[group] |= dict.fromkeys(map(_name_statement, self._uses["postgres"]), item.nodeid)
        return result

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        """A shared fixture works during whichever test needs it first, but it would do so without that test too."""
        earlier = self._uses["postgres"].copy()
        result = yield
        if fixturedef.scope != "function":
            self._results["executed"] |= dict.fromkeys(self._uses["postgres"] - earlier, fixturedef.argname)
        return result

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node):
        for group, results in getattr(node, "workeroutput", {}).get("statements", {}).items():
            self._results[group] |= results

    def pytest_sessionfinish(self, session):
        if hasattr(session.config, "workeroutput"):
            session.config.workeroutput["statements"] = self._results
            return
        if recorded := self._results["recorded"]:
            self._file.parent.mkdir(parents=True, exist_ok=True)
            self._file.write_text(json.dumps(self._read_record() | recorded))
        if session.exitstatus != pytest.ExitCode.OK or session.config.getoption("collectonly"):
            self._results["required"].clear()  # A test that failed or never ran explains a missed statement.
        if self._list_missed():
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def _list_missed(self):
        required, executed = self._results["required"], self._results["executed"]
        return [_MISSED.format(statement=name, test=required[name]) for name in sorted(required.keys() - executed)]

    def pytest_terminal_summary(self, terminalreporter):
        if counts := self._results["counts"]:
            terminalreporter.section("rule tests on PostgreSQL")
            terminalreporter.line(", ".join(f"{count} {group}" for group, count in counts.items()) + ".")
        for missed in self._list_missed():
            terminalreporter.line(f"FAILED: {missed}", red=True)


def _is_usable(uses):
    """The record says nothing about a test that works in another process, or about the SQL that is built for PostgreSQL."""
    return bool(uses) and not any(use.startswith(_BUILT_SQL) for use in uses)


def _name_statement(use):
    return use.partition(":")[0]


def _is_rule(item, engine):
    return (
        item.nodeid.startswith(INLINE_FOLDERS) and hasattr(item, "callspec") and engine in item.callspec.params.values()
    )


def _is_core_on_postgres(item):
    return _is_rule(item, "postgres") and item.get_closest_marker("core")


def _is_repeated_rule(item):
    """Tests of the store, of races and of upgrades are about the database itself, so they are more than a repetition."""
    is_about_database = _STORE_OR_UPGRADE.search(item.nodeid) or any(
        map(item.get_closest_marker, ("concurrent", "core"))
    )
    return _is_rule(item, "postgres") and item.get_closest_marker("postgres_only") and not is_about_database


def _name_sqlite_twin(item):
    case = item.callspec.id
    return f"{item.nodeid.removesuffix(f'[{case}]')}[{case.replace('postgres', 'sqlite')}]"


def _choose_covering(uses_by_test):
    """Return tests that together have all uses. Each next one adds the most uses for its cost."""
    missing = set().union(*uses_by_test.values())

    def rank(test):
        uses = uses_by_test[test]
        return -len(missing.intersection(uses)) / (_SETUP_COST + sum(uses.values())), test

    covering, ranks = set(), sorted(map(rank, uses_by_test))
    while missing:
        earlier_rank = heapq.heappop(ranks)
        _, test = earlier_rank
        if rank(test) == earlier_rank:  # Ranks only get worse, so no other test can be better.
            covering.add(test)
            missing.difference_update(uses_by_test[test])
        else:
            heapq.heappush(ranks, rank(test))
    return covering
