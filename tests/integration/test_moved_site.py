"""A site with a journal moves to PostgreSQL, continues its work, and can be recovered from its first backup there."""

import json
import shutil
from pathlib import Path

import pytest

from handlers.operations.recoverability import find_worst_risk
from store.recovery import comparison, coverage
from tests.fault.load import each_once, publish, tickets
from tests.helpers.journal import declare_journal
from tests.helpers.postgres import own_database
from tests.helpers.site import site_on
from workers import factory

LOAD = tickets(9)


@pytest.fixture
async def site(rabbitmq, amqp_url, tmp_path):
    """Provide a stopped site that has processed the first three tickets, and has a backup from before them."""
    site = site_on(rabbitmq, amqp_url, tmp_path)
    try:
        await declare_journal(site)
        process = await site.start()
        assert (await site.pmp("backup", str(tmp_path / "night.db")))[0] == 0
        await publish(amqp_url, LOAD[:3])
        await each_once(site, LOAD[:3])
        assert await site.stop(process) == 0
        yield site
    finally:
        await site.stop_all()


async def work(site):
    """Process all tickets, including those that were processed before."""
    process = await site.start()
    await publish(site.amqp_url, LOAD)
    await each_once(site, LOAD)
    assert (await site.pmp("prove"))[0] == 0
    assert await site.stop(process) == 0


async def test_a_backup_from_right_after_the_move_is_recovered_completely(site, postgres, fresh_postgres_url):
    await publish(site.amqp_url, LOAD[3:5])  # These wait in RabbitMQ during the move.
    assert (await site.pmp("move", fresh_postgres_url))[0] == 0
    assert (await site.pmp("run"))[0] == 78
    file, site.store = site.store, fresh_postgres_url
    assert (await site.pmp("prove"))[0] == 0
    name = fresh_postgres_url.rpartition("/")[2]
    async with own_database(postgres.url, f"{name}_backup", template=name) as backup_url:
        await work(site)
        numbers = site.counted.rows("SELECT no, ticket_id FROM tickets ORDER BY no")
        assert [number for number, _ in numbers] == list(range(1, 10))
        async with factory.open_store(site.settings()) as store:
            assert (await store.read(comparison.read)).first_lost is None
            assert find_worst_risk(await store.read(coverage.read), factory.now()) is None
        site.store = file
        assert (await site.pmp("move", fresh_postgres_url, "--undo"))[0] == 1

        site.store = backup_url
        code, said = await site.pmp("recover", "--json")
        assert (code, json.loads(said)["findings"]) == (0, [])
        assert site.counted.rows("SELECT no, ticket_id FROM tickets ORDER BY no") == numbers
        assert (await site.pmp("prove"))[0] == 0

    site.store = str(Path(file).with_name("night.db"))
    assert "moved to PostgreSQL" in (await site.pmp("recover", "--json"))[1]


async def test_a_site_that_goes_back_can_still_be_recovered_from_its_old_backup(site, fresh_postgres_url):
    assert (await site.pmp("move", fresh_postgres_url))[0] == 0
    file, site.store = site.store, fresh_postgres_url
    assert (await site.pmp("prove"))[0] == 0
    site.store = file
    assert (await site.pmp("move", fresh_postgres_url, "--undo"))[0] == 0
    await work(site)

    site.store = str(shutil.copy(Path(file).with_name("night.db"), site.folder / "restored.db"))
    assert (await site.pmp("move", fresh_postgres_url))[0] == 78, "the move would hide that the backup is behind"
    assert (await site.pmp("recover"))[0] == 0
    await each_once(site, LOAD)
    assert (await site.pmp("prove"))[0] == 0
