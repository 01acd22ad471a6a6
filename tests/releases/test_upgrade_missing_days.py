"""After an upgrade from 0.6.0, reported days stay reported, and owed days stay owed until their data arrives."""

from datetime import date, timedelta

import pytest

from tests.helpers.databases import change, rows
from tests.releases.stores.copies import restore, settings_of, upgraded
from tests.unit.handlers.bench import HandlerBench
from workers.factory import open_store

pytestmark = pytest.mark.long

DEA = "BX1234563"


async def test_only_the_days_that_were_owed_before_the_upgrade_are_followed_up(empty_store_url, tmp_path):
    async with upgraded("format7", empty_store_url, tmp_path) as site:
        bench = HandlerBench(site.store, site.processor.programme, site.clock.now)

        async def remind(day):
            mails = await bench.sweep(date(2026, 6, day), "overdue_dispensers")
            return [mail.facts["missing_periods"] for mail in mails if mail.destination == "pharmacy@example.org"]

        async def send_zero_report(first_day, last_day):
            period = {"dispenser": DEA, "from_on": first_day, "to_on": last_day}
            assert (await site.send("dispensation.zero_reported", period, sender="gateway"))["status"] == "accepted"

        # The release counted everything through June 8 as reported, although only two of those days have records.
        assert await site.rows("SELECT day FROM dispenser_days ORDER BY day") == [("2026-03-02",), ("2026-06-05",)]
        assert await remind(16) == []  # The release has sent the reminder that is due.
        assert await remind(17) == [["June 9 to June 15, 2026"]]
        await send_zero_report("2026-06-09", "2026-06-15")
        assert await site.rows("SELECT dispenser FROM reporting_gaps") == []

        # The release stored an open error for each gap. The records of June 5 did not close theirs if they were revisions.
        for seq, first_day, last_day in ((1, "2026-05-28", "2026-06-01"), (2, "2026-06-03", "2026-06-05")):
            await change(
                site.store, f"INSERT INTO reporting_gaps VALUES ('{DEA}', '{first_day}', '{last_day}', {seq}, '{DEA}')"
            )
            await change(
                site.store,
                "INSERT INTO open_errors (seq, sender, dispenser, prescription_number, filled_on, checks, reported_on, problem) "
                f"VALUES ({seq}, 'gateway', '{DEA}', '', '', '', '2026-06-08', 'missing_days')",
            )
        open_errors = "SELECT seq FROM open_errors WHERE problem = 'missing_days' AND corrected_at IS NULL ORDER BY seq"
        assert await remind(17) == [["May 28 to June 1, 2026", "June 3 to June 4, 2026"]]
        assert await site.rows(open_errors) == [(1,), (2,)]
        await send_zero_report("2026-05-28", "2026-05-29")
        await send_zero_report("2026-06-01", "2026-06-01")
        assert await site.rows(open_errors) == [(2,)]


async def test_the_upgrade_reads_records_older_than_nine_weeks_only_for_the_days_of_gaps(empty_store_url, tmp_path):
    await restore("format7", empty_store_url)
    async with open_store(settings_of(empty_store_url, tmp_path)) as store:
        await change(store, f"INSERT INTO reporting_gaps VALUES ('{DEA}', '2026-03-02', '2026-03-03', 1, '{DEA}')")
        await change(store, "CREATE TABLE later AS SELECT * FROM dispensations WHERE state = 'active' LIMIT 1")
        for days in range(63):
            day = date(2026, 7, 1) + timedelta(days=days)
            await change(store, f"UPDATE later SET filled_on = '{day}', received_on = '{day}'")
            await change(store, "INSERT INTO dispensations SELECT * FROM later")
        await store.migrate()
        assert await rows(store, "SELECT day FROM dispenser_days WHERE day <= '2026-07-01' ORDER BY day") == [
            ("2026-03-02",),
            ("2026-07-01",),
        ]
