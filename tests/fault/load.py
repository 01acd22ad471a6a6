"""Publish tickets during a fault, and prove that each had its effect once."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from math import inf

from messages.errors import BrokerAway
from messages.ticket import TicketOpened
from tests.helpers.site import Counted, SubprocessSite, example_ticket, until
from workers.client import Publisher

_AT_ONCE = 100
SMALL_BATCHES = {"PMP_PREFETCH": "100"}
"""With these settings a few hundred tickets are several batches. Each still takes the store's way for many rows."""


def tickets(number: int) -> list[TicketOpened]:
    """Return so many tickets."""
    return [example_ticket(f"t{n:05}") for n in range(number)]


async def publish(amqp_url: str, load: Sequence[TicketOpened]) -> None:
    """Publish each ticket until RabbitMQ confirms it, always with the same id."""
    left = iter(load)
    async with Publisher(amqp_url, app_id="portal") as portal:
        await asyncio.gather(*(_publish_each(portal, left) for _ in range(_AT_ONCE)))


@asynccontextmanager
async def under_load(amqp_url: str, load: list[TicketOpened], *, up_to: float = inf) -> AsyncIterator[None]:
    """Publish new tickets while the block runs, and add them to the load. At the end all are confirmed.

    A fixed number of tickets could be handled before the fault happens. So ``up_to`` must lie far beyond that moment.
    """
    is_over = False

    def ever_new() -> Iterator[TicketOpened]:
        while not is_over and len(load) < up_to:
            load.append(example_ticket(f"t{len(load):05}"))
            yield load[-1]

    async with Publisher(amqp_url, app_id="portal") as portal:
        publishing = asyncio.gather(*(_publish_each(portal, ever_new()) for _ in range(_AT_ONCE)))
        try:
            yield
            is_over = True
            await asyncio.wait_for(publishing, 120)
        finally:
            publishing.cancel()


async def _publish_each(portal: Publisher, tickets: Iterator[TicketOpened]) -> None:
    for one in tickets:
        while True:
            try:
                await portal.publish(one, message_id=f"m-{one.ticket_id}")
            except BrokerAway:
                continue  # its own pauses lie between
            break


def settled(counted: Counted) -> int:
    """Return how many messages have an outcome."""
    return sum(counted.states().values())


async def each_once(site: SubprocessSite, load: Sequence[TicketOpened], *, seconds: float = 60) -> None:
    """Check that each ticket is stored once, with one email. Wait as long as the number of handled messages grows."""
    reached = 0
    while reached < len(load):
        before = reached
        missing = f"more than {before} of {len(load)} settled"
        await until(lambda before=before: settled(site.counted) > before, missing, seconds=seconds)  # type: ignore[misc]
        reached = settled(site.counted)
    assert site.counted.states() == {"done": len(load)}
    assert site.counted.tickets() == sorted(one.ticket_id for one in load)
    assert site.counted.staged("ticket.opened") == len(load)
    assert site.counted.dead() == []


async def accounted(site: SubprocessSite, received: int) -> None:
    """Stop all processes. Check with ``pmp reconcile`` that each message is in one place, and none in a queue."""
    for process in site.processes:
        if process.returncode is None:
            assert await site.stop(process) == 0, site.log()[-2000:]
    code, output = await site.pmp("reconcile", "--json")
    found = json.loads(output)
    assert (code, found["clean"], found["offences"]) == (0, True, [])
    assert found["taken"] == received
    assert sum(queue["depth"] for queue in found["queues"]) == 0
    assert site.counted.number("SELECT count(*) FROM attempts") == 0
