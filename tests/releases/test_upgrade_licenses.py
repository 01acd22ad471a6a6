"""An upgrade suspends and reinstates nobody, and a license list that 0.6.0 stored then counts as old (rule 21)."""

from datetime import date, timedelta

import pytest

from handlers.operations.license_lists import find_alert
from messages.import_ import ImportedLicense, ImportLicenses
from tests.helpers.account_life import causes
from tests.helpers.databases import change, rows
from tests.releases.stores.copies import restore, settings_of
from tests.unit.handlers.bench import NOW, HandlerBench, example_programme
from workers.factory import open_store

pytestmark = pytest.mark.long

UPGRADED_ON = date(2026, 6, 15)
SUSPENDED = (
    "UPDATE accounts SET state = 'suspended' WHERE account_id = 'doctor'",
    "INSERT INTO suspensions (account_id, cause, since_at) VALUES ('doctor', 'credential:csp', '2026-06-15T04:00:00.000000Z')",
)


@pytest.fixture
async def store(empty_store_url, tmp_path):
    """Provide the database of 0.6.0, not yet migrated. Only the CSP registration decides about the doctor's account."""
    await restore("format7", empty_store_url)
    async with open_store(settings_of(empty_store_url, tmp_path)) as opened:
        await change(opened, "DELETE FROM credentials WHERE number_key = 'PCTDOCTOR'")
        # The bench records no runs, so the job would catch up on the same days each time.
        await change(opened, "DELETE FROM sweep_runs WHERE sweep = 'credential_expiry'")
        yield opened


async def upgrade(store, *, expires_on):
    """Store the doctor's registration as 0.6.0 imported it from an undated list, and migrate."""
    await change(
        store,
        "INSERT INTO credentials (credential, number_key, status, lapses_on, as_of, holder_name, holder_email, "
        "holder_email_key, npi, seq) "
        f"VALUES ('csp', 'CSP0012345', 'active', '{expires_on}', '1970-01-01T00:00:00.000000Z', '', '', '', '', 1)",
    )
    await store.migrate()
    return HandlerBench(store, example_programme())


async def run_jobs(bench, *, days):
    """Run the jobs that suspend and reinstate on the days after the upgrade. Return the emails with their days."""
    return [
        (day, mail.name)
        for day in range(1, days + 1)
        for job in ("credential_expiry", "license_lists", "suspensions_ended")
        for mail in await bench.sweep(UPGRADED_ON + timedelta(days=day), job)
        if mail.channel == "mail"
    ]


async def read_alert(bench):
    return await bench.store.read(lambda tx: find_alert(tx, bench.programme.policy, bench.programme.roles, bench.today))


async def test_an_active_account_gets_only_its_remaining_warnings_and_stays_active(store):
    bench = await upgrade(store, expires_on=UPGRADED_ON + timedelta(days=8))
    assert await run_jobs(bench, days=10) == [(1, "credential.expiring"), (7, "credential.expiring")]
    assert await causes(bench, "doctor") == []


async def test_an_account_that_the_old_list_suspended_waits_for_a_new_list(store):
    for statement in SUSPENDED:
        await change(store, statement)
    bench = await upgrade(store, expires_on=UPGRADED_ON)
    assert (await run_jobs(bench, days=2), await causes(bench, "doctor")) == ([], ["credential:csp"])

    bench.now = NOW + timedelta(days=2)
    assert (await read_alert(bench)).name == "licenses_stale"
    renewed = ImportedLicense(csp_number="CSP.0012345", status="active", expires_on=date(2028, 6, 15), as_of=bench.now)
    await bench.send(ImportLicenses(rows=(renewed,)))
    assert (await causes(bench, "doctor"), bench.sent) == ([], [("account.reinstated", "doctor@example.org")])
    assert await read_alert(bench) is None


@pytest.mark.parametrize(
    ("status", "is_suspended"), [("active_in_renewal", False), ("lapsed", True), ("revoked", True)]
)
async def test_the_statuses_that_0_7_0_stored_stay_in_force(empty_store_url, tmp_path, status, is_suspended):
    await restore("format8", empty_store_url)
    async with open_store(settings_of(empty_store_url, tmp_path)) as store:
        await change(store, "DELETE FROM credentials")
        await change(
            store,
            "INSERT INTO credentials (credential, number_key, status, lapses_on, as_of, holder_name, holder_email, "
            f"holder_email_key, npi, seq, source, listed_on) VALUES ('csp', 'CSP0012345', '{status}', '2026-03-01', "
            "'2026-06-14T04:00:00.000000Z', '', '', '', '', 1, 'list', '2026-06-14')",
        )
        for statement in SUSPENDED if is_suspended else ():
            await change(store, statement)
        states = "SELECT account_id, state FROM accounts ORDER BY 1"
        before = await rows(store, states)
        await store.migrate()
        bench = HandlerBench(store, example_programme())
        assert (await run_jobs(bench, days=2), await rows(store, states), await read_alert(bench)) == ([], before, None)
