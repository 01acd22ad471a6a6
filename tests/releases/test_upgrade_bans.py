"""After the upgrade, administrators see the sanctions that 0.9.0 left without effect (rule 21)."""

from handlers.digest import sections_by_key
from tests.helpers.account_life import rows_of
from tests.helpers.databases import change
from tests.helpers.license_lists import evening
from tests.releases.stores.copies import restore, settings_of
from tests.unit.handlers.bench import HandlerBench, example_programme
from workers.factory import open_store


async def test_a_sanction_that_another_number_has_hidden_is_a_task(empty_store_url, tmp_path):
    await restore("format10", empty_store_url)
    async with open_store(settings_of(empty_store_url, tmp_path)) as store:
        await change(
            store,
            "INSERT INTO credentials (credential, number_key, status, lapses_on, as_of, holder_name, holder_email, "
            "holder_email_key, npi, seq) VALUES ('license:doctor', 'APRN77', 'suspended', '2026-03-03', "
            "'2026-03-03T05:00:00.000000Z', '', '', '', '', 1)",
        )
        await store.migrate()
        bench = HandlerBench(store, example_programme(), now=evening(10))
        tasks = await rows_of(bench, sections_by_key()["access-to-verify"].place)
    rows = [row for row in tasks.rows if row.startswith("doctor: ")]
    assert any(row.endswith("still active, although this user’s state license APRN77 was suspended") for row in rows)
