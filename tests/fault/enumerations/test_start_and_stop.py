"""A process survives the loss of RabbitMQ at any request of its start and stop. ``CASES=all`` tries them all."""

import pytest

from tests.fault.enumerations.harness import run_enumeration


@pytest.mark.release
async def test_a_stop_fits_into_its_time_limit_although_the_broker_is_silent(site):
    await run_enumeration(site, "lifecycle", "SilentStop")


@pytest.mark.release
async def test_a_connection_that_breaks_during_the_start_is_an_outage(site):
    await run_enumeration(site, "lifecycle", "BrokenStart")
