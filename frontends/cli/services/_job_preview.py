"""`pmp sweep --dry-run --show`: show who gets which of a job's emails on a date."""

import asyncio
import json
from dataclasses import dataclass, replace
from datetime import date, timedelta

from pydantic_core import to_json

from frontends.cli.output import print_line, print_wrapped
from handlers.program.dates import format_count
from handlers.program.schedule import JOBS
from handlers.secrets.links import hide_link_secrets
from handlers.sweeps import AnySweep
from messages.errors import PmpError
from messages.message import normalize_address
from messages.values.date_display import format_date
from notifier.render import Renderer, build_preview
from store.accounts import accounts
from store.messaging import address_pauses, outbox
from store.messaging.outbox import OutgoingMessage
from store.operations import job_emails, sweep_runs
from store.operations.job_emails import JobEmail
from workers.projection.projection import TreatmentsProjection
from workers.scheduler.scheduler import Scheduler

_PROJECTION_WAIT_SECONDS = 10
"""Fills that were just accepted need about a second to become treatments."""


@dataclass(frozen=True, slots=True)
class _ShownEmail:
    """An email as its recipient would read it, but without the secrets of its links."""

    notice: str
    to: str
    state: str | None
    is_suppressed: bool
    subject: str = ""
    text: str = ""
    error: str | None = None
    """Why the email cannot be shown."""


@dataclass(frozen=True, slots=True)
class JobPreview:
    """The first of a job's emails for a date, and what the reader must know about them."""

    emails: list[_ShownEmail]
    email_count: int
    cautions: list[str]


async def preview_job(
    scheduler: Scheduler, job: AnySweep, day: date, renderer: Renderer, *, recipient: str, limit: int
) -> tuple[list[OutgoingMessage], JobPreview]:
    """Return the notifications of a dry run, and the emails of that date. An empty ``recipient`` selects everybody."""
    cautions = await _list_cautions(scheduler, job, day)
    notifications = await scheduler.rehearse_notifications(job, day)
    emails = await _list_emails(scheduler, job, day, notifications)
    selected = [email for email in emails if not recipient or _is_addressed_to(email, recipient)]
    if emails and not selected:
        cautions.append(await _explain_no_match(scheduler, recipient, other_count=len(emails)))
    first_emails = sorted(selected, key=lambda email: (normalize_address(email.destination), email.key))[:limit]
    shown = await _render_all(scheduler, renderer, first_emails, day)
    return notifications, JobPreview(shown, len(selected), cautions)


def _is_addressed_to(email: JobEmail, recipient: str) -> bool:
    return normalize_address(email.destination) == normalize_address(recipient)


async def _explain_no_match(scheduler: Scheduler, recipient: str, *, other_count: int) -> str:
    account = await scheduler.store.read(lambda tx: accounts.find_by_address(tx, recipient))
    advice = "This account gets none on that date." if account else "Check the spelling of --to."
    return f"Other addresses get {format_count(other_count, 'email')}. {advice}"


async def _render_all(scheduler: Scheduler, renderer: Renderer, emails: list[JobEmail], day: date) -> list[_ShownEmail]:
    addresses = {normalize_address(email.destination) for email in emails}
    sent_at = max(scheduler.clock(), scheduler.programme.policy.day_begins(day))
    suppressed = await scheduler.store.read(lambda tx: address_pauses.select_paused(tx, addresses, sent_at))
    return [
        _render(renderer, email, is_suppressed=normalize_address(email.destination) in suppressed) for email in emails
    ]


async def _list_cautions(scheduler: Scheduler, job: AnySweep, day: date) -> list[str]:
    cautions = []
    days_ahead = (day - scheduler.programme.policy.local_date(scheduler.clock())).days
    if days_ahead > 1 and JOBS[job.name].builds_on_earlier_runs:
        cautions.append(
            "This job's preview is reliable only through tomorrow, because it ignores the runs in between. "
            "It may omit emails, or show some that will be sent on another day or not at all."
        )
    if days_ahead > 0:
        cautions.append("This assumes that the stored data does not change until then.")
    if await scheduler.store.read(lambda tx: sweep_runs.has_run(tx, job.name, day)):
        cautions.append("The job has already run for this date, so it will not send an email that is not queued.")
    if JOBS[job.name].reads_projection and not await _wait_for_projection(scheduler):
        cautions.append("Some records are still awaiting projection, so emails may be missing. See `pmp status`.")
    return cautions


async def _wait_for_projection(scheduler: Scheduler) -> bool:
    projection = TreatmentsProjection(
        scheduler.store, scheduler.programme, clock=scheduler.clock, machine=scheduler.machine
    )
    for _ in range(_PROJECTION_WAIT_SECONDS):
        if await projection.is_done():
            return True
        await asyncio.sleep(1)
    return False


async def _list_emails(
    scheduler: Scheduler, job: AnySweep, day: date, notifications: list[OutgoingMessage]
) -> list[JobEmail]:
    """Return the emails that the job has queued for a date, and those that it would add.

    A dry run alone would miss the email about a suspension that the job has already made. It would also repeat an email such
    as "Your password has expired", which the job requests daily although the outbox takes it only once.
    """
    programme = scheduler.programme
    planned = {mail.key: mail for mail in notifications if mail.channel == "mail" and mail.key}
    since = programme.policy.day_begins(day)
    queued = await scheduler.store.read(
        lambda tx: job_emails.list_queued(tx, job.name, day, since=since, keys=programme.audit_keys, including=planned)
    )
    stored = await scheduler.store.read(lambda tx: outbox.load_series(tx, list(planned)))
    taken_keys: set[str | None] = {email.key for email in stored}
    is_future_day = since > scheduler.clock()
    if is_future_day:  # By then the outbox will also have the previous day's emails.
        taken_keys.update(email.key for email in await scheduler.rehearse_notifications(job, day - timedelta(days=1)))
    return queued + [
        JobEmail(mail.name, mail.destination, key, to_json(mail.facts).decode(), state=None)
        for key, mail in planned.items()
        if key not in taken_keys
    ]


def _render(renderer: Renderer, email: JobEmail, *, is_suppressed: bool) -> _ShownEmail:
    shown = _ShownEmail(email.name, email.destination, email.state, is_suppressed)
    variables = json.loads(email.facts_json)
    if email.state == "sent" and not variables:
        return replace(shown, error="Its content was deleted after the retention period.")
    try:
        preview = build_preview(renderer.preview(email.name, hide_link_secrets(variables)))
    except PmpError as error:
        return replace(shown, error=str(error))
    return replace(shown, subject=preview.subject, text=preview.text.rstrip())


def print_preview(name: str, day: date, preview: JobPreview) -> None:
    """Print the emails, and then a summary, which stays on the screen."""
    for email in preview.emails:
        state = f"{email.state} in the outbox" if email.state else "not queued"
        suppression = " (suppressed after bounces, see `pmp mail stopped`)" if email.is_suppressed else ""
        print_line(f"To: {email.to}{suppression}\nTemplate: {email.notice} ({state})")
        print_line(f"Cannot be shown: {email.error}" if email.error else f"Subject: {email.subject}\n\n{email.text}")
        print_line("-" * 72)
    print_wrapped(f"{name} for {format_date(day)}: {format_count(preview.email_count, 'email')}. Nothing was changed.")
    if preview.email_count > len(preview.emails):
        print_wrapped(f"The output is limited to {len(preview.emails)}. Use --to ADDRESS, or raise --limit.")
    for caution in preview.cautions:
        print_wrapped(caution)
