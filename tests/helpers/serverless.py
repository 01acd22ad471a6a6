"""Mark the tests that need a server, and add ``pytest --serverless``, which runs without servers and optional tools."""

import os
import re

import pytest

from tests.helpers.tools import PACKAGES

_LEFT_OUT = ("server", "tool")
_SERVER_FIXTURES = {"rabbitmq", "say"}  # A test that starts its own server needs ``say`` for it.
_REFUSED_PROGRAMS = {*PACKAGES, "apt-get", "npm", "setsid"}  # Every private server starts through setsid.
_NEEDS_BOTH_DATABASES = re.compile("upgrade|commit|lost_decisions|worker_killed|/test_store_|/test_ownership")
_REFUSAL = """#!/bin/sh
echo "--serverless refused ${0##*/}. Give this test the mark server or tool." | tee -a "${0%/*}/refusals" >&2
exit 1
"""


def pytest_addoption(parser):
    parser.addoption("--serverless", action="store_true", help="deselect the tests marked server or tool")


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem():
    """Give the mark ``release`` to each row of a table whose ID fits none of the patterns of its usual rows."""
    rows = yield
    if isinstance(rows, list) and len(rows) > 1 and (patterns := _find_usual_patterns(rows)):
        usual_rows = [[row for row in rows if re.search(pattern, row.callspec.id)] for pattern in patterns]
        assert all(usual_rows), f"A pattern of release_except fits no row of {rows[0].originalname}."
        for row in set(rows).difference(*usual_rows):
            row.add_marker(pytest.mark.release)
    return rows


def _find_usual_patterns(rows):
    if mark := rows[0].get_closest_marker("release_except"):
        return mark.args
    is_on_both = "rabbitmq" in rows[0].fixturenames and set(map(_uses_postgres, rows)) == {True, False}
    return ["postgres"] if is_on_both and not _NEEDS_BOTH_DATABASES.search(rows[0].nodeid) else []


@pytest.hookimpl(tryfirst=True)  # before -m reads the marks
def pytest_collection_modifyitems(config, items):
    selected, deselected = [], []
    for item in items:
        if _needs_only_postgres(item):
            item.add_marker(pytest.mark.postgres_only)
        if _uses_postgres(item) or not _SERVER_FIXTURES.isdisjoint(item.fixturenames):
            item.add_marker(pytest.mark.server)
        is_left_out = config.getoption("serverless") and any(map(item.get_closest_marker, _LEFT_OUT))
        (deselected if is_left_out else selected).append(item)
    config.hook.pytest_deselected(items=deselected)
    items[:] = selected


def _needs_only_postgres(item):
    needs_more = "rabbitmq" in item.fixturenames or any(map(item.get_closest_marker, _LEFT_OUT))
    return _uses_postgres(item) and not needs_more


def _uses_postgres(item):
    """A fixture with the parameter "postgres" asks for its server only when it runs, so ``fixturenames`` lacks it."""
    parameters = dict(item.callspec.params) if hasattr(item, "callspec") else {}
    for mark in item.iter_markers("parametrize"):
        if not mark.kwargs.get("indirect"):  # These values reach no fixture.
            names = mark.args[0]
            for name in names.split(",") if isinstance(names, str) else names:
                parameters.pop(name.strip(), None)
    return "postgres" in parameters.values() or "postgres" in item.fixturenames


@pytest.fixture(scope="session", autouse=True)
def _refusals(pytestconfig, tmp_path_factory):
    """Put servers and tools out of reach, also for child processes. Provide the file that lists attempts."""
    folder = tmp_path_factory.mktemp("refused")
    with pytest.MonkeyPatch.context() as patch:
        if pytestconfig.getoption("serverless"):
            for program in _REFUSED_PROGRAMS:
                (folder / program).write_text(_REFUSAL)
                (folder / program).chmod(0o700)
            patch.setenv("PATH", str(folder), prepend=os.pathsep)
            patch.setenv("DOCKER_HOST", f"unix://{folder}/none")
            for name in ("PMP_AMQP_URL", "PMP_TEST_POSTGRES_URL"):
                patch.delenv(name, raising=False)
        yield folder / "refusals"


@pytest.fixture(autouse=True)
def _nothing_was_refused(_refusals):
    """Fail a test that tried, even if it caught the error or was skipped for it."""
    yield
    if _refusals.exists():
        refusal = _refusals.read_text().splitlines()[0]
        _refusals.unlink()
        pytest.fail(refusal, pytrace=False)
