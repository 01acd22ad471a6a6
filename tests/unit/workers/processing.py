"""A processor on a real store, its clock in the test's hands, and messages to bring it."""

import sqlite3
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

import pytest

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from handlers.secrets.stored_bodies import open_body
from messages.codec import Limits, encode
from messages.envelope import Envelope
from messages.message import GROUPS, Message
from messages.registration import Applicant, Consent, RegistrationSubmitted, RegistrationWithdrawn
from store.engines.sqlite import SqliteStore
from store.messaging import dead_letters
from store.messaging.deferred import read_envelope
from tests.helpers.clock import Clock
from tests.helpers.contexts import quick_vault
from tests.helpers.databases import sqlite_store
from tests.helpers.site import Counted, example_ticket
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery, Quarantine

BEGIN = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)


@dataclass
class ProcessorBench:
    """A processor on a real store, its clock in our hands."""

    store: SqliteStore
    processor: Processor
    quarantine: Quarantine
    clock: Clock
    counted: Counted
    names: int = field(default=0)

    async def process(self, *envelopes: Envelope, redelivered: bool = False) -> None:
        await self.quarantine.process([Delivery(one, redelivered) for one in envelopes])

    async def run_deferred(self, **by: float) -> int:
        """The time passes and what is due has its turn."""
        self.clock.later(**by)
        return await DeferredProcessor(self.processor, 120).run_once()

    def answers(self) -> list[tuple[str, str]]:
        """(status, code) of every answer written, oldest first."""
        return [
            (row[0], row[1] or "")
            for row in self.counted.rows(
                "SELECT facts ->> 'status', facts ->> 'code' FROM outbox WHERE channel = 'answer' ORDER BY no"
            )
        ]

    async def dead_letter(self, no: int = 1) -> tuple[str, Envelope]:
        """The code of a dead letter, and the message as it was sent."""
        row = await self.store.read(lambda tx: dead_letters.get(tx, no))
        assert row is not None
        return row["code"], open_body(read_envelope(row), self.processor.programme.vault)

    def refuse_tickets_like(self, name: str) -> None:
        """From now on the store itself fails on tickets of this name."""
        with closing(sqlite3.connect(self.counted.path)) as connection:
            connection.execute(
                f"CREATE TRIGGER bad BEFORE INSERT ON tickets WHEN new.ticket_id LIKE '{name}' "
                "BEGIN SELECT RAISE(ABORT, 'bad ticket'); END"
            )

    def repair(self) -> None:
        with closing(sqlite3.connect(self.counted.path)) as connection:
            connection.execute("DROP TRIGGER bad")


@pytest.fixture
def threads() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(1) as threads:
        yield threads


@pytest.fixture
async def bench(tmp_path: Path, threads: ThreadPoolExecutor) -> AsyncIterator[ProcessorBench]:
    clock = Clock(BEGIN)
    programme = ProgramSettings(
        Policy(),
        quick_vault(),
        ("administrators@example.org",),
        publishers=Publishers(
            {"portal": ("*",), "clerk": ("ticket.*",), "importer": ("*", "import.*")},
            dict.fromkeys(("portal", "clerk", "importer"), GROUPS),
        ),
    )
    async with sqlite_store(tmp_path / "pmp.db") as store:
        processor = Processor(store, programme, clock, threads, Limits(json_bytes_max=20_000))
        yield ProcessorBench(store, processor, Quarantine(processor), clock, Counted(tmp_path / "pmp.db"))


def enveloped(message: Message, message_id: str, *, reply_to: str = "answers") -> Envelope:
    body, content_type = encode(message)
    return Envelope(message_id, message.kind, "portal", body, content_type, reply_to=reply_to)


def ticket(name: str, message_id: str = "") -> Envelope:
    return enveloped(example_ticket(name), message_id or f"m-{name}")


def withdrawal(registration_id: str) -> Envelope:
    return enveloped(RegistrationWithdrawn(registration_id=registration_id), f"m-withdraws-{registration_id}")


def sealed(bench: ProcessorBench, secret: str, kind: type[Message], message_id: str) -> str:
    """The secret as the portal seals it now."""
    key = bench.processor.programme.vault.sealing_key
    return key.seal(secret, sender="portal", kind=kind.kind, message_id=message_id, sealed_at=bench.clock())


def registration(bench: ProcessorBench, registration_id: str) -> Envelope:
    message_id = f"m-{registration_id}"
    message = RegistrationSubmitted(
        registration_id=registration_id,
        email="ann@example.org",
        password=sealed(bench, "Secret!pass1", RegistrationSubmitted, message_id),
        role="Medical Marijuana Registry",
        applicant=Applicant(first_name="Ann", last_name="Lee", phone="555-0100", agency_name="Registry"),
        consent=Consent(terms_version="1", agreed_at=BEGIN),
    )
    return enveloped(message, message_id)
