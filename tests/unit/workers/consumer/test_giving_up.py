"""A command that reads a queue ends on an error that waiting does not repair. A service keeps trying."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from messages.errors import BrokerAway, Misconfigured
from workers.consumer.queue_consumer import ConsumerSettings, QueueConsumer

TRIES_MAX = 10


class FailingConsumer(QueueConsumer):
    """Fails in every connection, either at the login or in a batch. It stops after ``TRIES_MAX`` of them."""

    def __init__(self, *, refusals_max: int | None, is_login_accepted: bool) -> None:
        settings = ConsumerSettings("pmp.journal", reconnect_seconds=0, refusals_max=refusals_max)
        super().__init__("amqp://nobody", settings, AsyncMock(), AsyncMock(machine="app1:1"))
        self.is_login_accepted = is_login_accepted
        self.tries = 0

    async def _connect_and_consume(self) -> None:
        await asyncio.sleep(0)
        self.tries += 1
        if self.tries == TRIES_MAX:
            self.stop()
        if not self.is_login_accepted:
            raise Misconfigured("Check the password.")
        self.consuming.set()
        raise Misconfigured("Set TMPDIR.")


async def test_a_command_gives_up_on_a_login_that_stays_refused() -> None:
    consumer = FailingConsumer(refusals_max=3, is_login_accepted=False)
    with pytest.raises(BrokerAway, match="Check the password"):
        await consumer.run()
    assert consumer.tries == 3


async def test_a_command_ends_at_once_if_its_own_work_needs_an_operator() -> None:
    consumer = FailingConsumer(refusals_max=3, is_login_accepted=True)
    with pytest.raises(Misconfigured, match="TMPDIR"):
        await consumer.run()
    assert consumer.tries == 1


@pytest.mark.parametrize("is_login_accepted", [False, True])
async def test_a_service_keeps_trying(is_login_accepted: bool) -> None:
    consumer = FailingConsumer(refusals_max=None, is_login_accepted=is_login_accepted)
    await consumer.run()
    assert consumer.tries == TRIES_MAX
