"""Today's work comes before the history, and the history still finishes. All people are made up."""

from dataclasses import replace
from datetime import date, timedelta
from functools import partial

import pytest

from handlers.patients.duplicates import compare_earlier, plan_writes
from handlers.program.policy import Policy
from store.reviews import catch_up, imported_history, spans, treatments
from store.reviews.catch_up import Remaining
from store.reviews.spans import Position
from store.reviews.treatments import FROM_FIRST_RECORD
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.merges import BORN_ON, LICENSE, repeat_migration, settle
from tests.helpers.records import NOW, PROGRAMME, bring, know_drugs, record
from workers.projection import _stale_patients
from workers.projection import projection as module
from workers.projection.projection import TreatmentsProjection

PATIENTS = 12
NOTHING = Remaining(patients=0, is_listing_patients=False, messages=0)
STRICTER = Policy(alert_daily_mme=90, merge_same_patients=True)


def high_dose(number, **fields):
    """120 MME a day for a patient who resembles no other."""
    patient = {"first_name": "KIM", "last_name": "ABCDEFGHIJKLMNOPQRSTUVWXYZ"[number % 26] * 5}
    patient["date_of_birth"] = str(date(1930, 1, 1) + timedelta(days=400 * (number % 150)))
    return record(
        f"RX{number}", filled_on=NOW.date() - timedelta(days=number % 9), quantity="240", patient=patient, **fields
    )


def start(store, policy=STRICTER):
    return TreatmentsProjection(store, replace(PROGRAMME, policy=policy), lambda: NOW, "one")


async def count_alerted(store):
    return len(await rows(store, "SELECT DISTINCT patient_id FROM clinical_alerts"))


@pytest.fixture
async def history(store, monkeypatch):
    """A history that was projected without alerts. Each step of a catch-up does very little."""
    await know_drugs(store)
    await bring(store, *map(high_dose, range(PATIENTS)), high_dose(0, status="revise"))
    await settle(SearchOffice(store, now=NOW))
    monkeypatch.setattr(_stale_patients, "_PATIENTS_FLAGGED_AT_ONCE", 2)
    monkeypatch.setattr(_stale_patients, "_PATIENTS_CAUGHT_UP_AT_ONCE", 1)
    monkeypatch.setattr(module, "_RECORDS_SEARCHED_AGAIN_AT_ONCE", 1)
    return store


@pytest.mark.long
@pytest.mark.parametrize("steps_before", [1, 4, 17])
async def test_a_new_fill_gets_its_alert_in_the_next_step_and_restarts_lose_nothing(history, steps_before):
    for _ in range(steps_before):
        await start(history).run_once()
    alerted = await count_alerted(history)
    await bring(history, high_dose(20))
    await start(history).run_once()
    assert await count_alerted(history) == alerted + 1 < PATIENTS

    while await start(history).run_once():
        pass
    assert await count_alerted(history) == PATIENTS + 1
    assert await history.read(catch_up.count_remaining) == NOTHING


async def test_a_queued_patient_with_a_new_fill_goes_first(history):
    while (await history.read(catch_up.count_remaining)) != Remaining(PATIENTS, False, 0):
        await start(history).run_once()
    await bring(history, high_dose(5, fill_number=1))
    await start(history).run_once()
    assert await count_alerted(history) == 1
    assert (await history.read(catch_up.count_remaining)).patients == PATIENTS - 1


@pytest.mark.long
async def test_the_history_finishes_although_every_step_has_a_new_message(history, monkeypatch):
    monkeypatch.setattr(_stale_patients, "_PATIENTS_FLAGGED_AT_ONCE", 100)
    monkeypatch.setattr(_stale_patients, "_PATIENTS_CAUGHT_UP_AT_ONCE", 10)
    projection = start(history)
    for _ in range(40):
        await bring(history, high_dose(20, status="revise"))
        await projection.run_once()
    assert await history.read(catch_up.count_remaining) == NOTHING
    assert await count_alerted(history) == PATIENTS + 1


async def test_a_recount_that_is_requested_during_the_flagging_begins_it_again(history):
    for _ in range(3):
        await start(history).run_once()
    position = await history.read(catch_up.find_flagging_position)
    await history.write(treatments.request_recount)
    await history.write(lambda tx: catch_up.advance_flagging(tx, None))
    assert not await start(history).is_done()
    await start(history).run_once()
    assert await history.read(catch_up.find_flagging_position) not in (None, position)


async def test_a_dispensers_recount_reaches_only_its_patients(history):
    ((dispenser,),) = await rows(history, "SELECT DISTINCT dispenser FROM dispensations")
    await change(
        history, "UPDATE dispensations SET dispenser = 'ELSEWHERE' WHERE prescription_number IN ('RX1', 'RX2')"
    )
    await change(history, "DELETE FROM treatments")
    await history.write(lambda tx: catch_up.queue_dispenser_recount(tx, [dispenser, "UNUSED"]))
    projection = start(history, Policy())
    while not await projection.is_done():
        await projection.run_once()
    assert len(await rows(history, "SELECT patient_id FROM treatments")) == PATIENTS - 2


async def test_a_dispensers_recount_that_is_requested_again_begins_again(history):
    await history.write(lambda tx: catch_up.queue_dispenser_recount(tx, ["A"]))
    begun = await history.read(catch_up.find_dispenser_recount)
    await history.write(lambda tx: catch_up.queue_dispenser_recount(tx, ["A"]))
    for day in ("2026-01-01", date.max.isoformat()):
        await history.write(lambda tx, day=day: catch_up.advance_dispenser_recount(tx, begun, through_on=day))
    assert (await history.read(catch_up.find_dispenser_recount)).read_through_on == ""


async def upgrade(office):
    await change(office.store, "DROP TABLE dispenser_recounts")
    await change(office.store, "DELETE FROM projections WHERE name = 'earlier_proposals'")
    await repeat_migration(office, "0550", skipped_statements=1)


@pytest.mark.long
@pytest.mark.parametrize("cause", ["upgrade", "rebuild"])
async def test_new_duplicates_are_merged_while_the_history_is_searched_again(history, cause):
    office = SearchOffice(history, now=NOW)
    await bring(history, *(high_dose(number, status="revise") for number in range(PATIENTS)))
    await settle(office)
    projection = start(history, Policy(merge_same_patients=True))
    if cause == "upgrade":
        await repeat_migration(office, "0450", skipped_statements=3)
        await upgrade(office)
    else:
        await projection.begin_again()
    for last_name in ("Fennelly", "Fenelly"):
        await office.fills("Nora", last_name, BORN_ON, patient=LICENSE)
    while not await rows(history, "SELECT patient_key FROM patient_aliases"):
        assert await projection.run_once()
    assert (await history.read(catch_up.count_remaining)).messages > PATIENTS / 2

    await settle(office)
    assert await history.read(catch_up.count_remaining) == NOTHING


async def test_an_upgrade_keeps_the_unfinished_catch_up_of_the_previous_release(history):
    await change(history, "INSERT INTO stale_patients SELECT patient_id, 1, '' FROM treatments")
    await change(history, "DELETE FROM treatments")
    position = """'[13, "1930-01-01", ""]'"""
    await change(history, f"UPDATE projections SET passed_seq = 12, resumes_at = {position} WHERE name = 'proposals'")
    await upgrade(SearchOffice(history, now=NOW))
    assert await history.read(catch_up.count_remaining) == Remaining(PATIENTS, False, messages=1)
    await settle(SearchOffice(history, now=NOW))
    assert len(await rows(history, "SELECT patient_id FROM treatments")) == PATIENTS


async def test_an_upgrade_leaves_a_first_search_ahead_of_the_merges(history):
    await change(history, "UPDATE projections SET passed_seq = 0, resumes_at = '[0]' WHERE name = 'proposals'")
    await upgrade(SearchOffice(history, now=NOW))
    assert await rows(history, "SELECT passed_seq FROM projections WHERE name = 'proposals'") == [(0,)]
    assert await history.read(catch_up.count_remaining) == NOTHING


async def test_late_messages_are_searched_again_without_the_years_between_them(store):
    await store.write(partial(spans.save_position, job="proposals", end=Position(10_000)))
    for seq in (9000, 5, 9050, 4000, 9020, 5, 10_000):
        await store.write(partial(catch_up.repeat_search_of_message, seq=seq))
    searched = []
    while comparison := await store.read(partial(compare_earlier, limit=100)):
        start = await store.read(partial(spans.position, job="earlier_proposals"))
        searched.append((start.seq, comparison.upto))
        for write in plan_writes(comparison, now=NOW):
            await store.write(write)
    assert searched == [(9000, 9000), (5, 5), (4000, 4000), (9020, 9050)]


async def test_an_imported_patient_who_is_recounted_from_the_first_record_does_not_wait_for_the_catch_up(store):
    await store.write(lambda tx: imported_history.queue_patients(tx, {"linked": FROM_FIRST_RECORD}))
    (queued,) = await store.read(lambda tx: imported_history.load_queued(tx, limit=9))
    assert queued.patient_key == "linked"
