"""A database, a broker and a mail server that fail at one chosen effect."""

import asyncio
import json
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from email import message_from_bytes
from typing import Literal, NamedTuple

from messages.errors import BrokerAway, StoreAway
from notifier.transport import Accepted, Temporary, Unknown
from store.engines.sqlite import SqliteTransaction
from workers.recovery.record_format import ChangeRecord

JOURNAL_KEYS = {"k": bytes(32)}


class Effect(NamedTuple):
    """A commit, journal write, publish, email or acknowledgment, such as the relay's second publish."""

    service: str
    operation: str
    occurrence: int


class Fault(NamedTuple):
    """A "lost" effect does not happen. Otherwise it does, but the caller gets an error, or its process ends."""

    effect: Effect
    mode: Literal["lost", "unconfirmed", "crash"]


@dataclass
class Injector:
    """Lists the effects of a run, and fails the one that ``fault`` names."""

    fault: Fault | None
    turn: asyncio.Task | None = None
    """The task of the service whose turn it is. It has the service's name, and a crash cancels it."""
    has_crashed: bool = False
    effects: list[Effect] = field(default_factory=list)

    @contextmanager
    def around(self, operation, error):
        """Run the block as one effect. If it is the chosen one, raise ``error`` before or after it."""
        if self.has_crashed:  # The cleanup that Python still runs must change nothing.
            raise error
        service = self.turn.get_name()
        occurrence = sum((effect.service, effect.operation) == (service, operation) for effect in self.effects)
        effect = Effect(service, operation, occurrence)
        self.effects.append(effect)
        mode = self.fault.mode if self.fault and self.fault.effect == effect else None
        if mode == "lost":
            raise error
        yield
        if mode == "crash":
            self.has_crashed = True
            self.turn.cancel()
        if mode:
            raise error


class Database:
    """A store on one SQLite connection. Only a transaction that writes counts as an effect.

    Its transactions are savepoints, so that the test can undo a whole run.
    """

    def __init__(self, connection, injector):
        self._connection, self._injector = connection, injector

    async def read(self, unit):
        return await unit(SqliteTransaction(self._connection))

    async def write(self, unit):
        tx = SqliteTransaction(self._connection)
        commit = self._injector.around(f"commit of {getattr(unit, 'func', unit).__qualname__}", StoreAway("Injected."))
        self._connection.execute("SAVEPOINT unit")
        is_committed = False
        try:
            result = await unit(tx)
            with commit if tx.writes else nullcontext():
                is_committed = True
        finally:
            if not is_committed:
                self._connection.execute("ROLLBACK TO unit")
            self._connection.execute("RELEASE unit")
        return result


class Broker:
    """The journal, and the relay's channel. Like a real receiver, it recognizes what it gets twice."""

    def __init__(self, injector):
        self._injector = injector
        self.change_records = set()
        self.events = {}
        """The type of each event, by its ID."""
        self.replies = set()
        """The message ID and the status of each final reply."""

    async def append_to_journal(self, box):
        with self._injector.around("journal write", BrokerAway("Injected.")):
            self.change_records.add(ChangeRecord.opened(box, JOURNAL_KEYS).no)
        return True

    async def basic_publish(self, body, properties, exchange, **_):
        with self._injector.around("publish", ConnectionError()):
            if exchange:
                self.events[properties.message_id] = properties.message_type
            elif (status := json.loads(body)["status"]) != "waiting":  # A retry may come too late to wait.
                self.replies.add((properties.correlation_id, status))

    async def open(self):
        return self

    async def get_underlay_channel(self):
        return self

    async def close(self):
        pass


class FaultyMailServer:
    """Keeps one email for each Message-ID, because an email may be sent twice after a crash."""

    def __init__(self, injector):
        self._injector = injector
        self.emails = {}
        """The type and the recipient of each email, by its Message-ID."""

    async def send(self, mail, before_final):
        await before_final()
        headers = message_from_bytes(mail.content)
        message_id = headers["Message-ID"].strip()
        try:
            with self._injector.around("email", OSError()):
                self.emails[message_id] = headers["X-PMP-Notice"], mail.recipient
        except OSError:
            return Unknown("Injected.") if message_id in self.emails else Temporary(451, "Injected.")
        return Accepted("250 OK")
