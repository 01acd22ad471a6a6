"""Warn administrators of the delayed queues in which a withdrawal of access may be waiting (rules 20, 21)."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Final

from handlers.accounts.held_withdrawals import FAMILIES
from handlers.digest import DigestContext, DigestEntry
from handlers.program.dates import format_count
from store.operations import flow, paused, queue_samples
from store.operations.clocks import is_from_future

_QUEUES: Final = tuple(f"pmp.{family}" for family in FAMILIES)
_STARTUP: Final = timedelta(minutes=2)
"""After a stop of the whole site, the first heartbeat can come this long before the first samples."""


async def list_queue_tasks(context: DigestContext) -> list[DigestEntry]:
    """Return an urgent task for each delayed queue that may hold a withdrawal. We cannot see which ones it holds."""
    samples = await queue_samples.load(context.tx)
    paused_components = {pause.part for pause in await paused.pauses(context.tx)}
    now = await _find_present_time(context, samples.values())
    return [
        DigestEntry(
            f"The queue {queue} {delay}, so a suspension or revocation may be waiting",
            item=queue,
            since=context.policy.local_date(sample.watermark),
            is_urgent=True,
        )
        for queue, sample in samples.items()
        if queue in _QUEUES and (delay := _describe_delay(sample, now, is_paused=queue in paused_components))
    ]


async def _find_present_time(context: DigestContext, samples: Iterable[queue_samples.QueueSample]) -> datetime:
    """Return the time of the newest sample or heartbeat. A daily job's own time is midnight, and a preview's is in the future."""
    sampled_at = max((sample.sampled_at for sample in samples), default=context.now)
    latest_possible = context.now if context.includes_today else context.now + timedelta(days=1)
    heartbeats = [
        process.seen_at
        for process in await flow.list_processes(context.tx, since=sampled_at)
        if process.seen_at - process.started_at > _STARTUP and not is_from_future(process.seen_at, latest_possible)
    ]
    return max([sampled_at, *heartbeats])


def _describe_delay(sample: queue_samples.QueueSample, now: datetime, *, is_paused: bool) -> str | None:
    lateness = sample.find_lateness(now)
    if lateness == "unread":
        return "is not being read"
    messages = format_count(sample.message_count, "message")
    if is_paused and sample.message_count:
        return f"is paused with {messages}"
    return f"is far behind with {messages}" if lateness == "slow" else None
