"""No process keeps anything from a round of its periodic tasks."""

import sqlite3
from collections import Counter
from contextlib import closing
from datetime import datetime, timedelta

import pytest

from handlers.program.policy import Policy
from handlers.sweeps import IntervalSweep, sweeps
from tests.fault import rounds
from tests.helpers import census
from tests.helpers.forked import Forked
from tests.helpers.journal import declare_journal
from tests.helpers.ports import free_port
from tests.helpers.site import example_ticket, until
from workers.client import Publisher

WARM_UP_ROUNDS = 10
PERIOD_ROUNDS = 100
GROWTH_MAX = {
    census.OBJECTS: 3 * PERIOD_ROUNDS,
    census.CONTAINER_BYTES: 400 * PERIOD_ROUNDS,
    **dict.fromkeys((census.TASKS, census.THREADS, census.OPEN_FILES), 10),  # A pool may still be filling.
}
"""How much a process may grow in both periods. Work in progress makes a census vary by up to 200 objects and 25 KB."""
TYPE_GROWTH_MAX = 0.8 * PERIOD_ROUNDS
"""The objects of one type vary less, so a single one that is kept in each round is noticed."""
FAILURE_EVENTS = ("part_failed", "service_away", "check_failed")


async def start_every_process(site):
    folder, portal = site.folder, f"127.0.0.1:{free_port()}"
    (folder / "watched").mkdir()
    variables = site.environment | {
        census.FOLDER: str(folder), "PMP_MANAGEMENT_URL": site.management_url, "PMP_HANDLER_SECONDS": "600",
        "PMP_PORTAL_LISTEN": portal, "PMP_PORTAL_URL": f"http://{portal}", "PMP_PORTAL_DOCUMENTS": str(folder / "documents"),
        "PMP_SFTP_SPOOL": str(folder / "spool"), "PMP_SFTP_HOST_KEY": str(folder / "host-key"),
        **{f"PMP_{server}_LISTEN": f"127.0.0.1:{free_port()}" for server in ("CONSOLE", "ENTRANCE", "HEALTH", "SFTP")},
    }  # fmt: skip
    commands = (["run"], ["portal"], ["sftp"], ["submit", "--watch", folder / "watched"])
    for words in commands:
        site.processes.append(
            Forked(f"{rounds.__name__}:main", words, variables, stdout=folder / "log", stderr=folder / "log")
        )

    def is_ready():
        assert all(process.returncode is None for process in site.processes), site.log()
        return site.log().count("Ready: ") + site.log().count("Watching ") == len(commands)

    await until(is_ready, "every process is ready", seconds=300)


async def count_after(site, days):
    """Play a round for each day, so that the daily jobs and the nightly integrity check run in every round."""
    await rounds.play_rounds(site.folder, days, timedelta(days=1))
    return await census.request_census(site.folder)


@pytest.mark.release
@pytest.mark.timeout(1800)
async def test_no_process_grows_with_the_rounds_of_its_periodic_tasks(file_site):
    site = file_site
    await declare_journal(site)
    await start_every_process(site)
    async with Publisher(site.amqp_url, app_id="test") as publisher:  # An empty database gets no integrity check.
        await publisher.ask(example_ticket("T1"))
    now = datetime.now(Policy().zone)
    # All daily jobs are due by this hour. The warm-up includes a new year, so it fills the caches of the rarer jobs too.
    first_evening = datetime(now.year + 1, 12, 28, 22, tzinfo=now.tzinfo)
    with closing(sqlite3.connect(site.store, timeout=60)) as database, database:  # `pmp clock` would store this.
        database.execute("INSERT INTO confirmed_dates VALUES (?)", [first_evening.date().isoformat()])
    await rounds.play_rounds(site.folder, 1, first_evening - now)
    await census.request_census(site.folder)  # The first census fills some caches of its own.

    censuses = [await count_after(site, days) for days in (WARM_UP_ROUNDS, PERIOD_ROUNDS, PERIOD_ROUNDS)]

    assert "bulk" in censuses[0]
    for name in censuses[0]:
        growth = census.compute_steady_growth(*(one[name] for one in censuses))
        excess = {measure: growth[measure] for measure, limit in GROWTH_MAX.items() if growth[measure] > limit}
        excess |= {kind: count for kind, count in census.select_types(growth).items() if count > TYPE_GROWTH_MAX}
        assert not excess, f"{name} grows in {PERIOD_ROUNDS} rounds by {excess}: {census.describe_types(growth)}"
    # A task that always fails, or finds nothing due, would pass without doing its work. A busy machine can fail a few checks.
    failures = Counter(line["role"] for event in FAILURE_EVENTS for line in site.logged(event))
    assert [name for name, count in failures.items() if count > PERIOD_ROUNDS] == []
    runs = Counter(line["sweep"] for line in site.logged("sweep_ran"))
    daily_jobs = [name for name, sweep in sweeps().items() if not isinstance(sweep, IntervalSweep)]
    assert [name for name in daily_jobs if runs[name] <= PERIOD_ROUNDS] == []
    assert len(site.logged("proof_ended")) > PERIOD_ROUNDS
