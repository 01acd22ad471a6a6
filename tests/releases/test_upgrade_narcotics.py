"""After an upgrade from 0.6.0, the stored treatments with Schedule V narcotics get the 90-day review (rule 53)."""

from datetime import date

import pytest

from tests.helpers.databases import change
from tests.helpers.reminders import Practice
from tests.releases.stores.copies import upgraded
from tests.unit.handlers.bench import HandlerBench

# The stored treatments began on June 5. This makes their drugs Schedule V narcotics that are not opioids, and lets their
# supplies last into December, with the derived values that 0.6.0 gives them.
AS_IN_0_6_0 = (
    "UPDATE drugs SET schedule = 'V', class = '', ingredient = 'diphenoxylate/atropine' WHERE schedule <> ''",
    "UPDATE patient_records SET days_supply = 180",
    "UPDATE treatments SET is_schedule_v_only = 1, supply_ends_on = '2026-12-01', ends_on = '2027-01-01'",
)
MISSED = "SELECT written_on, prescriber, patient_id FROM missed_reviews"


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "reminder_days"),
    [({}, [date(2026, 10, 12)]), ({"review_days_schedule_v": 365}, [])],
    ids=["default", "explicit interval"],
)
async def test_overdue_treatments_get_the_weekly_reminder_and_no_missed_reviews(
    empty_store_url, tmp_path, settings, reminder_days
):
    async with upgraded("format7", empty_store_url, tmp_path, programme=settings) as site:
        for statement in (*AS_IN_0_6_0, "UPDATE outbox SET state = 'discarded' WHERE state <> 'sent'"):
            await change(site.store, statement)
        missed_before = await site.rows(MISSED)
        stored_patients = {patient_id for (patient_id,) in await site.rows("SELECT patient_id FROM treatments")}
        practice = Practice(HandlerBench(site.store, site.processor.programme))
        await practice.run_days(date(2026, 10, 6), date(2026, 10, 6), "review_due")  # a Tuesday, the last run of 0.6.0
        await practice.project()
        sent = await practice.run_days(date(2026, 10, 7), date(2026, 10, 13), "review_due")
        assert list(sent) == reminder_days
        assert all("overdue, the oldest since September 2" in subject for (subject,) in sent.values())
        # The release also left records unread, and those have missed reviews of their own.
        assert {row for row in await site.rows(MISSED) if row[2] in stored_patients} == set(missed_before)
