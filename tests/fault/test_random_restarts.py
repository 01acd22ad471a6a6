"""Processes are stopped or killed at random times, also during scheduled jobs, and no operator alert stays."""

import asyncio
import random
import signal
from contextlib import AsyncExitStack
from datetime import timedelta

import pytest

from tests.fault.load import publish, settled, tickets
from tests.fault.mishaps.stage import Stage
from tests.helpers.site import until

ROLES = ("worker", "relay", "scheduler")
ROUNDS = 2
TICKETS_PER_RESTART = 5


def list_open_alerts(alerts):
    """Leave out an email that was being sent at a kill. Whether it arrived is unknown, so that alert is true."""
    return {name: text for name, text in alerts.items() if name != "mail_held"}


@pytest.mark.release_except("postgres-1")
@pytest.mark.parametrize("seed", [1, 2])
async def test_no_alert_stays_after_restarts(seed, site, rabbitmq):
    chance = random.Random(seed)
    site.more["PMP_LEASE_SECONDS"] = "5"
    restarts = [role for _ in range(ROUNDS) for role in chance.sample(ROLES, len(ROLES))]
    load = tickets(len(restarts) * TICKETS_PER_RESTART)
    async with AsyncExitStack() as stack:
        stage = Stage(site, rabbitmq, stack)
        # The scheduler of a new site begins all of today's jobs at once, so it is restarted while they run.
        processes = {role: await stage.start(role) for role in ROLES}
        for number, role in enumerate(["scheduler", *restarts]):
            await asyncio.sleep(chance.uniform(0, 0.3))  # This is the random time, not a wait for something.
            await site.stop(processes[role], chance.choice([signal.SIGTERM, signal.SIGKILL]))
            processes[role] = await stage.start(role)
            await publish(site.amqp_url, load[number * TICKETS_PER_RESTART :][:TICKETS_PER_RESTART])
        await until(lambda: settled(site.counted) == len(load), "all messages are settled")

        # A failure that a process has left behind would raise its alert after five minutes.
        for _ in range(7):
            await stage.later(timedelta(minutes=1))
        await stage.within_two_minutes(lambda alerts: not list_open_alerts(alerts))
    assert site.counted.states() == {"done": len(load)}
