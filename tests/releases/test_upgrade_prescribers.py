"""After an upgrade, earlier fills reach their prescriber by NPI without a burst of emails (rule 21)."""

from contextlib import contextmanager
from datetime import timedelta

import pytest

from handlers.reviews import attribution, threshold_crossings
from store.accounts import prescriber_numbers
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


UNLISTED = "99901000999"
"""A product that the drug table lacks is accepted without a DEA number."""
ONLY_NPI = {"npi": NPI, "last_name": "BIRCH", "first_name": "KIM"}
WITH_DEA = {"dea": story.PRESCRIBER, "last_name": "BIRCH", "first_name": "KIM"}
COLLEAGUE = {"dea": SECOND_DEA, "last_name": "ASH", "first_name": "AL"}


@contextmanager
def counting_as_0_14_0(monkeypatch):
    """Match no record that has only an NPI. The frozen database has no such record, so the tests add them in this context."""

    async def match_nothing(_tx, _numbers):
        return []

    with monkeypatch.context() as release:
        release.setattr(threshold_crossings, "_SCHEDULES_EDITION", "4")
        release.setattr(threshold_crossings, "_ALERTS_EDITION", "8")
        release.setattr(prescriber_numbers, "match_npis", match_nothing)
        yield


async def report_fill(site, number, last_name, ndc, prescriber, *, days_ago=0):
    day = str(site.clock.now.date() - timedelta(days=days_ago))
    patient = story.patient(last_name, "LEE", "1961-04-17")
    fill = story.record(number, patient, ndc, written_on=day, filled_on=day, days_supply=60, prescriber=prescriber)
    body = {"transaction": number, "created_at": site.clock.now.isoformat(), "records": [fill]}
    assert (await site.send("dispensation.records_submitted", body, sender="gateway"))["status"] == "accepted"


async def email_alerts(site):
    """Return the number of alerts in each email of the next morning."""
    await site.project()
    site.clock.now += timedelta(days=1)
    today = site.clock.now.date()
    emails = await HandlerBench(site.store, site.processor.programme).sweep(today, "clinical_alerts")
    await change(site.store, f"INSERT INTO sweep_runs VALUES ('clinical_alerts', '{today}', '{today}', 'one', 0)")
    return [email.facts["alert_count"] for email in emails]


@pytest.mark.parametrize(("was_emailed", "emails_after"), [(True, []), (False, [1])])
async def test_alerts_of_0_14_0_under_an_npi_are_recounted_and_emailed_once(
    was_emailed, emails_after, empty_store_url, tmp_path, monkeypatch
):
    policy = {"mails_per_recipient_hour": 1000, "alert_prescribers": 2}
    alerted = "SELECT prescriber FROM clinical_alerts WHERE rule = 'prescribers_and_dispensers' ORDER BY 1"
    async with copies.upgraded("format15", empty_store_url, tmp_path, programme=policy) as site:
        with counting_as_0_14_0(monkeypatch):
            await report_fill(site, "RX50", "HAZEL", story.LORAZEPAM, WITH_DEA)
            await report_fill(site, "RX51", "HAZEL", UNLISTED, ONLY_NPI)  # She counts twice, so this alert is false.
            await report_fill(site, "RX52", "QUINCE", story.LORAZEPAM, COLLEAGUE)
            await report_fill(site, "RX53", "QUINCE", UNLISTED, ONLY_NPI)
            await site.project()
            if was_emailed:
                assert await email_alerts(site) == [3]
            assert await site.rows(alerted) == [(NPI,), (NPI,), (story.PRESCRIBER,), (SECOND_DEA,)]
            missed = await site.rows(MISSED)
        assert await email_alerts(site) == emails_after
        assert await site.rows(alerted) == [(story.PRESCRIBER,), (SECOND_DEA,)]
        assert await site.rows(MISSED) == missed
        assert await email_alerts(site) == []


async def test_a_treatment_that_0_14_0_split_gets_its_due_date_and_no_new_missed_review(
    empty_store_url, tmp_path, monkeypatch
):
    patient = story.patient("HAZEL", "LEE", "1961-04-17")
    facts = {name: patient[name] for name in ("last_name", "first_name", "date_of_birth", "gender", "zip")}
    async with copies.upgraded("format15", empty_store_url, tmp_path) as site:
        today = site.clock.now.date()
        with counting_as_0_14_0(monkeypatch):
            await report_fill(site, "RX50", "HAZEL", story.LORAZEPAM, WITH_DEA, days_ago=10)
            await report_fill(site, "RX51", "HAZEL", story.LORAZEPAM, WITH_DEA | ONLY_NPI)
            # A controlled drug is accepted without a DEA number only as long as the drug table lacks it.
            await change(site.store, "UPDATE dispensations SET prescriber_dea = '' WHERE prescription_number = 'RX51'")
            review = {"reviewer": "doctor", "patient": {"facts": facts}, "reviewed_at": site.clock.now.isoformat()}
            patient_id = (await site.send("review.recorded", review))["result"]["patient_id"]
            await site.project()
            treatments = f"SELECT prescriber, due_on FROM treatments WHERE patient_id = '{patient_id}' ORDER BY 1"
            assert await site.rows(treatments) == [(NPI, None), (story.PRESCRIBER, None)]
            missed = await site.rows(MISSED)
        await site.project()
        assert await site.rows(treatments) == [(story.PRESCRIBER, str(today + timedelta(days=90)))]
        assert await site.rows(MISSED) == missed


HOSPITAL = "AH4444446"
OTHER_FORMS = {
    "HAZEL": {"dea": HOSPITAL, "dea_suffix": "012", "last_name": "BIRCH", "first_name": "KIM"},
    "QUINCE": {"dea": HOSPITAL, "dea_suffix": "12", "last_name": "BIRCH", "first_name": "KIM"},
    "ROWAN": ONLY_NPI | {"dea": HOSPITAL, "last_name": "BURCH"},
    "SORREL": ONLY_NPI | {"dea": HOSPITAL, "last_name": "MAIDEN"},
}
"""For each patient, a way to report the doctor that 0.15.0 did not count under her main number."""


@contextmanager
def counting_as_0_15_0(monkeypatch):
    """Leave every record under its reported number, as 0.15.0 does with ``OTHER_FORMS``."""
    with monkeypatch.context() as release:
        release.setattr(threshold_crossings, "_SCHEDULES_EDITION", "5")
        release.setattr(prescriber_numbers, "_list_suffix_pairs", lambda _numbers: ())
        release.setattr(attribution, "_choose_number", lambda *_args, **_options: "")
        yield


async def test_the_recount_after_0_15_0_repeats_no_email_and_adds_no_missed_review(
    empty_store_url, tmp_path, monkeypatch
):
    policy = {"mails_per_recipient_hour": 1000, "alert_prescribers": 2}
    async with copies.upgraded("format16", empty_store_url, tmp_path, programme=policy) as site:
        resident = f'"institution_dea_number":"{HOSPITAL}","institution_dea_suffix":"012","npi"'
        doctors_form = f"applicant = replace(applicant, '\"npi\"', '{resident}') WHERE registration_id = 'doctor'"
        await change(site.store, f"UPDATE registrations SET {doctors_form}")
        with counting_as_0_15_0(monkeypatch):
            for last_name, prescriber in OTHER_FORMS.items():
                patient = story.patient(last_name, "LEE", "1961-04-17")
                facts = {name: patient[name] for name in ("last_name", "first_name", "date_of_birth", "gender", "zip")}
                await report_fill(site, last_name, last_name, story.LORAZEPAM, prescriber)
                review = {"reviewer": "doctor", "patient": {"facts": facts}, "reviewed_at": site.clock.now.isoformat()}
                await site.send("review.recorded", review)
            await report_fill(site, "RX50", "HAZEL", story.LORAZEPAM, COLLEAGUE)
            assert await email_alerts(site) == [1]
            missed = set(await site.rows(MISSED))
        assert await run_morning_jobs(site) == []
        still_missed = set(await site.rows(MISSED))
        assert still_missed < missed
        assert len(missed - still_missed) == 3  # The review already counted for the number with the exact suffix.
        numbers = await site.rows(f"SELECT DISTINCT prescriber FROM treatments WHERE prescriber LIKE '{HOSPITAL}%'")
        assert numbers == [(f"{HOSPITAL}/{NPI}",)]


async def test_the_frozen_database_of_0_15_0_is_recounted_quietly(empty_store_url, tmp_path):
    async with copies.upgraded("format16", empty_store_url, tmp_path) as site:
        missed = await site.rows(MISSED)
        assert await run_morning_jobs(site) == []
        assert await site.rows(MISSED) == missed != []


async def test_the_recount_after_0_16_0_lists_no_new_missed_review_and_sends_nothing(empty_store_url, tmp_path):
    async with copies.upgraded("format17", empty_store_url, tmp_path) as site:
        missed = await site.rows(MISSED)
        assert await run_morning_jobs(site) == []
        assert set(await site.rows(MISSED)) <= set(missed)
        assert await site.rows("SELECT numbers FROM projections WHERE name = 'earlier_reviews'") == await site.rows(
            "SELECT max(reviewed_on) FROM reviews"
        )
