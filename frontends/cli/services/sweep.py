"""`pmp sweep`: run a scheduled job for one date, or show what it would send."""

import re
from collections import Counter
from dataclasses import asdict
from datetime import date, timedelta
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    POSITIVE,
    AsJson,
    DryRun,
    ReasonOption,
    WrongUse,
    load_site_settings,
    parse_date_option,
    store_to_change,
)
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import print_json, print_line, print_wrapped
from frontends.cli.services._job_preview import JobPreview, preview_job, print_preview
from handlers.program.dates import format_count
from handlers.sweeps import AnySweep, CleanupSweep, sweeps
from messages.values.date_display import format_date
from messages.values.suggestions import ask_if_meant, suggest_names
from workers.factory import build_programme, build_renderer, now
from workers.operator_tools.operator_actions import run_sweep
from workers.scheduler.scheduler import Scheduler


async def sweep(
    name: Annotated[str, Parameter(help="The job name from `pmp status --all`, such as password_expiry.")],
    /,
    *,
    on: Annotated[
        str,
        Parameter(help="The local date, such as 2026-01-31, or days from today, such as +85 or -1. Default: today."),
    ] = "",
    dry_run: DryRun = False,
    show: Annotated[bool, Parameter(negative="", help="With --dry-run, print each email and its recipient.")] = False,
    to: Annotated[str, Parameter(help="With --show, print only the emails to this address.")] = "",
    limit: Annotated[int, Parameter(help="The maximum number of emails that --show prints.", validator=POSITIVE)] = 20,
    why: ReasonOption = "No reason was given.",
    json: AsJson = False,
) -> None:
    """Run a scheduled job now, for a date that was missed.

    A job runs only once for each date. --dry-run counts the emails that the job would send, and also accepts future
    dates. Add --show to see who gets which email on that date, even if the job has already run.
    """
    if (show or to) and not (show and dry_run):
        raise WrongUse("To see a job's emails without sending them, use both --dry-run and --show.")
    settings = load_site_settings()
    job = sweeps().get(name)
    if job is None:
        advice = ask_if_meant(suggest_names(name, sweeps())) or f"Choose from: {', '.join(sweeps())}."
        raise WrongUse(f"There is no scheduled job {name}. {advice}")
    programme = build_programme(settings)
    today = now().astimezone(programme.policy.zone).date()
    day = _parse_day(on, today) if on else today
    if day > today and not dry_run:
        raise WrongUse("Future dates require --dry-run. To see that day's emails, add --dry-run --show.")
    if not dry_run:
        async with store_to_change(settings) as store:
            scheduler = Scheduler(store, programme, clock=now, machine=settings.machine)
            count = await run_sweep(store, scheduler, job, day, build_decision(settings, why))
        _print_sweep_result(job, day, count, json=json)
        return
    async with store_to_change(settings, dry_run=True) as store:
        scheduler = Scheduler(store, programme, clock=now, machine=settings.machine)
        if show:
            notifications, preview = await preview_job(
                scheduler, job, day, build_renderer(settings), recipient=to, limit=limit
            )
        else:
            notifications, preview = await scheduler.rehearse_notifications(job, day), None
    _print_sweep_preview(name, day, Counter(notification.name for notification in notifications), preview, json=json)


def _parse_day(text: str, today: date) -> date:
    """Return the date that --on names. A number of days needs its sign, because 15 could also mean the 15th."""
    if re.fullmatch(r"[+-][0-9]{1,4}", text):
        return today + timedelta(days=int(text))
    try:
        return parse_date_option(text, option="--on")
    except WrongUse as error:
        raise WrongUse(f"{error} You can also enter days from today, such as +85 or -1.") from None


def _print_sweep_result(job: AnySweep, day: date, count: int | None, *, json: bool) -> None:
    """Print what a job did. ``count`` is None if it had already run for that day."""
    name = job.name
    if json:
        print_json({"sweep": name, "on": day.isoformat(), "ran": count is not None, "notices": count})
    elif count is None:
        print_line(f"{name} has already run for {format_date(day)}. Nothing was changed.")
        print_line("To see its emails, add --dry-run --show.")
    elif isinstance(job, CleanupSweep):  # a maintenance job, which counts rows instead of emails
        print_line(f"{name} ran for {format_date(day)}: {format_count(count, 'row')} checked.")
    else:
        print_line(
            f"{name} ran for {format_date(day)}: {format_count(count, 'notification')} queued for the relay to send."
        )


def _print_sweep_preview(
    name: str, day: date, counts_by_notice: Counter[str], preview: JobPreview | None, *, json: bool
) -> None:
    total = sum(counts_by_notice.values())
    if json:
        counts = {"sweep": name, "on": day.isoformat(), "ran": False, "notices": total, "by_notice": counts_by_notice}
        print_json(counts | (asdict(preview) if preview else {}))
        return
    if preview:
        print_preview(name, day, preview)
        return
    print_wrapped(
        f"{name} for {format_date(day)} would queue {format_count(total, 'notification')}, "
        "including any that were already sent."
    )
    for notice, count in sorted(counts_by_notice.items()):
        print_line(f"  {count:>6}  {notice}")
