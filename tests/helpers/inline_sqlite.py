"""Spare tests SQLite's changes of thread, which can take a third of their time."""

from contextlib import contextmanager, nullcontext
from functools import partial
from unittest.mock import patch

import aiosqlite
import pytest

INLINE_FOLDERS = ("tests/conformance/", "tests/unit/handlers/", "tests/clinical/", "tests/portal/", "tests/fhir/")


@contextmanager
def run_sqlite_inline():
    """Run SQLite's statements in the caller's thread."""

    async def execute(_, function, *arguments, **keywords):
        return function(*arguments, **keywords)

    connect = partial(aiosqlite.connect, check_same_thread=False, cached_statements=1000)
    with patch.object(aiosqlite, "connect", connect), patch.object(aiosqlite.Connection, "_execute", execute):
        yield


@pytest.fixture(autouse=True, scope="module")
def _rules_without_threads(request):
    """Run the tests of rules and pages inline. No two transactions can overlap then, so a ``concurrent`` file is exempt."""
    is_inline = request.node.nodeid.startswith(INLINE_FOLDERS) and not request.node.get_closest_marker("concurrent")
    with run_sqlite_inline() if is_inline else nullcontext():
        yield
