"""Check regularly that RabbitMQ accepts messages and routes them to our queues.

A message that it refuses or does not route never reaches the store, so no other check would notice. Each check reports a text
to ``FailureTracker``, which raises an operator alert, or None, which clears it.
"""

import asyncio
import secrets
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

from aio_pika import Message
from aio_pika.abc import AbstractChannel
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, ChannelNotFoundEntity
from pydantic import TypeAdapter, ValidationError

from messages.errors import PmpError
from store.operations.intake import Check, format_intake_key
from store.recovery import unrouted
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.broker.definitions import CANARY_PREFIX
from workers.broker.management import Management
from workers.broker.routing import is_queue_missing, list_missing_bindings
from workers.broker.snapshot import QueueState
from workers.broker.topology import plan_topology
from workers.infrastructure.service_loop import FailureTracker

CHECK_SECONDS: Final = 20.0
_ANSWER_SECONDS = 10.0
_FULL_FRACTION = 0.8
"""A quorum queue that was full refuses messages until it is back at this share of its limit."""
_MESSAGES_THAT_MAY_FILL_QUEUE = 500
"""About this many of the largest files fill their queue. A queue of unknown size is reported from this length on."""


class _QueueUsage(QueueState):
    message_bytes_ready: int | None = None
    """None if the broker collects no statistics."""

    def is_full(self, waiting: int) -> bool:
        """Return whether the waiting messages are near a limit of the queue."""
        usage_by_limit = {"max-length": waiting, "max-length-bytes": self.message_bytes_ready or 0}
        for key, usage in usage_by_limit.items():
            limit = self.applied(key)  # This is the effective value, from the queue's arguments and policies.
            if isinstance(limit, int) and usage >= limit * _FULL_FRACTION:
                return True
        return False


_QUEUE_USAGE_LIST = TypeAdapter(tuple[_QueueUsage, ...])


@dataclass(frozen=True, slots=True)
class _MissingQueue:
    name: str


@dataclass(frozen=True, slots=True)
class _BrokerFailure:
    text: str


type _QueueDepths = Mapping[str, int]
type _ProbeResult = _QueueDepths | _MissingQueue | _BrokerFailure
_NO_CONFIRM = _BrokerFailure("RabbitMQ is not confirming messages, possibly because of a disk or memory alarm")


class IntakeCheck:
    """Publishes a test message, and looks for missing routes and full queues. ``failures`` takes the results to the store."""

    def __init__(self, amqp_url: str, management: Management | None, failures: FailureTracker) -> None:
        self._management = management
        self._failures = failures
        self._channel = PublishingChannel(amqp_url, name="pmp intake check", prepare=self._declare_sink)
        self._sink = ""
        self._was_route_missing = False
        self._pending_probe: asyncio.Task[_ProbeResult] | None = None
        """A probe that hangs is kept instead of restarted, because RabbitMQ does not notice when a blocked connection closes."""

    async def run_once(self) -> int:
        """Check once. Return 0, so that the service loop sleeps."""
        match await self._wait_for_probe():
            case _BrokerFailure(text):
                await self._report("broker", text)
                await self._keep("routing", "queues", "unchecked")
            case _MissingQueue(name):
                await self._report("broker", None)
                await self._track_routing(f"The queue {name} is missing")
                await self._keep("queues", "unchecked")
            case depths:
                await self._report("broker", None)
                await self._check_bindings()
                await self._check_queues(depths)
        return 0

    async def close(self) -> None:
        """Cancel a pending probe, and close the connection."""
        if self._pending_probe is not None:
            self._pending_probe.cancel()
            await asyncio.wait([self._pending_probe])
        await self._channel.close()

    async def _declare_sink(self, channel: AbstractChannel) -> None:
        """Declare a queue that keeps nothing. A message without a queue would count as unroutable in RabbitMQ's metrics."""
        self._sink = CANARY_PREFIX + secrets.token_hex(8)
        await channel.declare_queue(self._sink, exclusive=True, arguments={"x-max-length": 0})

    async def _wait_for_probe(self) -> _ProbeResult:
        if self._pending_probe is None:
            self._pending_probe = asyncio.create_task(self._probe_broker())
        probe = self._pending_probe
        await asyncio.wait([probe], timeout=_ANSWER_SECONDS)
        if not probe.done():
            return _NO_CONFIRM
        self._pending_probe = None
        return probe.result()

    async def _probe_broker(self) -> _ProbeResult:
        """Publish a test message, and count the ready messages in each queue."""
        depths = {}
        try:
            with cancellation_as_broker_away():
                channel = await self._channel.open()
                # The type only labels this as a test message, like those of `pmp doctor`. The sink queue discards it.
                await channel.default_exchange.publish(Message(b"?", type="doctor.canary"), self._sink)
                for queue in plan_topology().queues:  # These are all the queues that the workers need.
                    try:
                        declared = await channel.declare_queue(queue.name, passive=True)
                    except ChannelNotFoundEntity as refusal:
                        if is_queue_missing(refusal):
                            return _MissingQueue(queue.name)
                        return _BrokerFailure(f"The queue {queue.name} is unavailable")
                    depths[queue.name] = declared.declaration_result.message_count or 0
        except PmpError as error:  # Our own errors have texts that are written for operators.
            return _BrokerFailure(str(error).removesuffix("."))
        except (AMQPError, ChannelInvalidStateError, OSError) as error:
            await self._channel.close()
            return _BrokerFailure(f"RabbitMQ did not accept a test message ({type(error).__name__})")
        return depths

    async def _check_bindings(self) -> None:
        """Report the queues that lack a binding. Only the management API shows bindings."""
        if self._management is None:
            await self._track_routing(None)
            return
        try:
            bindings = await self._management.list_queue_bindings()
        except PmpError:
            await self._keep("routing")
            return
        queues = ", ".join(sorted({binding.queue for binding in list_missing_bindings(plan_topology(), bindings)}))
        await self._track_routing(f"These queues are missing a binding: {queues}" if queues else None)

    async def _track_routing(self, failure: str | None) -> None:
        """Report a missing route. With a journal, the alert lasts until `pmp recover` has brought back its messages.

        Like the alert itself, that takes two failed checks in a row, so that a moment's gap leaves no lasting alert.
        """
        store = self._failures.store
        is_confirmed = failure is not None and self._was_route_missing
        self._was_route_missing = failure is not None
        if is_confirmed:
            await store.write(lambda tx: unrouted.require_recovery(tx, self._failures.clock()))
        elif failure is None and await store.read(unrouted.is_recovery_due):
            failure = "The routing is repaired, but `pmp recover` has not brought back the messages that no queue got"
        await self._report("routing", failure)

    async def _check_queues(self, depths: _QueueDepths) -> None:
        """Report the queues that are nearly full, and the long ones whose size in bytes is unknown."""
        usage_by_queue = await self._load_queue_usage() if any(depths.values()) else {}
        full = []
        unchecked = []
        for name, depth in depths.items():
            usage = usage_by_queue.get(name)
            if usage is None:
                if depth >= _MESSAGES_THAT_MAY_FILL_QUEUE:
                    unchecked.append(name)
            elif depth and usage.is_full(depth):
                full.append(name)
        if unchecked and not full:
            await self._keep("queues")
        else:
            await self._report("queues", f"These queues are full or nearly full: {', '.join(full)}" if full else None)
        await self._report(
            "unchecked",
            f"These queues have a large backlog and may be full: {', '.join(unchecked)}" if unchecked else None,
        )

    async def _load_queue_usage(self) -> Mapping[str, _QueueUsage]:
        """Return the queues whose size and limits the management API tells. AMQP tells neither."""
        if self._management is not None:
            with suppress(PmpError, ValidationError):
                answer = await self._management.ask("GET", f"queues/{quote(self._management.vhost, safe='')}")
                queues = _QUEUE_USAGE_LIST.validate_json(answer)
                return {queue.name: queue for queue in queues if queue.message_bytes_ready is not None}
        return {}

    async def _report(self, check: Check, failure: str | None) -> None:
        component = format_intake_key(check, self._failures.machine)
        await self._failures.report(component, failure)

    async def _keep(self, *checks: Check) -> None:
        for check in checks:
            await self._failures.keep(format_intake_key(check, self._failures.machine))
