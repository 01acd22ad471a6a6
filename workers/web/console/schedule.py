"""The page about sweeps: when each runs, what one would send on a date, and a run for a missed date."""

from __future__ import annotations

from collections import Counter
from datetime import date, datetime, timedelta, tzinfo

from starlette.responses import Response

from handlers.operations.operator_alerts import late_sweeps
from handlers.sweeps import AnySweep, ChoreSweep, IntervalSweep, sweeps
from workers.operator_tools.operator_actions import run_sweep
from workers.scheduler.scheduler import Scheduler
from workers.web.console import safe_text
from workers.web.console.pauses import pause
from workers.web.console.request_context import Visit
from workers.web.console.safe_text import Shown


async def schedule_page(visit: Visit) -> Response:
    """Show when each sweep ran and runs next."""
    seen = await visit.site.snapshots.latest()
    policy = visit.site.programme.policy
    missed = next((need for need in seen.needs if need.name == "sweep_missed"), None)
    return await visit.page(
        "schedule", "All sweeps are on time" if missed is None else missed.text, missed=missed,
        timetable={name: _times(sweep, visit.now, policy.zone) for name, sweep in sweeps().items()},
        ran_at={run.sweep: run.ran_at for run in seen.status.sweeps}, late=late_sweeps(seen.status, seen.pauses, policy),
        paused={stop.part for stop in seen.pauses}, today=Shown(_today(visit).isoformat()),
    )  # fmt: skip


def _times(sweep: AnySweep, now: datetime, zone: tzinfo) -> tuple[str, datetime]:
    """Return how often a sweep runs, and when it runs next."""
    if isinstance(sweep, IntervalSweep):
        return f"every {safe_text.span(sweep.every)}", sweep.slot(now) + sweep.every
    today = datetime.combine(now.astimezone(zone).date(), sweep.at, tzinfo=zone)
    return f"daily at {sweep.at:%H:%M}", today if today > now else today + timedelta(days=1)


async def decide(visit: Visit) -> Response:
    """Show what a sweep would send on a date, run it for that date, or pause it."""
    chosen, sweep = visit.field("do"), sweeps().get(visit.field("part"))
    if sweep is None or chosen in ("pause", "resume"):
        return await pause(visit)
    try:
        on = date.fromisoformat(visit.field("on"))
    except ValueError:
        return visit.refuse("/schedule", "Nothing was done. Choose a date first.")
    scheduler = Scheduler(visit.site.store, visit.site.programme, visit.site.clock, visit.site.settings.machine)
    if chosen == "rehearse":
        return visit.go("/schedule", _would_send(sweep, on, await scheduler.rehearse_sweep(sweep, on)))
    return await _run(visit, scheduler, sweep, on)


async def _run(visit: Visit, scheduler: Scheduler, sweep: AnySweep, on: date) -> Response:
    if on > _today(visit):
        return visit.refuse("/schedule", "Nothing was done. A sweep cannot run for a future date.")
    if (decision := visit.decision()) is None:
        return visit.refuse("/schedule")
    written = await run_sweep(visit.site.store, scheduler, sweep, on, decision)
    if written is None:
        return visit.refuse("/schedule", f"Nothing was done. {sweep.name} has already run for {on:%-d %B}.")
    what = "row" if isinstance(sweep, ChoreSweep) else "message"
    return visit.go("/schedule", f"{sweep.name} ran for {on:%-d %B}: {safe_text.counted(written, what)}.")


def _would_send(sweep: AnySweep, on: date, found: Counter[str]) -> str:
    if isinstance(sweep, ChoreSweep):
        return f"{sweep.name} sends nothing. It deletes old rows."
    notices = ", ".join(f"{number:,} {notice}" for notice, number in sorted(found.items()))
    what = f"{safe_text.counted(found.total(), 'message')}: {notices}. Nothing was sent now." if found else "nothing."
    return f"For {on:%-d %B}, {sweep.name} would send {what}"


def _today(visit: Visit) -> date:
    return visit.site.programme.policy.local_date(visit.now)
