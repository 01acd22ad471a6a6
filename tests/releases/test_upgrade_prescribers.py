"""After an upgrade from 0.5.0, earlier fills reach their prescriber by NPI without a burst of emails (rule 21)."""

from __future__ import annotations

from datetime import timedelta

import pytest

from tests.helpers.databases import change, rows
from tests.releases.stores import copies, story
from tests.unit.handlers.bench import HandlerBench
from workers import factory

pytestmark = pytest.mark.long

SECOND_DEA = "FB5520019"
NPI = story.FORMS["Physician (MD/DO)"]["npi"]
ALERTS_ON = {"mails_per_recipient_hour": 1000, "alert_opioid_with_benzodiazepine": True}
# The release also left an older record unread, which is no part of this story.
MISSED = "SELECT written_on, patient_id FROM missed_reviews WHERE written_on >= '2026-06-01' ORDER BY 1, 2"


@pytest.fixture
def missed_before(monkeypatch, tmp_path):
    """Make the release's fills those of the doctor's second office. Provide its missed reviews, once it is restored."""
    restore = copies.restore
    missed = []

    async def restore_with_second_number(name, url):
        released = await restore(name, url)
        async with factory.open_store(copies.settings_of(url, tmp_path)) as store:
            original = f"""replace(original, '"{story.PRESCRIBER}"', '"{SECOND_DEA}","npi":"{NPI}"')"""
            numbers = f"prescriber_dea = '{SECOND_DEA}', prescriber_npi = '{NPI}'"
            await change(store, f"UPDATE dispensations SET {numbers}, original = {original} WHERE original LIKE '{{%'")
            for table in ("patient_records", "treatments", "missed_reviews", "clinical_alerts"):
                await change(store, f"UPDATE {table} SET prescriber = '{SECOND_DEA}'")
            missed.extend(await rows(store, MISSED))
        return released

    monkeypatch.setattr(copies, "restore", restore_with_second_number)
    return missed


async def run_morning_jobs(site):
    await site.project()
    site.clock.now += timedelta(days=1)
    bench = HandlerBench(site.store, site.processor.programme)
    today = site.clock.now.date()
    return [*await bench.sweep(today, "clinical_alerts"), *await bench.sweep(today, "review_due")]


async def test_earlier_fills_move_to_the_account_quietly(missed_before, empty_store_url, tmp_path):
    async with copies.upgraded("format6", empty_store_url, tmp_path, programme=ALERTS_ON) as site:
        assert await run_morning_jobs(site) == []
        for table in ("treatments", "missed_reviews", "clinical_alerts"):
            assert await site.rows(f"SELECT DISTINCT prescriber FROM {table}") == [(story.PRESCRIBER,)]
        assert await site.rows(MISSED) == missed_before
        assert site.told["reports"]
        for request_id, stored in site.told["reports"].items():
            question = {"request_id": request_id, "requester": "doctor", "reason": "A court asks for it."}
            assert await site.ask("history.report_reopened", question) == stored


@pytest.mark.usefixtures("missed_before")
async def test_the_next_fill_brings_the_alert_that_never_reached_the_prescriber(empty_store_url, tmp_path):
    async with copies.upgraded("format6", empty_store_url, tmp_path, programme=ALERTS_ON) as site:
        await run_morning_jobs(site)
        today = site.clock.now.date().isoformat()
        prescriber = {"dea": SECOND_DEA, "npi": NPI, "last_name": "BIRCH", "first_name": "KIM"}
        fill = story.record("RX50", *story.FILLS["RX1"], written_on=today, filled_on=today, prescriber=prescriber)
        body = {"transaction": "RX50", "created_at": site.clock.now.isoformat(), "records": [fill]}
        await site.send("dispensation.records_submitted", body, sender="gateway")
        assert [email.facts["alert_count"] for email in await run_morning_jobs(site)] == [1]
