"""The console page Schedule: when each scheduled job runs, a dry run for a date, and a manual run for a missed date.

The code calls a scheduled job a sweep. Like a queue, it is a component (``part``) that can be paused under its name.
"""

from collections import Counter
from collections.abc import Collection
from datetime import date, datetime, timedelta, tzinfo

from starlette.responses import Response

from frontends.console import safe_text
from frontends.console.pauses import pause
from frontends.console.request_context import ConsoleContext
from frontends.console.safe_text import SafeText
from handlers.operations.alert_checks import list_late_sweeps
from handlers.operations.alert_keys import name_job_component
from handlers.operations.status_snapshot import Snapshot
from handlers.program.schedule import JOBS
from handlers.sweeps import AnySweep, CleanupSweep, IntervalSweep, sweeps
from messages.errors import Permanent
from messages.values.date_display import format_date, format_time
from workers.operator_tools.operator_actions import run_sweep
from workers.scheduler.scheduler import Scheduler


async def schedule_page(context: ConsoleContext) -> Response:
    """Show when each sweep ran and runs next."""
    snapshot = await context.site.snapshots.latest()
    policy = context.site.programme.policy
    missed_alert = next((alert for alert in snapshot.alerts if alert.name == "sweep_missed"), None)
    late = list_late_sweeps(snapshot.status, snapshot.pauses, policy)
    failing_components = {failure.part for failure in snapshot.status.troubles}
    failing = {name for name in sweeps() if name_job_component(name) in failing_components}
    paused_components = {active_pause.part for active_pause in snapshot.pauses}
    title = missed_alert.text if missed_alert else _summarize(snapshot, failing=failing - paused_components, late=late)
    timetable = {name: _describe_schedule(sweep, context.now, policy.zone) for name, sweep in sweeps().items()}
    last_run_times = {run.sweep: run.ran_at for run in snapshot.status.sweeps}
    return await context.page(
        "schedule",
        title,
        missed=missed_alert,
        timetable=timetable,
        jobs=JOBS,
        ran_at=last_run_times,
        late=late,
        failing=failing,
        paused=paused_components,
        waiting=snapshot.waiting_jobs,
        today=SafeText(_today(context).isoformat()),
    )


def _summarize(snapshot: Snapshot, *, failing: Collection[str], late: Collection[str]) -> str:
    """Name the worst state that any job is in."""
    if failing:
        return "Some jobs are failing"
    if late and snapshot.is_interrupted:
        return "Some jobs are late because of a database outage"
    if snapshot.waiting_jobs:
        return "Some jobs are waiting for a queue"
    if any(pause.part in sweeps() for pause in snapshot.pauses):
        return "Some jobs are paused"
    return "All jobs are on schedule"


def _describe_schedule(sweep: AnySweep, now: datetime, zone: tzinfo) -> tuple[str, datetime]:
    """Return how often a sweep runs, and when it runs next."""
    if isinstance(sweep, IntervalSweep):
        interval_start = sweep.slot(now)
        minutes = sweep.every / timedelta(minutes=1)
        return "Every minute" if minutes == 1 else f"Every {minutes:g} minutes", interval_start + sweep.every
    next_run_at = datetime.combine(now.astimezone(zone).date(), sweep.at, tzinfo=zone)
    if next_run_at <= now:
        next_run_at += timedelta(days=1)
    return f"Daily at {format_time(sweep.at)}", next_run_at


async def decide(context: ConsoleContext) -> Response:
    """Show what a sweep would send on a date, run it for that date, or pause it."""
    button = context.field("do")  # The name of the button that was clicked.
    if not context.field("part"):
        return context.refuse("/schedule", "No changes were made. Please select a job.")
    sweep = sweeps().get(context.field("part"))  # The field "part" has the name of a component.
    if sweep is None or button in ("pause", "resume"):
        return await pause(context)
    try:
        run_date = date.fromisoformat(context.field("on"))
    except ValueError:
        return context.refuse("/schedule", "No changes were made. Please select a date.")
    site = context.site
    scheduler = Scheduler(site.store, site.programme, clock=site.clock, machine=site.settings.machine)
    if button == "rehearse":
        notification_counts = await scheduler.rehearse_sweep(sweep, run_date)
        return context.redirect("/schedule", _describe_dry_run(sweep, run_date, notification_counts))
    return await _run_for_date(context, scheduler, sweep, run_date)


async def _run_for_date(context: ConsoleContext, scheduler: Scheduler, sweep: AnySweep, run_date: date) -> Response:
    if run_date > _today(context):
        return context.refuse("/schedule", "No changes were made. A scheduled job cannot be run for a future date.")
    decision = context.decision()
    if decision is None:  # The operator gave no reason for the audit trail.
        return context.refuse("/schedule")
    try:
        count = await run_sweep(context.site.store, scheduler, sweep, run_date, decision)
    except Permanent as error:
        return context.refuse("/schedule", f"No changes were made. {error.text}")
    if count is None:
        return context.refuse(
            "/schedule", f"No changes were made. The {sweep.name} job has already run for {format_date(run_date)}."
        )
    verb, noun = ("cleaned up", "row") if isinstance(sweep, CleanupSweep) else ("queued", "message")
    return context.redirect(
        "/schedule",
        f"The {sweep.name} job ran for {format_date(run_date)} and {verb} {safe_text.pluralize(count, noun)}.",
    )


def _describe_dry_run(sweep: AnySweep, run_date: date, notification_counts: Counter[str]) -> str:
    if isinstance(sweep, CleanupSweep):
        return f"The {sweep.name} job does not send any messages. It deletes expired data."
    summary = "no messages."
    if notification_counts:
        details = ", ".join(f"{name}: {count:,}" for name, count in sorted(notification_counts.items()))
        summary = (
            f"{safe_text.pluralize(notification_counts.total(), 'message')} ({details}). "
            "This was a dry run, so nothing was sent."
        )
    return f"For {format_date(run_date)}, the {sweep.name} job would send {summary}"


def _today(context: ConsoleContext) -> date:
    return context.site.programme.policy.local_date(context.now)
