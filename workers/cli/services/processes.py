"""The commands that start processes (`pmp up`, `run`, `worker`, and so on), and `migrate`, `sweep` and `rebuild`.

A role is one job of a process: worker, relay, scheduler or web. A sweep is a daily scheduled job, and most sweeps send
notices (emails). The projection computes patients' treatments and alerts from the dispensation records. The
programme holds
the state program's rules and settings.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from collections import Counter
from datetime import date
from typing import Annotated

from cyclopts import App, Parameter

from handlers.sweeps import ChoreSweep, sweeps
from store.contract import Store
from store.engines import age
from store.reviews import projection_progress
from store.reviews import treatments as stored_treatments
from workers.bootstrap import ROLES, Role
from workers.bootstrap import run as run_roles
from workers.cli.app import (
    AsJson,
    DryRun,
    Why,
    WrongUse,
    broker_url,
    day_of,
    decision,
    existing_store,
    own_settings,
    site_settings,
    store_to_change,
    warn,
)
from workers.cli.output import Bar, counted, hint, print_json, progress_bar, say, say_folded
from workers.factory import now, open_store, programme_of
from workers.infrastructure.priority import lower_priority
from workers.infrastructure.process import run as run_to_end
from workers.infrastructure.process import tune_interpreter
from workers.operator_tools.operator_actions import run_sweep
from workers.recovery.ownership import note_creation_if_in_use
from workers.scheduler.projection import TreatmentsProjection
from workers.scheduler.scheduler import Scheduler
from workers.startup.bulk_process import BULK_COMMAND


async def up(
    *,
    no_samples: Annotated[
        bool, Parameter(negative="", help="Add no sample users, pharmacy or drugs, now or later: for real data.")
    ] = False,
) -> None:
    """Start everything on this machine. Ctrl-C stops it.

    If PMP_AMQP_URL is not set, a private RabbitMQ is started too.
    A new local development site makes its keys in the folder .local.
    """
    from workers.local.up import up as start  # noqa: PLC0415 - only this command needs a private RabbitMQ
    from workers.local.up import with_own_keys  # noqa: PLC0415

    settings = await with_own_keys(own_settings(level=logging.INFO))
    warn(settings)
    tune_interpreter()
    await start(settings, _print_and_flush, no_samples=no_samples)


def _print_and_flush(line: str) -> None:
    """Print a line without delay, because a script may wait for "Ready" in a file or a pipe."""
    say(line)
    sys.stdout.flush()


def run() -> None:
    """Run worker, relay, scheduler and web together. SIGTERM stops it after the current work."""
    _start_roles(*ROLES)


def worker() -> None:
    """Handle the messages from RabbitMQ. SIGTERM stops it after the current work."""
    _start_roles("worker")


def relay() -> None:
    """Send e-mails, events and answers, and retry waiting messages. SIGTERM stops it."""
    _start_roles("relay")


def scheduler() -> None:
    """Start each sweep at its time. It runs once, even with several schedulers. SIGTERM stops it."""
    _start_roles("scheduler")


def web() -> None:
    """Serve the HTTP API, FHIR, the console, and the metrics of the whole site. SIGTERM stops it."""
    _start_roles("web")


async def migrate(*, json: AsJson = False) -> None:
    """Create or update the tables of the database. You can repeat this safely."""
    settings = site_settings()
    url = settings.amqp_url.get_secret_value()
    async with open_store(settings) as store:
        is_new = not await store.read(age.applied_migrations)
        with progress_bar("Updating the tables", quiet=json):
            applied = list(await store.migrate())
        if is_new and url:  # The broker's virtual host may already belong to another database.
            conflict = await note_creation_if_in_use(store, url)
            if conflict:
                hint(f"warning: No process will start. {conflict.sentence}")
    if json:
        print_json({"applied": applied})
    else:
        say(f"Applied: {', '.join(applied)}." if applied else "The tables are up to date.")


def _start_roles(*roles: Role) -> None:
    settings = site_settings(level=logging.INFO)
    if {"worker", "relay"} & set(roles):  # the others need no broker
        broker_url(settings)
    warn(settings)

    def on_ready() -> None:
        tune_interpreter()
        if roles == ("scheduler",):  # All its work is bulk work, so it needs no second process.
            lower_priority()
        hint(f"Ready: {', '.join(roles)}.")

    run_to_end(run_roles(settings, roles, on_ready=on_ready, bulk_command=BULK_COMMAND))


rebuild_app = App(name="rebuild", help="Compute patient data again from the records.", help_format="plaintext")

_POLL_SECONDS = 0.5


@rebuild_app.command
async def treatments(*, json: AsJson = False) -> None:
    """Compute treatments, missed reviews and clinical alerts again from all records.

    Workers can run at the same time. The old results stay until the new ones are ready.
    """
    settings = site_settings()
    async with existing_store(settings) as store:
        projection = TreatmentsProjection(store, programme_of(settings), now, f"{settings.machine}:rebuild")
        await projection.begin_again()
        with progress_bar("Reading the records", 100, quiet=json) as bar:
            await _run_projection(projection, store, bar)
        counts = await store.read(stored_treatments.counts)
    if json:
        print_json(dict(counts))
    else:
        say(f"Done: {', '.join(f'{count:,} {label}' for label, count in counts.items())}.")


async def _run_projection(projection: TreatmentsProjection, store: Store, bar: Bar) -> None:
    """Compute until all is done, and show the progress. A running scheduler may do the work instead."""
    while not await projection.is_done():
        if not await projection.run_once():
            await asyncio.sleep(_POLL_SECONDS)
        percent = (await store.read(projection_progress.progress)).rebuild_percent
        bar.move_to(100 if percent is None else percent)


async def sweep(
    name: Annotated[str, Parameter(help="The name from `pmp status --all`, such as password_expiry.")],
    /,
    *,
    on: Annotated[str, Parameter(help="The local date, such as 2026-01-31. Default: today.")] = "",
    dry_run: DryRun = False,
    why: Why = "No reason was given.",
    json: AsJson = False,
) -> None:
    """Run one sweep now, for a date that was missed. A sweep runs only once for each date.

    --dry-run counts the e-mails that it would send, also for future dates.
    """
    settings = site_settings()
    job = sweeps().get(name)
    if job is None:
        raise WrongUse(f"There is no sweep {name}. There are: {', '.join(sweeps())}.")
    programme = programme_of(settings)
    today = now().astimezone(programme.policy.zone).date()
    day = day_of(on, option="--on") if on else today
    if day > today and not dry_run:
        raise WrongUse("Future dates need --dry-run.")
    async with store_to_change(settings, dry_run=dry_run) as store:
        job_scheduler = Scheduler(store, programme, now, settings.machine)
        if dry_run:
            counts_by_notice = await job_scheduler.rehearse_sweep(job, day)
        else:
            count = await run_sweep(store, job_scheduler, job, day, decision(settings, why))
    if dry_run:
        _print_sweep_preview(name, day, counts_by_notice, json=json)
    elif json:
        print_json({"sweep": name, "on": day.isoformat(), "ran": count is not None, "notices": count})
    elif count is None:
        say(f"{name} has already run for {day}. Nothing was done.")
    elif isinstance(job, ChoreSweep):  # a maintenance job, which counts rows instead of emails
        say(f"{name} ran for {day}: {counted(count, 'row')} checked.")
    else:
        say(f"{name} ran for {day}: {counted(count, 'notice')} written. A relay sends them.")


def _print_sweep_preview(name: str, day: date, counts_by_notice: Counter[str], *, json: bool) -> None:
    total = sum(counts_by_notice.values())
    if json:
        print_json(
            {"sweep": name, "on": day.isoformat(), "ran": False, "notices": total, "by_notice": counts_by_notice}
        )
        return
    say_folded(f"{name} for {day} would write {counted(total, 'notice')}, including any that were sent before.")
    for notice, count in sorted(counts_by_notice.items()):
        say(f"  {count:>6}  {notice}")
