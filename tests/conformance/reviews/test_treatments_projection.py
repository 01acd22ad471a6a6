"""Treatments follow the records whatever happens to them, on both engines; each test says what might be missed."""

import asyncio
from dataclasses import replace
from datetime import date, timedelta
from typing import Any

import pytest

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.reviews import backlog
from handlers.secrets import Vault
from messages.errors import StoreAway
from store.contract import Store, Transaction
from store.messaging import inbox
from store.patients import patients
from store.patients.patients import Decision
from store.reviews import treatments
from tests.conformance.conftest import OpenStore
from tests.conformance.reviews.projecting import KIM, ROBIN, Sleeper, expected, project, projection, treatments_of
from tests.helpers.databases import Fault, FaultyStore, change, rows
from tests.helpers.drug_table import put_drugs
from tests.helpers.records import (
    BENZODIAZEPINE,
    NOW,
    OPIOID,
    PROGRAMME,
    UNKNOWN,
    bring,
    drug,
    envelope,
    handle,
    know_drugs,
    receive,
    record,
)
from workers.projection import _projected_messages, _stale_patients
from workers.projection.projection import TreatmentsProjection

pytestmark = pytest.mark.concurrent

FIRST = date(2026, 6, 1)


@pytest.fixture
async def pharmacy(store: Store) -> Store:
    """A store that knows drugs."""
    await know_drugs(store)
    return store


async def test_exempt_records_and_animals_are_kept_but_raise_no_duty(pharmacy: Store) -> None:
    """The history needs every record that is not voided. Duties and alerts need only a part of them (rules 43, 56)."""
    owner = {"first_name": "KIM"}
    await bring(
        pharmacy,
        record("1"),
        record("2", product_id=UNKNOWN),
        record("3", patient={"species": "02"}),
        record("4"),
        record("4", status="void"),
        record("5", patient=owner),
    )
    await change(pharmacy, "UPDATE dispensations SET marks = 'late exempt:sample' WHERE prescription_number = '5'")
    policy = PROGRAMME.policy.model_copy(update={"alert_daily_mme": 1})
    await project(TreatmentsProjection(pharmacy, replace(PROGRAMME, policy=policy), lambda: NOW, "one"))
    kept = await rows(pharmacy, "SELECT prescription_number, has_duty FROM patient_records ORDER BY 1")
    assert kept == [("1", 1), ("2", 1), ("3", 0), ("5", 0)]
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-06-01", 1))
    for table in ("missed_reviews", "clinical_alerts"):
        assert await rows(pharmacy, f"SELECT patient_id FROM {table}") == [(ROBIN,)]


async def test_rule_53_a_compound_counts_as_the_strictest_of_its_ingredients(pharmacy: Store) -> None:
    """Of every class that is in it; how much of an opioid is in a unit of it, nobody says (rule 29)."""
    policy = PROGRAMME.policy.model_copy(update={"alert_opioid_with_benzodiazepine": True, "alert_daily_mme": 1})
    one = TreatmentsProjection(pharmacy, replace(PROGRAMME, policy=policy), lambda: NOW, "one")
    parts = [
        {"number": number, "product_id": ndc, "quantity": "1"}
        for number, ndc in enumerate((BENZODIAZEPINE, UNKNOWN, OPIOID), start=1)
    ]
    await bring(
        pharmacy,
        record("1", product_qualifier="06", product_id="99999000001", ingredients=parts),
        record("2", product_id=UNKNOWN),
    )
    await project(one)
    assert await rows(pharmacy, "SELECT is_schedule_v_only, records FROM treatments") == [(0, 1)]
    assert await rows(pharmacy, "SELECT rule FROM clinical_alerts") == [("opioid_with_benzodiazepine",)]


async def test_a_void_and_a_revision_correct_what_was_counted(pharmacy: Store) -> None:
    """A voided record leaves its treatment; one revised to another patient moves there, and both are counted anew."""
    one = projection(pharmacy)
    await bring(pharmacy, *(record(f"{n}", filled_on=FIRST + timedelta(days=n)) for n in range(4)))
    await project(one)
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-06-01", 4))
    await bring(pharmacy, record("0", status="void"))
    await project(one)
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-06-02", 3))
    moved = record("1", filled_on=FIRST + timedelta(days=1), status="revise", patient={"first_name": "KIM"})
    await bring(pharmacy, moved)
    await project(one)
    assert await treatments_of(pharmacy) == expected((KIM, "2026-06-02", 1), (ROBIN, "2026-06-03", 2))
    await bring(pharmacy, *(record(f"{n}", filled_on=FIRST + timedelta(days=n), status="void") for n in (2, 3)))
    await project(one)
    assert await treatments_of(pharmacy) == expected((KIM, "2026-06-02", 1))


async def test_a_late_record_joins_two_courses(pharmacy: Store) -> None:
    """What was two treatments is one when the record between them arrives (rule 54)."""
    one = projection(pharmacy)
    far = FIRST - timedelta(days=100)
    await bring(pharmacy, record("1", filled_on=far), record("2"))
    await project(one)
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-02-21", 1), (ROBIN, "2026-06-01", 1))
    await bring(pharmacy, record("3", filled_on=far + timedelta(days=50)))
    await project(one)
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-02-21", 3))


@pytest.mark.parametrize("state", ["waiting", "dead"])
async def test_a_message_that_has_its_effect_late_is_not_missed(pharmacy: Store, state: inbox.State) -> None:
    """It was passed while it waited or was dead; when it is done at last, its record is counted."""
    one, message = projection(pharmacy), envelope(record("1"))

    async def without_effect(tx: Transaction) -> int:
        seq = await receive(tx, message)
        await inbox.settle(tx, seq, state, None, NOW)
        return seq

    seq = await pharmacy.write(without_effect)
    await bring(pharmacy, record("2"))
    await project(one)
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-06-01", 1))

    async def at_last(tx: Transaction) -> None:
        await inbox.settle(tx, seq, "done", None, NOW)
        await handle(tx, message, seq)

    await pharmacy.write(at_last)
    await project(one)
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-06-01", 2))
    assert await rows(pharmacy, "SELECT seq FROM projection_late") == []


async def test_one_process_at_a_time(pharmacy: Store) -> None:
    """While one has the lease another does nothing; when the lease is over, it goes on where the first stopped."""
    await bring(pharmacy, record("1"))
    assert await projection(pharmacy).run_once()
    await bring(pharmacy, record("2"))
    assert not await projection(pharmacy, "two").run_once()
    later = projection(pharmacy, "two", seconds=16)
    await project(later)
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-06-01", 2))


async def test_two_at_once_do_no_harm(pharmacy: Store, open_store: OpenStore) -> None:
    """Even two that both believe they have the lease leave what one would."""
    await bring(pharmacy, *(record(f"{n}", patient={"zip": f"0610{n}"}) for n in range(9)))
    both = [projection(pharmacy), projection(await open_store())]
    await asyncio.gather(*(project(one) for one in both))
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-06-01", 9))


@pytest.mark.parametrize("is_late", [False, True])
async def test_one_that_slept_with_a_page_in_hand_puts_nothing_old_over_what_is_new(
    pharmacy: Store, is_late: bool
) -> None:
    """Another took the lease, read on, and the record was revised to another patient: that stands."""
    message = envelope(record("1"))
    if is_late:
        seq = await pharmacy.write(lambda tx: receive(tx, message))
        await pharmacy.write(lambda tx: inbox.settle(tx, seq, "waiting", None, NOW))
        await project(projection(pharmacy))
        await pharmacy.write(lambda tx: inbox.settle(tx, seq, "done", None, NOW))
        await pharmacy.write(lambda tx: handle(tx, message, seq))
    else:
        await bring(pharmacy, record("1"))

    async def meanwhile() -> None:
        await project(projection(pharmacy, "two", seconds=16))
        await bring(pharmacy, record("1", status="revise", patient={"first_name": "KIM"}))
        await project(projection(pharmacy, "two", seconds=16))

    sleeper = Sleeper(pharmacy, meanwhile=meanwhile)
    await projection(sleeper).run_once()
    assert sleeper.meanwhile is None
    await project(projection(pharmacy, "two", seconds=16))
    assert await treatments_of(pharmacy) == expected((KIM, "2026-06-01", 1))


async def test_a_store_that_goes_away_loses_nothing(pharmacy: Store) -> None:
    """Every second write fails, before or after its commit; the rows are those of a quiet day."""
    bodies = [record(f"{n}", patient={"first_name": name}) for n, name in enumerate(("ROBIN", "KIM") * 3)]
    await bring(pharmacy, *bodies, record("0", status="void"))
    faults: list[Fault | None] = []
    for n in range(40):
        faults += [Fault(StoreAway("away"), committed=n % 2 == 0), None]
    faulty = FaultyStore(pharmacy, faults)
    async with asyncio.timeout(30):
        while not await (one := projection(faulty)).is_done():
            try:
                await one.run_once()
            except StoreAway:
                continue
    assert await treatments_of(pharmacy) == expected((KIM, "2026-06-01", 3), (ROBIN, "2026-06-01", 2))


async def test_any_size_of_page_makes_the_same(pharmacy: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    """Pages of one message, slices of two rows, one patient at once: the same rows as in one go."""
    for module, name, size in (
        (_projected_messages, "_PAGE_RECORDS", 1),
        (_projected_messages, "_BACKLOG_MAX", 5),
        (_stale_patients, "_MISSED_REVIEWS_AT_ONCE", 1),
        (_stale_patients, "_PATIENTS_RECOMPUTED_AT_ONCE", 1),
        (_stale_patients, "_PATIENTS_FLAGGED_AT_ONCE", 1),
    ):
        monkeypatch.setattr(module, name, size)
    monkeypatch.setattr(backlog, "_SLICE_MAX", 2)
    names = ("ROBIN", "KIM", "SAM", "BO")
    await bring(pharmacy, *(record(f"{n}", patient={"first_name": names[n % 4]}) for n in range(13)))
    await project(projection(pharmacy))
    assert sorted(records for *_, records in await treatments_of(pharmacy)) == [3, 3, 3, 4]


async def test_merged_patients_are_treated_as_one_and_split_again(pharmacy: Store) -> None:
    """The records do not move: which patient a key stands for is looked up whenever it is counted."""
    one = projection(pharmacy)
    second = FIRST + timedelta(days=10)
    await bring(pharmacy, record("1"), record("2", filled_on=second, patient={"first_name": "KIM"}))
    await project(one)
    apart = expected((ROBIN, "2026-06-01", 1), (KIM, "2026-06-11", 1))
    assert await treatments_of(pharmacy) == apart
    decision = Decision(by="a@example.org", reason="One person.", now=NOW, seq=1)

    async def merge(tx: Transaction) -> None:
        await patients.merge(tx, KIM, was=KIM, becomes=ROBIN, decision=decision)
        await treatments.mark_for_recount(tx, [KIM])

    async def split(tx: Transaction) -> None:
        assert await patients.undo_merges(tx, "split", decision, patient=KIM) == {ROBIN, KIM}
        await treatments.mark_for_recount(tx, [ROBIN, KIM])

    await pharmacy.write(merge)
    await project(one)
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-06-01", 2))
    await pharmacy.write(split)
    await project(one)
    assert await treatments_of(pharmacy) == apart


async def test_another_number_of_the_policy_counts_everybody_anew(pharmacy: Store) -> None:
    """A gap of ten days is allowed by one programme and ends the treatment in another."""
    await bring(pharmacy, record("1", filled_on=FIRST - timedelta(days=40)), record("2"))
    await project(projection(pharmacy))
    assert len(await treatments_of(pharmacy)) == 1
    programme = ProgramSettings(Policy(treatment_gap_days=5), Vault({}), ())
    await project(replace(projection(pharmacy), programme=programme))
    assert len(await treatments_of(pharmacy)) == 2


async def test_a_rebuild_mends_whatever_was_wrong(pharmacy: Store) -> None:
    """Rows that were lost, changed or made up are as the records say afterwards."""
    one = projection(pharmacy)
    await bring(pharmacy, *(record(f"{n}", patient={"first_name": ("ROBIN", "KIM")[n % 2]}) for n in range(6)))
    await project(one)
    before = await treatments_of(pharmacy)
    for wrong in (
        f"DELETE FROM patient_records WHERE patient_key = '{ROBIN}'",
        "UPDATE patient_records SET patient_key = 'nobody'",
        f"DELETE FROM treatments WHERE patient_id = '{ROBIN}'",
        "UPDATE treatments SET records = 99",
        "INSERT INTO missed_reviews (written_on, prescriber, patient_id) VALUES ('2026-06-01', 'AS1234563', 'nobody')",
    ):
        await change(pharmacy, wrong)
    await one.begin_again()
    await project(one)
    assert await treatments_of(pharmacy) == before
    assert await rows(pharmacy, "SELECT 1 FROM missed_reviews WHERE patient_id = 'nobody'") == []
    assert await rows(pharmacy, "SELECT 1 FROM patient_records WHERE patient_key = 'nobody'") == []


async def test_a_drug_that_becomes_known_counts_for_what_was_dispensed(pharmacy: Store) -> None:
    """Records of a drug that was not known raise duties as soon as it is; what its packages do not say, its product does."""
    one = projection(pharmacy)
    await bring(pharmacy, record("1", product_id=UNKNOWN))
    await project(one)
    assert await treatments_of(pharmacy) == []
    await pharmacy.write(lambda tx: put_drugs(tx, [drug(UNKNOWN[:9], "III", "opioid")], now=NOW))
    await project(one)
    assert await treatments_of(pharmacy) == expected((ROBIN, "2026-06-01", 1))


async def test_rule_29_a_crossing_keeps_the_day_on_which_it_was_noticed(pharmacy: Store) -> None:
    """Counted anew on a later day it is not new; when its record is voided, it is gone."""
    policy = Policy(alert_daily_mme=30)
    programme = ProgramSettings(policy, Vault({}), ())
    await bring(pharmacy, record("1"))

    async def noticed(days: int) -> list[tuple[Any, ...]]:
        one = replace(projection(pharmacy, f"m{days}", seconds=86_400.0 * days), programme=programme)
        await one.begin_again()
        await project(one)
        return await rows(pharmacy, "SELECT patient_id, rule, raised_on, prescriber, noticed_on FROM clinical_alerts")

    crossing = [(ROBIN, "daily_mme", "2026-06-01", "AS1234563", "2026-06-15")]
    assert [await noticed(days) for days in (0, 3)] == [crossing, crossing]
    await bring(pharmacy, record("1", status="void"))
    assert await noticed(4) == []


@pytest.mark.parametrize("written_on", ["0001-01-01", "9999-12-31"])
async def test_a_record_from_the_year_1_stops_nobody_s_projection(pharmacy: Store, written_on: str) -> None:
    """Stores of earlier versions may hold such records. The days around them are outside the calendar."""
    policy = PROGRAMME.policy.model_copy(update={"alert_prescribers": 1, "alert_dispensers": 1, "alert_daily_mme": 1})
    await bring(pharmacy, record("1"), record("2"), record("3", patient={"first_name": "KIM"}))
    await change(pharmacy, f"UPDATE dispensations SET written_on = '{written_on}' WHERE prescription_number <> '3'")
    await change(pharmacy, f"UPDATE dispensations SET filled_on = '{written_on}' WHERE prescription_number = '2'")
    await project(TreatmentsProjection(pharmacy, replace(PROGRAMME, policy=policy), lambda: NOW, "one"))
    assert expected((KIM, "2026-06-01", 1))[0] in await treatments_of(pharmacy)
