"""`pmp migrate` and `pmp rebuild`: update the tables of the database, and recompute the derived ones."""

import asyncio

from cyclopts import App

from frontends.cli.app import (
    AsJson,
    load_site_settings,
    open_existing_store,
)
from frontends.cli.output import ProgressBar, print_json, print_line, progress_bar
from frontends.command_support.terminal import print_stderr
from store.contract import Store
from store.engines import age
from store.reviews import projection_progress
from store.reviews import treatments as stored_treatments
from workers.factory import build_programme, now, open_store
from workers.projection.projection import TreatmentsProjection
from workers.recovery.ownership import flag_new_database_if_host_in_use
from workers.startup.process import refuse_migration_before_recovery

rebuild_app = App(name="rebuild", help="Recompute patient data from the dispensation records.", help_format="plaintext")

_POLL_SECONDS = 0.5


async def migrate(*, json: AsJson = False) -> None:
    """Create or update the database tables. It is safe to run this command more than once.

    Exit code 78: the database is a restored backup that needs `pmp recover` first.
    """
    settings = load_site_settings()
    url = settings.amqp_url.get_secret_value()
    async with open_store(settings) as store:
        await refuse_migration_before_recovery(settings, store)
        is_new = not await store.read(age.applied_migrations)
        with progress_bar("Updating the tables", quiet=json):
            applied = list(await store.migrate())
        if is_new and url:  # The broker's virtual host may already belong to another database.
            conflict = await flag_new_database_if_host_in_use(store, url)
            if conflict:
                print_stderr(f"warning: No process will start. {conflict.sentence}")
    if json:
        print_json({"applied": applied})
    else:
        print_line(f"Applied: {', '.join(applied)}." if applied else "The tables are up to date.")


@rebuild_app.command
async def treatments(*, json: AsJson = False) -> None:
    """Recompute the patient index, treatments, missed reviews and clinical alerts from all dispensation records.

    Workers can keep running. The old reviews and alerts remain available until the new ones are ready. While many records
    are still to be indexed, patient reports say that they are incomplete.
    """
    settings = load_site_settings()
    async with open_existing_store(settings) as store:
        projection = TreatmentsProjection(
            store, build_programme(settings), clock=now, machine=f"{settings.machine}:rebuild"
        )
        await projection.begin_again()
        with progress_bar("Reading the records", 100, quiet=json) as bar:
            await _run_projection(projection, store, bar)
        counts = await store.read(stored_treatments.counts)
    if json:
        print_json(dict(counts))
    else:
        print_line(f"Done: {', '.join(f'{count:,} {label}' for label, count in counts.items())}.")


async def _run_projection(projection: TreatmentsProjection, store: Store, bar: ProgressBar) -> None:
    """Compute until all is done, and show the progress. A running scheduler may do the work instead."""
    while not await projection.is_done():
        if not await projection.run_once():
            await asyncio.sleep(_POLL_SECONDS)
        percent = (await store.read(projection_progress.progress)).rebuild_percent
        bar.move_to(100 if percent is None else percent)  # It is None when no rebuild is in progress.
