"""Describe what is failing, as rows of the administrators' daily digest."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from handlers.digest import DigestContext, DigestEntry, format_times
from handlers.operations._section_alerts import SECTION_UNAVAILABLE
from handlers.operations.alert_checks import UPLOAD_ALERTS
from handlers.operations.alert_keys import COMPONENT_FAILS, describe_component, parse_alert_key, parse_job_component
from handlers.operations.component_failures import is_confirmed, select_current
from handlers.program.dates import format_count
from messages.values.date_display import format_date
from store.contract import format_db_timestamp
from store.operations import failures, flow, queue_samples
from store.operations.failures import Failure
from store.operations.flow import Process
from store.operations.overview import FailureGroup, OutboxCount

_UNSENT_STATE_TEXTS: Final = {"held": "on hold", "refused": "rejected"}


def describe_dead_letters(cause: FailureGroup, context: DigestContext) -> DigestEntry:
    """Return the row for the dead letters with one cause."""
    text = f"{format_count(cause.count, 'message')} of type {cause.kind} failed with error {cause.code}"
    text += _format_age(cause, context)
    since = context.policy.local_date(cause.oldest_at)
    newest = format_db_timestamp(cause.newest_at)
    return DigestEntry(text, task=cause.cause, newest=newest, number=cause.count, since=since)


def describe_unsent_emails(emails: OutboxCount, context: DigestContext) -> DigestEntry:
    """Return the row for the emails in one state."""
    state = _UNSENT_STATE_TEXTS.get(emails.state, emails.state)
    text = f"{format_count(emails.count, 'email')} {state}{_format_age(emails, context)}"
    since = context.policy.local_date(emails.oldest_at) if emails.oldest_at else None
    return DigestEntry(text, task=emails.state, newest=emails.newest_at, number=emails.count, since=since)


def _format_age(group: FailureGroup | OutboxCount, context: DigestContext) -> str:
    return "" if context.is_dashboard else f" (oldest: {context.ago(group.oldest_at or context.now)})"


async def list_failing_components(context: DigestContext) -> list[DigestEntry]:
    """Return a row for each component or health check that is still failing."""
    since = context.since_last.start
    processes = await flow.list_processes(context.tx, since=since)
    now = _estimate_time(context, processes)
    relay_delay = failures.measure_relay_delay(await queue_samples.load(context.tx), now)
    stored = await failures.list_lasting(context.tx, after=since, relay_delay=relay_delay)
    return [
        _describe_failure(failure, context)
        for failure in select_current(stored, processes, now)
        if _is_task(failure, now, relay_delay)
    ]


def _estimate_time(context: DigestContext, processes: Sequence[Process]) -> datetime:
    """Return the current time. The email's job sees the beginning of its day, so it takes that day's last heartbeat."""
    if context.is_dashboard:
        return context.now
    heartbeats = [
        process.seen_at for process in processes if context.policy.local_date(process.seen_at) == context.today
    ]
    return max([context.now, *heartbeats])


def _is_task(failure: Failure, now: datetime, relay_delay: timedelta) -> bool:
    """Return False for a health check that raises no alert, such as that of a stopped process."""
    alert = parse_alert_key(failure.part).alert
    if alert == SECTION_UNAVAILABLE:
        return False
    return alert == COMPONENT_FAILS or alert in UPLOAD_ALERTS or is_confirmed(failure, now, relay_delay)


def _describe_failure(failure: Failure, context: DigestContext) -> DigestEntry:
    since = context.policy.local_date(failure.since_at)
    job = parse_job_component(failure.part)
    subject = f"The scheduled job “{job}”" if job else f"The component “{describe_component(failure.part)}”"
    text = f"{subject} has failed {format_times(failure.failures)} since {format_date(since)}"
    text += f" (error: {failure.error.removesuffix('.')})"
    return DigestEntry(
        text, task=failure.part, newest=format_db_timestamp(failure.since_at), since=since, is_urgent=True
    )
