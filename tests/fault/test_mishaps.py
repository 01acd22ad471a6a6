"""Each fault gives a refusal to start, or the right operator alert until it is repaired. An ordinary day gives neither."""

import pkgutil
from contextlib import AsyncExitStack
from importlib import import_module

import pytest

from tests.fault import mishaps
from tests.fault.mishaps.stage import Stage
from tests.helpers.servers import local_rabbitmq

MODULES = [import_module(f"{mishaps.__name__}.{found.name}") for found in pkgutil.iter_modules(mishaps.__path__)]
TABLE = [
    pytest.param(mishap, engine, id=f"{mishap.name}-{engine}")
    for module in MODULES
    for mishap in getattr(module, "MISHAPS", ())
    for engine in mishap.engines
]


@pytest.fixture(scope="module")
def rabbitmq(say):
    """Provide a broker that may lose power."""
    with local_rabbitmq(say) as broker:
        yield broker


@pytest.mark.release
@pytest.mark.parametrize(("mishap", "store_url"), TABLE, indirect=["store_url"])
async def test_the_site_says_what_is_wrong_and_only_that(mishap, site, rabbitmq):
    async with AsyncExitStack() as stack:
        stage = Stage(site, rabbitmq, stack)
        await mishap.before(stage)
        await mishap.cause(stage)
        await mishap.result.check(stage, mishap.repair)
