"""Provide one store of each engine for all stories. ``pmp drugs load`` has loaded the FDA's rows of their products."""

import asyncio
import os
import re
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import replace
from functools import cache
from itertools import count
from pathlib import Path

import pytest
import pytest_asyncio

from handlers.program.policy import Policy
from tests.clinical.clinic import Clinic
from tests.helpers.databases import create_tables
from tests.helpers.forked import run_pmp
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.servers import fresh_database
from workers.factory import open_store, use_patient_secret
from workers.settings import load_settings

pytest.register_assert_rewrite("tests.clinical.reading")

_FDA = Path(__file__).with_name("fda")
_POLICY = Policy(alert_daily_mme=90, alert_opioid_with_benzodiazepine=True, alert_prescribers=5, alert_dispensers=5)


@pytest.fixture(scope="session", params=["sqlite", "postgres"])
def shared_store(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("clinical")
    with ExitStack() as stack:
        if request.param == "sqlite":
            where = str(create_tables(folder / "pmp.db"))
        else:
            where = stack.enter_context(fresh_database(request.getfixturevalue("postgres")))
        load = ["drugs", "load", *sorted(_FDA.iterdir(), reverse=True)]
        code, _, errors = asyncio.run(run_pmp(load, os.environ | {"PMP_STORE": where}, cwd=folder))
        assert code == 0, errors
        yield where


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def store(shared_store):
    """Keep the store open for a file of stories: a new connection to PostgreSQL costs more than a story."""
    async with open_store(load_settings(store=shared_store)) as opened:
        yield opened


@cache
def _number_stories(folder):
    """Number the stories of each engine. Those that are not selected count too, so that a story always has the same patient."""
    counters = defaultdict(lambda: count(1))
    files = [node for node in folder.collect() if isinstance(node, pytest.Module)]
    stories = [test for file in files for test in file.collect() if "clinic" in test.fixturenames]
    return {story.nodeid: next(counters[story.callspec.params["shared_store"]]) for story in stories}


@pytest_asyncio.fixture(loop_scope="module")
async def clinic(store, request):
    await use_patient_secret(store)
    office = SearchOffice(store, replace(OFFICE, policy=_POLICY))
    number = _number_stories(request.node.getparent(pytest.Directory))[request.node.nodeid]
    return Clinic(office, re.sub(r"\W+", "_", request.node.name.removeprefix("test_")), number)
