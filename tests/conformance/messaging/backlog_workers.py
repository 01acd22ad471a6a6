"""Start workers that receive files into the backlog, and process one sender's batch at a time."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime

import pytest

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from handlers.secrets import Vault
from messages.codec import Limits
from messages.envelope import ASAP, Envelope
from messages.message import GROUPS
from store.operations import unprocessed
from tests.helpers.clock import Clock
from tests.helpers.databases import Fault, FaultyStore, ProcessEnded, rows
from tests.helpers.pharmacy_files import CREATED, dispensing, file
from workers.backlog.intake import Intake
from workers.backlog.sender_batches import SenderBatches
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery, Quarantine

QUEUE, KIND = "pmp.files", "dispensation.file_submitted"
SENDERS = dict.fromkeys("abc", ("dispensation.*",))
PROGRAMME = ProgramSettings(Policy(), Vault({}), (), publishers=Publishers(SENDERS, dict.fromkeys(SENDERS, GROUPS)))
MONDAY_NIGHT = datetime(2026, 6, 16, 3, 50, tzinfo=UTC)
"""Ten minutes before Friday's fills are late in Connecticut."""


@dataclass
class Worker:
    store: FaultyStore
    clock: Clock
    reception: Intake
    turns: SenderBatches

    async def receive(self, *envelopes):
        await self.reception.receive([Delivery(one) for one in envelopes])

    async def finish(self):
        while await self.turns.run_once():
            pass

    async def dies(self):
        """Lease a turn, and end before its commit."""
        self.store.faults += [None, Fault(ProcessEnded())]
        with pytest.raises(ProcessEnded):
            await self.turns.run_once()

    async def processed(self):
        return [name for (name,) in await rows(self.store.store, "SELECT message_id FROM inbox ORDER BY seq")]

    async def waiting(self):
        return {one.sender: one.count for one in await self.store.read(unprocessed.summarize_by_sender)}


@pytest.fixture
def clock():
    return Clock(MONDAY_NIGHT)


@pytest.fixture
def start(open_store, clock):
    async def started(messages_max=1, **more):
        store = FaultyStore(await open_store())
        quarantine = Quarantine(Processor(store, PROGRAMME, clock, threads, Limits()))
        reception = Intake(quarantine.processor, QUEUE, quarantine.process)
        return Worker(store, clock, reception, SenderBatches(quarantine, QUEUE, messages_max, **more))

    with ThreadPoolExecutor(2) as threads:
        yield started


def sent(name, *records, created_at=CREATED, **properties):
    """Return a file of the sender with the name's first letter."""
    body = file(name, *(records or [dispensing(name)]), created_at=created_at)
    return Envelope(name, KIND, name[0], body, ASAP, **properties)


def many(names):
    return [sent(name) for name in names.split()]
