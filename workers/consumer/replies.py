"""The reply step: after a commit, send the replies that bypass the outbox table, and log the outcomes."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any

import structlog
from pydantic import JsonValue

from handlers.context import HandlerContext
from handlers.operations.operator_alerts import sanitize_kind
from handlers.outcomes import Done
from handlers.registry import handlers
from messages.envelope import Envelope
from store.contract import Store
from store.engines.long_reads import long_reads
from store.messaging.decisions import StoredDecision
from workers.consumer.answers import accepted
from workers.infrastructure.failure_log import Rejection
from workers.infrastructure.logs import list_frames

log = structlog.get_logger("pmp.process")

_LOG_DELAY_SECONDS = 0.002

type _Send = Callable[[Envelope, str], Awaitable[None]]
"""Sends a reply, as JSON, to the sender of a message."""


@dataclass(slots=True)
class Summary:
    """What one transaction did."""

    outcomes: list[tuple[str, str]] = field(default_factory=list)
    """The kind and the outcome of each message, for the log."""
    has_new_work: bool = False
    """Whether the relay has work: a message in the outbox, or a deferred message."""
    private_answers: list[tuple[HandlerContext[Any, Any], Mapping[str, JsonValue] | None]] = field(default_factory=list)
    """The messages whose replies are never stored, each with its result, or with None if the reply policy builds it later."""
    unrecorded_answers: list[tuple[Envelope, str]] = field(default_factory=list)
    """The messages that skip the inbox, each with its reply as JSON."""
    superseded_by: list[StoredDecision] = field(default_factory=list)
    """The later decisions because of which all or part of a message was not applied."""
    rejections: list[Rejection] = field(default_factory=list)
    """The messages that were answered with an error, for the log."""


async def send_replies(summary: Summary, store: Store, send: _Send) -> None:
    """Send the replies that are never stored. If one is lost, the sender repeats its message and gets a new one."""
    if summary.private_answers:  # They run concurrently, so that they wait for the store only once.
        await asyncio.gather(
            *(_send_private_reply(context, result, store, send) for context, result in summary.private_answers)
        )
    for envelope, answer in summary.unrecorded_answers:
        with _log_lost_reply(envelope):
            await send(envelope, answer)


async def _send_private_reply(
    context: HandlerContext[Any, Any], result: Mapping[str, JsonValue] | None, store: Store, send: _Send
) -> None:
    """Build a result unless the handler has, and send it. Then store what building it has asked for, which may be lost too."""
    policy = handlers()[context.envelope.kind].reply
    with _log_lost_reply(context.envelope):
        if result is None and (build_result := policy.build_result) is not None:
            with long_reads(policy.is_slow(context.message)):
                result = await store.read(lambda tx: build_result(replace(context, tx=tx)))
        await send(context.envelope, accepted(context.envelope, Done(result)))
        if context.writes_after_reply:
            await store.write(lambda tx: _write_after_reply(replace(context, tx=tx)))


async def _write_after_reply(context: HandlerContext[Any, Any]) -> None:
    for write in context.writes_after_reply:
        await write(context)


def log_outcomes(summary: Summary) -> None:
    """Log the outcomes after a short delay. The acknowledgment, which takes several event loop iterations, goes out first."""

    def write() -> None:
        counts = Counter((sanitize_kind(kind), outcome) for kind, outcome in summary.outcomes)
        for (kind, outcome), count in sorted(counts.items()):
            log.info("settled", kind=kind, outcome=outcome, messages=count)

    asyncio.get_running_loop().call_later(_LOG_DELAY_SECONDS, write)


@contextmanager
def _log_lost_reply(envelope: Envelope) -> Iterator[None]:
    try:
        yield
    except Exception as error:  # noqa: BLE001 - the message is committed, so this must not look like its failure
        log.warning("private_answer_lost", kind=envelope.kind, error=type(error).__name__, where=list_frames(error))
