"""Collect the stories of the folder ``stories``. As tests of one file they run in one process, and so on one site.

PORTAL_IN_PROCESS=1 runs them without RabbitMQ. PORTAL_SHEET=FILE.png writes pictures of the pages that they check.
"""

import importlib
import os
from pathlib import Path

import pytest
import pytest_asyncio

from tests.helpers.console import browser, check_scripts
from tests.portal.served import pmp_up, served_site

pytestmark = [
    pytest.mark.server,
    pytest.mark.tool,
    pytest.mark.concurrent,
    pytest.mark.asyncio(loop_scope="module"),  # Playwright's objects belong to one loop
]

for file in sorted(Path(__file__).with_name("stories").glob("*.py")):
    pytest.register_assert_rewrite(name := f"tests.portal.stories.{file.stem}")
    stories = {name: story for name, story in vars(importlib.import_module(name)).items() if name.startswith("test_")}
    assert not stories.keys() & globals().keys(), "two stories have one name"
    globals().update(stories)


@pytest.fixture(autouse=True)
def _no_script_errors():
    yield
    check_scripts()


@pytest.fixture(scope="module")
def folder_of_site(tmp_path_factory):
    with pmp_up(tmp_path_factory.mktemp("up")) as folder:
        yield folder


@pytest.fixture
def _folder(request, tmp_path):
    return tmp_path if "PORTAL_IN_PROCESS" in os.environ else request.getfixturevalue("folder_of_site")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def chromium():
    async with browser() as opened:
        yield opened


@pytest_asyncio.fixture(loop_scope="module")
async def site(_folder, chromium):
    async with served_site(_folder, chromium, is_in_process="PORTAL_IN_PROCESS" in os.environ) as made:
        yield made


@pytest_asyncio.fixture(loop_scope="module")
async def own_site(tmp_path, chromium):
    """A site that no other story uses, with a clock that the story can move."""
    async with served_site(tmp_path, chromium, is_in_process=True) as made:
        yield made
