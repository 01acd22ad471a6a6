"""A sender's last step wins, however many workers run and whatever happens to the one that reads."""

import asyncio
import signal

import pytest

from tests.fault.wire import proxy_to, through
from tests.helpers import sequences
from tests.helpers.site import until
from workers.client import Publisher
from workers.factory import open_store

STEPS = [
    steps
    for number in range(4)
    for steps in (*sequences.without_accounts(f"order{number}"), *sequences.with_accounts(f"order{number}"))
]


@pytest.mark.release_except("postgres-killed", "postgres-frozen")
@pytest.mark.parametrize("fault", ["none", "killed", "frozen"])
async def test_the_last_step_wins_with_three_workers(site, fault):
    def has_settled(count):
        return site.counted.number("SELECT count(*) FROM inbox") == count

    async with open_store(site.settings()) as store:
        await sequences.open_administrator(store)
        await sequences.open_accounts(store, STEPS)
    async with proxy_to(site.amqp_url) as line, Publisher(site.amqp_url, app_id="portal") as publisher:
        reader = await site.start("worker", amqp_url=through(line, site.amqp_url, heartbeat=600))
        await asyncio.gather(site.start("worker"), site.start("worker"))
        await publisher.publish(sequences.register_pharmacy([site.user]).message)
        await until(lambda: has_settled(1), "the pharmacy is registered")
        if fault != "none":
            reader.send_signal(signal.SIGSTOP)
        for sequence in STEPS:
            for step in sequence.steps:
                await publisher.publish(step.message)
        if fault == "killed":
            reader.send_signal(signal.SIGKILL)
        elif fault == "frozen":  # RabbitMQ ends a silent connection. The reader wakes up while a standby takes over.
            line.cut_all()
            reader.send_signal(signal.SIGCONT)
        count = 1 + sum(len(sequence.steps) for sequence in STEPS)
        await until(lambda: has_settled(count), "all steps are processed")
    endings = [ending for (ending,) in site.counted.rows(sequences.ENDINGS.format(prefix="order"))]
    assert sorted(endings) == sorted(sequence.ending for sequence in STEPS)
    assert site.counted.states() == {"done": count}
