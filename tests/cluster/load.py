"""A portal that publishes all the time, and a check that each message had its effects once and in order.

The check reads the tables itself.
"""

import asyncio
import itertools
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import asyncpg

from messages.errors import BrokerAway, Misconfigured
from messages.message import Message
from messages.ticket import TicketOpened
from tests.cluster.machines import HERE
from tests.cluster.servers import primary
from tests.helpers import sequences
from tests.helpers.mail_sink import MailSink
from workers.client import Publisher

_EFFECTS = """
SELECT i.message_id, i.state, i.settled_at,
    (SELECT count(*) FROM tickets t WHERE t.ticket_id = i.message_id) AS tickets,
    (SELECT count(*) FROM outbox o WHERE o.seq = i.seq AND o.channel = 'mail') AS mails,
    (SELECT count(*) FROM outbox o WHERE o.seq = i.seq AND o.channel = 'event' AND o.state = 'sent') AS events
FROM inbox i WHERE i.kind = 'ticket.opened'
"""


class Mailbox(MailSink):
    """The mail server of the cluster. It notes when the first email to each person came."""

    arrived: dict[str, float]

    @property
    def host(self) -> str:
        """Listen for the other machines."""
        return HERE

    def keep(self, envelope: Any) -> None:
        """Keep the email."""
        MailSink.keep(self, envelope)
        for recipient in envelope.rcpt_tos:
            self.arrived.setdefault(recipient.partition("@")[0], time.time())


@dataclass(slots=True)
class Load:
    """Publishes tickets, and knows what must have happened."""

    amqp_url: str
    mailbox: Mailbox
    per_second: int
    published: dict[str, float] = field(default_factory=dict)
    """When each ticket was first published."""
    confirmed: set[str] = field(default_factory=set)
    endings: dict[str, float] = field(default_factory=dict)
    """What each sequence of steps must lead to, and when its first step was published."""

    async def run(self) -> None:
        """Publish until cancelled. Each ticket is published again with the same id until RabbitMQ confirms it."""
        publisher = Publisher(self.amqp_url, app_id="portal")
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._publish_sequences(publisher))
            while True:
                tasks.create_task(self._publish(publisher, f"t{len(self.published):05}"))
                await asyncio.sleep(1 / self.per_second)

    async def _publish(self, publisher: Publisher, name: str) -> None:
        self.published[name] = time.time()
        ticket = TicketOpened(
            ticket_id=name, category="low", requester_name="Bo Lee", requester_email=f"{name}@example.org",
            subject="A question", description="It does not open.",
        )  # fmt: skip
        await self._until_confirmed(publisher, ticket, name)

    async def _publish_sequences(self, publisher: Publisher) -> None:
        """Publish each step as soon as RabbitMQ has confirmed the one before it."""
        await self._until_confirmed(publisher, sequences.register_pharmacy(["pmp"]).message, "pharmacy")
        while not self.mailbox.mails:  # The workers have begun, so the pharmacy is registered.
            await asyncio.sleep(1)
        for number in itertools.count():
            for sequence in sequences.without_accounts(f"order{number}-"):
                self.endings[sequence.ending] = time.time()
                for place, step in enumerate(sequence.steps):
                    await self._until_confirmed(publisher, step.message, f"{sequence.name}.{place}")
                await asyncio.sleep(1)

    async def wrong_endings(self, before: float) -> list[str]:
        """Return the missing endings of the sequences that began before this moment."""
        async with primary() as connection:
            found = {row[0] for row in await connection.fetch(sequences.ENDINGS.format(prefix="order"), timeout=20)}
        return [ending for ending, at in self.endings.items() if at < before and ending not in found]

    async def _until_confirmed(self, publisher: Publisher, message: Message, name: str) -> None:
        while name not in self.confirmed:
            try:
                await publisher.publish(message, message_id=name)
                self.confirmed.add(name)
            except BrokerAway, Misconfigured:
                await asyncio.sleep(0.5)

    async def is_calm(self) -> bool:
        """Return whether all tickets are done, except for those of the last three seconds."""
        return bool(self.mailbox.mails) and not list(self.faults(time.time() - 3, await self.effects()))

    async def effects(self) -> Mapping[str, asyncpg.Record]:
        """Return the row of each message that the workers have handled."""
        async with primary() as connection:
            return {row["message_id"]: row for row in await connection.fetch(_EFFECTS, timeout=20)}

    def faults(self, before: float, effects: Mapping[str, asyncpg.Record]) -> Iterator[str]:
        """Name what is lost or doubled of the tickets that were published before this moment."""
        ids = defaultdict[str, set[str]](set)
        for mail in self.mailbox.mails:
            ids[mail.recipient.partition("@")[0]].add(mail.message_id)
        for name in [name for name, at in self.published.items() if at < before]:
            row = effects.get(name)
            found = row and (row["state"], row["tickets"], row["mails"], row["events"], len(ids[name]))
            if name not in self.confirmed or found != ("done", 1, 1, 1, 1):
                yield f"{name}: {found or 'lost'}"

    def pause(self, begin: float, end: float, effects: Mapping[str, asyncpg.Record]) -> tuple[float, float, float]:
        """Return the longest time without a stored message, and how long the slowest message and email took."""
        ended = {
            name: datetime.fromisoformat(row["settled_at"]).timestamp()
            for name, row in effects.items()
            if row["settled_at"]
        }
        arrived = self.mailbox.arrived
        moments = sorted([begin, end, *(at for at in ended.values() if begin < at < end)])
        names = [name for name, at in self.published.items() if begin - 5 < at < end and name in ended]
        return (
            max(later - earlier for earlier, later in itertools.pairwise(moments)),
            max((ended[name] - self.published[name] for name in names), default=0.0),
            max((arrived[name] - self.published[name] for name in names if name in arrived), default=0.0),
        )

    def repeated_mails(self) -> int:
        """Return how many emails came again under their Message-ID."""
        return sum(number - 1 for number in Counter(mail.message_id for mail in self.mailbox.mails).values())
