"""Provide a portal in this process."""

import pytest

from tests.portal.in_process import portal_in


@pytest.fixture
async def portal(tmp_path):
    async with portal_in(tmp_path) as made:
        yield made
