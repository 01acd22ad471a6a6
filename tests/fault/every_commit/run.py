"""Run the real services in turns on the doubles, and describe how everything ends."""

import asyncio
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import cache, partial

from handlers.context import ProgramSettings
from handlers.secrets.links import decrypt_links
from handlers.sweeps import sweeps
from messages.codec import Limits
from messages.envelope import Envelope
from messages.errors import BrokerAway, Transient
from tests.fault.every_commit.doubles import JOURNAL_KEYS, Broker, Database, FaultyMailServer, Injector
from tests.helpers.clock import Clock
from workers import factory
from workers.backlog.intake import Intake
from workers.backlog.sender_batches import SenderBatches
from workers.broker.topology import FILES
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.consumer.quarantine import Delivery, Quarantine
from workers.projection.projection import TreatmentsProjection
from workers.recovery.change_records import ChangeRecordWriter, JournaledStore
from workers.relay.mail import MailSender
from workers.relay.publish import OutboxPublisher
from workers.scheduler.scheduler import Scheduler
from workers.settings import load_settings

_LEASE_SECONDS = 120
_PAUSES_SECONDS = (1, 1, 65, 1, 130, 600)
"""The time after each round in which a fault may strike. The longer pauses let a retry become due, and a lease expire."""
_HEALING_SECONDS = (600, 1, 0)
"""The time after each of the last rounds, in which the services make up for the fault."""
_BOOKKEEPING_TABLE = re.compile(r"journal_|sqlite_|audit|attempt_log|outbox|projections|interval_runs|backlog_turns")
_BOOKKEEPING_COLUMN = re.compile(r"(_at|_until|ran_by|attempts|lost_turns|notices)$")
"""These tables and columns tell when and how often something was tried, which a fault rightly changes."""


@dataclass(frozen=True)
class Work:
    """What a run must get done: messages, by the round in which they arrive, or a scheduled job."""

    programme: ProgramSettings
    begins_at: datetime
    arrivals: Mapping[int, Sequence[Envelope]] = field(default_factory=dict)
    job: str | None = None


@cache
def _renderer():
    return factory.build_renderer(load_settings())


class Run:
    """Gives each service one turn in each round, so that the others work between a failure and its retry."""

    def __init__(self, work, connection, threads, fault=None):
        self._work, self._connection, self._threads = work, connection, threads
        self._clock = Clock(work.begins_at)
        self._injector = Injector(fault)
        self._store = Database(connection, self._injector)
        self._broker = Broker(self._injector)
        self._mail_server = FaultyMailServer(self._injector)
        self._queue = []
        self._process_count = 0
        self._is_healing = False
        self._start_process()

    async def play(self):
        """Play all rounds. Return the effects that came early enough for a fault to heal."""
        for number, seconds in enumerate(_PAUSES_SECONDS):
            self._queue += map(Delivery, self._work.arrivals.get(number, ()))
            await self._play_round(seconds)
        effects = list(self._injector.effects)
        self._is_healing = True
        for seconds in _HEALING_SECONDS:
            await self._play_round(seconds)
        return effects

    def describe_end(self):
        """Return what the outside has received, and the values in each column of the database."""
        [(newest_record,)] = self._query("SELECT note_no FROM journal_head")
        end = {
            "emails": Counter(self._mail_server.emails.values()),
            "events": Counter(self._broker.events.values()),
            "replies": self._broker.replies,
            "unacknowledged": len(self._queue),
            "unsent": sorted(map(tuple, self._query("SELECT name, state FROM outbox WHERE state <> 'sent'"))),
            # The first record only began the chain, before this run.
            "missing from the journal": set(range(2, newest_record + 1)) - self._broker.change_records,
        }
        for (table,) in self._query("SELECT name FROM sqlite_master WHERE type = 'table'"):
            if not _BOOKKEEPING_TABLE.match(table):
                end |= self._describe_table(table)
        return end

    def _describe_table(self, table):
        rows = self._query(f"SELECT * FROM {table}")
        columns = [column for column in (rows[0].keys() if rows else ()) if not _BOOKKEEPING_COLUMN.search(column)]
        return {table: len(rows)} | {f"{table}.{column}": Counter(row[column] for row in rows) for column in columns}

    def _query(self, statement):
        return self._connection.execute(statement).fetchall()

    async def _play_round(self, pause_seconds):
        for name in list(self._services):
            turn = self._injector.turn = asyncio.create_task(self._services[name](), name=name)
            await asyncio.wait([turn])
            with suppress(Transient, asyncio.CancelledError):
                turn.result()
            if self._injector.has_crashed:
                self._start_process()
        self._clock.now += timedelta(seconds=pause_seconds)

    def _start_process(self):
        """Build all services anew, so that a crash loses whatever they kept in memory."""
        self._injector.has_crashed = False
        self._process_count += 1
        name = f"app:{self._process_count}"
        journal = ChangeRecordWriter(self._store, JOURNAL_KEYS, self._clock, self._broker.append_to_journal, is_on=True)
        producers = self._build_scheduler(name) if self._work.job else self._build_worker(name, journal)
        self._services = producers | self._build_relay(name, journal) | {"journal": journal.run_once}

    def _build_scheduler(self, name):
        scheduler = Scheduler(self._store, self._work.programme, self._clock, name)
        return {"job": partial(scheduler.run_due, only=[sweeps()[self._work.job]], waits_for_reports=False)}

    def _build_worker(self, name, journal):
        programme = self._work.programme
        processor = Processor(self._store, programme, self._clock, self._threads, Limits(), journal=journal)
        quarantine = Quarantine(processor)
        return {
            "consumer": partial(self._consume, Intake(processor, FILES, quarantine.process)),
            "backlog": SenderBatches(quarantine, FILES, messages_max=10).run_once,
            "deferred": DeferredProcessor(processor, _LEASE_SECONDS).run_once,
            "projection": partial(self._project, TreatmentsProjection(self._store, programme, self._clock, name)),
        }

    async def _project(self, projection):
        """Do one step. A fault can leave work to the catch-up, whose many short steps the healing rounds finish."""
        while await projection.run_once() and self._is_healing and not await projection.is_done():
            pass

    def _build_relay(self, name, journal):
        programme = self._work.programme
        mail = MailSender(
            self._store, _renderer(), self._mail_server, self._clock, name, _LEASE_SECONDS,
            open_links=partial(decrypt_links, vault=programme.vault), policy=programme.policy, connections=1,
        )  # fmt: skip
        relay = OutboxPublisher(JournaledStore(journal), "", self._clock, leased_by=name, lease_seconds=_LEASE_SECONDS)
        relay._channel = self._broker
        return {"mail": mail.run_once, "relay": relay.run_once}

    async def _consume(self, intake):
        """Deliver the queue's messages. Like RabbitMQ, deliver them again unless they are acknowledged."""
        batch = self._queue
        if not batch:
            return
        self._queue = [replace(delivery, is_redelivered=True) for delivery in batch]
        await intake.receive(batch)
        with self._injector.around("acknowledgment", BrokerAway("Injected.")):
            self._queue = []
