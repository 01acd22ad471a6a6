"""Publish the events and answers of the outbox. RabbitMQ confirms each message.

All messages of one call are settled in one transaction. A process that is killed before publishes them again with the same
``message_id``, so receivers recognise them. Groups of 100 were 25 to 45 % slower: the confirms come together, and each further
commit only adds waiting time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

import aio_pika
import structlog
from aio_pika.abc import AbstractExchange
from aio_pika.exceptions import AMQPError, ChannelPreconditionFailed, DeliveryError, PublishError

from messages.envelope import JSON
from messages.errors import BrokerAway, Misconfigured
from store.contract import Store
from store.messaging import inbox, outbox
from store.messaging.outbox import Channel, LeasedMessage, SendingOutcome
from workers.broker.channel import PublishingChannel
from workers.broker.connection import as_broker_away
from workers.broker.topology import EVENTS
from workers.infrastructure.logs import places
from workers.infrastructure.metrics import count_left

log = structlog.get_logger("pmp.sending")

_LEASED_MAX = 500
_CONFIRM_SECONDS = 10.0
_DIRECT_REPLY = "amq.rabbitmq.reply-to."
_BROKER_NAMED = "amq.gen-"
_OURS = "pmp."  # the queues of the workers begin with it
_CLOSED = "RabbitMQ closed the channel because of one message"
_FULL = "a queue is full"
_PAUSE_SECONDS_FIRST, _PAUSE_SECONDS_MAX = 1.0, 60.0  # when a queue has room again, its answers come within a minute
_SUBSCRIBER_FULL = "the queue of a subscriber is full; the other subscribers have the event"
_EVENT_REPEATS = (timedelta(seconds=10), timedelta(minutes=10))
"""The waits before an event is published again. They are few, because each time all other subscribers get a copy."""
_SHORT_BYTES_MAX = 255  # the limit of AMQP for a routing key and a correlation_id


class _Pause(NamedTuple):
    """A pause of one destination."""

    seconds: float
    until: datetime


class OutboxPublisher:
    """Publishes the events and answers that are due, over its own connection.

    ``legacy`` names the broker users whose answers may go to a queue that RabbitMQ named.
    """

    def __init__(
        self,
        store: Store,
        amqp_url: str,
        clock: Callable[[], datetime],
        *,
        leased_by: str,
        lease_seconds: float,
        legacy: Collection[str] = (),
    ) -> None:
        self._legacy = legacy
        self._last_before_upgrade: int | None = None
        self._store = store
        self._clock = clock
        self._leased_by = leased_by
        self._lease = timedelta(seconds=lease_seconds)
        self._channel = PublishingChannel(amqp_url, name="pmp publisher")
        self._single_sends_left = 0
        """So many messages are published one by one. RabbitMQ closed the channel because of one of them, and this shows which."""
        self._pauses: dict[tuple[Channel, str], _Pause] = {}
        """Pauses of reply queues that are full."""

    async def run_once(self) -> int:
        """Publish what is due. Return how many messages were leased.

        Raises:
            BrokerAway: the messages are due again at once.
        """
        if self._last_before_upgrade is None:
            self._last_before_upgrade = await self._store.read(inbox.last_before_upgrade)
        return await self._publish_due("event") + await self._publish_due("answer")

    async def _publish_due(self, channel: Channel) -> int:
        now = self._clock()
        leased = await self._store.write(
            lambda tx: outbox.lease(
                tx,
                channel,
                now=now,
                leased_until=now + self._lease,
                leased_by=self._leased_by,
                most=1 if self._single_sends_left else _LEASED_MAX,
                resting=[where for (of, where), pause in self._pauses.items() if of == channel and now < pause.until],
            )
        )
        if not leased:
            return 0
        try:
            opened = await self._channel.open()
        except (BrokerAway, Misconfigured) as error:  # the login worked before, so the broker may be restarting
            await self._settle([self._due(one, "RabbitMQ is away") for one in leased])
            raise BrokerAway(str(error)) from error
        exchange = opened.default_exchange if channel == "answer" else await opened.get_exchange(EVENTS, ensure=False)
        settled = await asyncio.gather(*(self._publish(one, exchange) for one in leased))
        await self._settle(settled)
        count_left(channel, (one.state for one in settled))
        self._pause_full_queues(leased, settled)
        is_closed = any(one.reply == _CLOSED for one in settled)
        is_away = [one for one in settled if one.state == "due" and one.reply not in {_FULL, _SUBSCRIBER_FULL}]
        self._single_sends_left = len(is_away) if is_closed else max(self._single_sends_left - 1, 0)
        if is_away:
            await self.close()
            raise BrokerAway("RabbitMQ did not confirm in time.")
        return len(leased)

    def _pause_full_queues(self, leased: Sequence[LeasedMessage], settled: Sequence[SendingOutcome]) -> None:
        """Pause each destination with a full queue. The pause doubles while the queue accepts nothing."""
        ends: dict[tuple[Channel, str], set[str]] = {}
        for one, end in zip(leased, settled, strict=True):
            ends.setdefault((one.channel, one.destination), set()).add(end.reply)
        for place, replies in ends.items():
            last = self._pauses.pop(place, None)
            if _FULL in replies:
                took_nothing = len(replies) == 1
                seconds = min(last.seconds * 2, _PAUSE_SECONDS_MAX) if last and took_nothing else _PAUSE_SECONDS_FIRST
                self._pauses[place] = _Pause(seconds, self._clock() + timedelta(seconds=seconds))
                log.warning("queue_is_full", role="publish")

    async def _settle(self, settled: list[SendingOutcome]) -> None:
        now = self._clock()
        await self._store.write(lambda tx: outbox.settle_all(tx, settled, self._leased_by, now))

    async def _publish(self, leased: LeasedMessage, exchange: AbstractExchange) -> SendingOutcome:
        is_answer = leased.channel == "answer"
        why_not = (
            why_refused(leased.destination, leased.sender, is_legacy=self._is_legacy(leased)) if is_answer else None
        )
        if why_not is not None:
            return self._refused(leased, why_not)
        message = _message(leased)
        # A direct reply-to is not a queue. RabbitMQ would return a mandatory message although it has delivered it.
        is_mandatory = is_answer and not leased.destination.startswith(_DIRECT_REPLY)
        try:
            with as_broker_away():
                await exchange.publish(message, leased.destination, mandatory=is_mandatory, timeout=_CONFIRM_SECONDS)
        except PublishError:  # the receiver is gone; the answer stays in the store
            return self._refused(leased, "the queue in reply_to does not exist")
        except ChannelPreconditionFailed:  # one of the messages, perhaps too large for this broker
            return (
                self._refused(leased, "RabbitMQ refuses it") if self._single_sends_left else self._due(leased, _CLOSED)
            )
        except (DeliveryError, AMQPError, BrokerAway, OSError, TimeoutError, RuntimeError) as error:
            # RabbitMQ refuses a message when a queue with x-overflow=reject-publish is full.
            return self._full(leased) if isinstance(error, DeliveryError) else self._due(leased, type(error).__name__)
        except Exception as error:  # noqa: BLE001 - one message must not stop the others
            log.error("publishing_failed", outbox=leased.no, error=type(error).__name__, where=places(error))
            return self._refused(leased, f"it cannot be published: {type(error).__name__}")
        return SendingOutcome(leased.no, "sent", leased.attempts + 1, self._clock(), "confirmed")

    def _full(self, leased: LeasedMessage) -> SendingOutcome:
        """Let an answer wait for room. Repeat an event twice, then leave it to an operator. Later events do not wait for it."""
        if leased.channel == "answer":
            return self._due(leased, _FULL)
        if leased.attempts >= len(_EVENT_REPEATS):
            return self._refused(leased, _SUBSCRIBER_FULL)
        due_at = self._clock() + _EVENT_REPEATS[leased.attempts]
        return SendingOutcome(leased.no, "due", leased.attempts + 1, due_at, _SUBSCRIBER_FULL)

    def _is_legacy(self, leased: LeasedMessage) -> bool:
        is_from_before_upgrade = leased.seq is not None and leased.seq <= (self._last_before_upgrade or 0)
        return is_from_before_upgrade or leased.sender in self._legacy

    def _refused(self, leased: LeasedMessage, why: str) -> SendingOutcome:
        log.warning("not_published", outbox=leased.no, reason=why)
        return SendingOutcome(leased.no, "refused", leased.attempts + 1, self._clock(), why)

    def _due(self, leased: LeasedMessage, why: str) -> SendingOutcome:
        return SendingOutcome(leased.no, "due", leased.attempts, self._clock(), why)

    async def close(self) -> None:
        """Close the connection. The next call opens a new one."""
        await self._channel.close()


def _message(leased: LeasedMessage) -> aio_pika.Message:
    about = leased.correlation_id
    return aio_pika.Message(
        leased.facts_json.encode(),
        # The time makes it unique. After a backup was restored, the numbers begin again there.
        message_id=f"pmp-{leased.no}-{int(leased.created_at.timestamp())}",
        type=leased.name,
        content_type=JSON,
        # An escaped id may be too long here. Then only the answer's body has it, because a shortened id would be wrong.
        correlation_id=about if about is not None and _is_short(about) else None,
        timestamp=leased.created_at,
        app_id="pmp",
        delivery_mode=aio_pika.DeliveryMode.PERSISTENT,
    )


def why_refused(reply_to: str, sender: str, *, is_legacy: bool = False) -> str | None:
    """Return why no answer can go there, or None. A sender may not direct answers to the queue of another user.

    The name that RabbitMQ gives to a queue does not tell whose it is. So only a legacy publisher may use one.
    """
    if reply_to.startswith(_OURS):
        return "reply_to names a queue of the workers"
    if not _is_short(reply_to):
        return "reply_to is too long for AMQP"
    if reply_to == sender or reply_to.startswith((_DIRECT_REPLY, f"{sender}.")):
        return None
    if reply_to.startswith(_BROKER_NAMED):
        return None if is_legacy else "reply_to names a queue that RabbitMQ named. PMP_LEGACY_PUBLISHERS allows that"
    return "reply_to names a queue of another user. Its name must begin with the sender's user name and a dot"


def _is_short(text: str) -> bool:
    return len(text.encode()) <= _SHORT_BYTES_MAX
