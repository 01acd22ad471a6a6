"""Messages that wait for a ticket run in the order of their arrival, also with several workers, on both stores."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from handlers.secrets import Vault
from messages.codec import Limits, encode
from messages.envelope import Envelope
from messages.message import GROUPS, Message
from store.contract import Store
from tests.conformance.conftest import OpenStore
from tests.conformance.examples import NOW
from tests.helpers.help_desk import opened, ticket_acts
from tests.helpers.site import Counted
from workers.consumer.attempt import Attempt
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor

pytestmark = pytest.mark.concurrent

PROGRAMME = ProgramSettings(
    Policy(), Vault({}), ("a@example.org",), publishers=Publishers({"portal": ("*",)}, {"portal": GROUPS})
)
ACTS = ("escalated", "answered", "resolved", "closed", "reopened", "assigned")
TICKETS = 6


@pytest.fixture
def threads() -> Iterator[ThreadPoolExecutor]:
    """Return the threads in which messages are prepared."""
    with ThreadPoolExecutor(1) as threads:
        yield threads


def _envelope(name: str, message: Message) -> Envelope:
    return Envelope(name, message.kind, "portal", encode(message)[0])


def _about(number: int) -> list[Envelope]:
    """Return the steps of a ticket. Later ones have smaller ids."""
    acts = dict(ticket_acts(f"T-{number}"))
    return [_envelope(f"m{9 - position}-{number}", acts[act]) for position, act in enumerate(ACTS)]  # type: ignore[index]


async def _drained(processor: Processor) -> None:
    relay, idle = DeferredProcessor(processor, 60), 0
    while idle < 20:
        idle = 0 if await relay.run_once() else idle + 1


@pytest.mark.long
async def test_waiting_messages_run_in_order_with_many_workers(
    store: Store, open_store: OpenStore, store_url: str, threads: ThreadPoolExecutor
) -> None:
    """Steps arrive before or after their ticket. Three relays run at the same time."""
    stores = [store, await open_store(), await open_store()]
    one, two, three = (Processor(each, PROGRAMME, lambda: NOW, threads, Limits()) for each in stores)
    lines = [_about(number) for number in range(TICKETS)]
    await one.process(Attempt([envelope for line in lines for envelope in line[:3]], NOW))

    async def bring() -> None:
        for number in range(TICKETS):
            await two.process(Attempt([_envelope(f"o{number}", opened(f"T-{number}"))], NOW))

    async def go_on() -> None:
        for line in lines:
            await one.process(Attempt(line[3:], NOW))

    await asyncio.gather(bring(), go_on(), *(_drained(each) for each in (one, two, three)))
    later = [Processor(each, PROGRAMME, lambda: NOW + timedelta(hours=1), threads, Limits()) for each in stores]
    await asyncio.gather(*(_drained(each) for each in later))  # what came just when its ticket did waits out one pause
    counted = Counted(store_url)
    assert counted.states() == {"done": TICKETS * (1 + len(ACTS))}
    for number in range(TICKETS):
        found = counted.rows(
            "SELECT h.act FROM ticket_history h JOIN tickets t ON t.no = h.ticket_no WHERE t.ticket_id = ? ORDER BY h.no",
            f"T-{number}",
        )
        assert [row[0] for row in found] == ["opened", *ACTS]
