"""A contact whose account moved before the upgrade keeps the mailbox's access, and becomes a task (rule 61)."""

import pytest

from handlers.outcomes import Done
from messages.dispensation import DispensationZeroReported
from tests.helpers.account_life import listed
from tests.helpers.databases import change, rows
from tests.helpers.reporting_month import june
from tests.releases.stores.copies import restore, settings_of
from tests.unit.handlers.bench import HandlerBench, example_programme
from workers.factory import open_store

IN_QUESTION = 28


@pytest.mark.long
@pytest.mark.parametrize("has_moved", [False, True])
async def test_an_earlier_move_is_a_task_but_takes_no_access_away(has_moved, empty_store_url, tmp_path):
    await restore("format9", empty_store_url)
    async with open_store(settings_of(empty_store_url, tmp_path)) as store:
        ((address,),) = await rows(store, "SELECT email_key FROM registrations WHERE registration_id = 'doctor'")
        ((dea,),) = await rows(store, "SELECT min(dea) FROM dispensers WHERE dea <> '' AND closed_on IS NULL")
        new_address = "moved@example.org" if has_moved else address
        await change(store, f"UPDATE dispensers SET contact_email = '{address}' WHERE dea = '{dea}'")
        await change(
            store,
            f"UPDATE accounts SET email = '{new_address}', email_key = '{new_address}' WHERE account_id = 'doctor'",
        )
        await store.migrate()
        bench = HandlerBench(store, example_programme(unregistered_submitter="accept"))
        assert len(await listed(bench, IN_QUESTION)) == int(has_moved)
        zero_report = DispensationZeroReported(dispenser=dea, from_on=june(14), to_on=june(14), contact=address)
        assert isinstance(await bench.send(zero_report), Done)
