"""What a transaction leaves to do after its commit: the answers that skip the outbox, and the log."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from itertools import starmap
from typing import Any

import structlog
from pydantic import JsonValue

from handlers.context import HandlerContext
from handlers.outcomes import Done
from handlers.registry import handlers
from messages.envelope import Envelope
from store.contract import Store
from store.engines.long_reads import long_reads
from workers.consumer.answers import accepted
from workers.infrastructure.logs import places

log = structlog.get_logger("pmp.process")


@dataclass(slots=True)
class Summary:
    """What one transaction did."""

    outcomes: list[tuple[str, str]] = field(default_factory=list)
    """The kind and the outcome of each message, for the log."""
    has_new_work: bool = False
    """Whether something is to be sent, or a deferred message is due."""
    private_answers: list[tuple[HandlerContext[Any, Any], Mapping[str, JsonValue] | None]] = field(default_factory=list)
    """The messages whose answers are sent right after the commit, with the result if it is known already."""
    unrecorded_answers: list[tuple[Envelope, str]] = field(default_factory=list)
    """The answers to messages that leave no record. They are sent right after the commit, too."""


async def send_replies(summary: Summary, store: Store, send: Callable[[Envelope, str], Awaitable[None]]) -> None:
    """Send the answers that are stored nowhere. If one is lost, its sender repeats the message and gets a new one."""

    async def reply(context: HandlerContext[Any, Any], result: Mapping[str, JsonValue] | None) -> None:
        policy = handlers()[context.envelope.kind].reply
        with _logging_loss(context.envelope):
            if result is None and (build_result := policy.build_result) is not None:
                with long_reads(policy.is_slow(context.message)):
                    result = await store.read(lambda tx: build_result(replace(context, tx=tx)))
            await send(context.envelope, accepted(context.envelope, Done(result)))

    if summary.private_answers:  # together, so that they wait for the store only once
        await asyncio.gather(*starmap(reply, summary.private_answers))
    for envelope, answer in summary.unrecorded_answers:
        with _logging_loss(envelope):
            await send(envelope, answer)


def log_outcomes(summary: Summary) -> None:
    """Write the log after the acknowledgement, which needs several turns of the loop."""

    def write() -> None:
        for (kind, outcome), number in sorted(Counter(summary.outcomes).items()):
            log.info("settled", kind=kind, outcome=outcome, messages=number)

    asyncio.get_running_loop().call_later(0.002, write)


@contextmanager
def _logging_loss(envelope: Envelope) -> Iterator[None]:
    try:
        yield
    except Exception as error:  # noqa: BLE001 - the message is committed, so this must not look like its failure
        log.warning("private_answer_lost", kind=envelope.kind, error=type(error).__name__, where=places(error))
