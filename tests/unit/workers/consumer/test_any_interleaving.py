"""Any interleaving of deliveries, duplicates, crashes and redeliveries has each effect exactly once."""

import asyncio
import tempfile
from collections import deque
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from messages.codec import Limits, encode
from messages.envelope import Envelope
from messages.errors import StoreAway
from messages.message import GROUPS
from store.engines.sqlite import SqliteStore
from tests.helpers.contexts import quick_vault
from tests.helpers.databases import Fault, FaultyStore, ProcessEnded, sqlite_with_tables
from tests.helpers.site import Counted, example_ticket
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery, Quarantine

NOW = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)
PROGRAMME = ProgramSettings(
    Policy(),
    quick_vault(),
    ("administrators@example.org",),
    publishers=Publishers({"portal": ("*",)}, {"portal": GROUPS}),
)
CRASHES_MAX = 2  # three counted ones would rightly make a dead letter of a message that only stood nearby


@dataclass(frozen=True)
class Published:
    """One publishing: which id, which ticket; ``ticket`` None is a body that cannot be read."""

    message_id: str
    ticket: str | None

    def envelope(self) -> Envelope:
        body = b"{}" if self.ticket is None else encode(example_ticket(self.ticket))[0]
        return Envelope(self.message_id, "ticket.opened", "portal", body, reply_to="answers")


PUBLISHED = st.builds(Published, st.sampled_from(["m1", "m2", "m3", "m4"]), st.sampled_from(["t1", "t2", "t3", None]))
WRITES = st.sampled_from(["well", "well", "well", "away", "away after commit", "ended", "ended after commit"])


@dataclass
class Broker:
    """Keeps what is not acknowledged and hands it out again, marked as redelivered."""

    ready: deque[Delivery] = field(default_factory=deque)

    def batch(self, size: int) -> list[Delivery]:
        return [self.ready.popleft() for _ in range(min(size, len(self.ready)))]

    def back(self, batch: Sequence[Delivery]) -> None:
        self.ready.extendleft(Delivery(one.envelope, is_redelivered=True) for one in reversed(batch))


def faults(writes: Sequence[str]) -> list[Fault | None]:
    crashes = 0
    chosen: list[Fault | None] = []
    for write in writes:
        how, _, after = write.partition(" ")
        crashes += how == "ended"
        if how == "well" or (how == "ended" and crashes > CRASHES_MAX):
            chosen.append(None)
        else:
            error = StoreAway("away") if how == "away" else ProcessEnded()
            chosen.append(Fault(error, committed=bool(after)))
    return chosen


async def run(published: Sequence[Published], writes: Sequence[str], sizes: Sequence[int], folder: Path) -> None:
    store: SqliteStore = await sqlite_with_tables(folder / "pmp.db")
    faulty = FaultyStore(store, faults(writes))
    broker = Broker(deque(Delivery(one.envelope()) for one in published))
    with ThreadPoolExecutor(1) as threads:
        try:
            step = 0
            quarantine = Quarantine(Processor(faulty, PROGRAMME, lambda: NOW, threads, Limits()))
            while broker.ready:
                batch = broker.batch(sizes[step % len(sizes)])
                step += 1
                try:
                    await quarantine.process(batch)
                except StoreAway:
                    broker.ready.extendleft(reversed(batch))  # the consumer brings the same deliveries again
                except ProcessEnded:
                    broker.back(batch)
                    quarantine = Quarantine(Processor(faulty, PROGRAMME, lambda: NOW, threads, Limits()))
        finally:
            await store.close()


def expected(published: Sequence[Published]) -> tuple[set[str], set[tuple[str, str | None]]]:
    """The trivial model: the first content of an id counts, all others are refused; so is what cannot be read."""
    first: dict[str, str | None] = {}
    refused = set()
    for one in published:
        if first.setdefault(one.message_id, one.ticket) != one.ticket or one.ticket is None:
            refused.add((one.message_id, one.ticket))
    return {ticket for ticket in first.values() if ticket is not None}, refused


@pytest.mark.long
@settings(max_examples=25)
@given(
    st.lists(PUBLISHED, min_size=1, max_size=12),
    st.lists(WRITES, max_size=12),
    st.lists(st.integers(1, 5), min_size=1, max_size=4),
)
@example([Published("m1", "t1")], ["ended", *["away after commit"] * 5], [1])  # counted once, though told five times
def test_each_effect_is_there_exactly_once(published: list[Published], writes: list[str], sizes: list[int]) -> None:
    """Whatever order, duplicates and faults come, the store ends as the trivial model says."""
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(run(published, writes, sizes, Path(folder)))
        counted = Counted(Path(folder) / "pmp.db")
        tickets, refused = expected(published)
        assert counted.tickets() == sorted(tickets)
        assert counted.states().get("done", 0) == len(tickets)
        assert len(counted.dead()) == len(refused)
        first = {one.message_id: one.ticket for one in reversed(published)}
        opened_before = sum(ticket is not None for ticket in first.values()) - len(tickets)  # the rules refuse these
        assert counted.states().get("refused", 0) == len(refused) + opened_before
        assert sum(counted.states().values()) == len({one.message_id for one in published}) + len(
            {(i, t) for i, t in refused if t is not None or _is_other(published, i)}
        )
        assert counted.staged("ticket.opened") == len(tickets)
        answered = {row[0] for row in counted.rows("SELECT correlation_id FROM outbox WHERE channel = 'answer'")}
        assert answered == {one.message_id for one in published}
        assert counted.number("SELECT count(*) FROM attempts") == 0


def _is_other(published: Sequence[Published], message_id: str) -> bool:
    """Whether the unreadable body came under an id that had another content first."""
    return next(one for one in published if one.message_id == message_id).ticket is not None
