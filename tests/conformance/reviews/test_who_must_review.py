"""One condition decides who is emailed about reviews and alerts, who sees them, and who is listed (rules 29 and 56)."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.program.policy import Policy
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.list import ListPage, ListRequested
from tests.helpers.databases import change
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.missed_reviews import count_missed_reviews, read_administrators_list
from tests.helpers.people import DELEGATE, PRESCRIBER, RESIDENT, link, open_account, own_numbers
from tests.helpers.records import NOW, know_drugs
from tests.unit.handlers.bench import HandlerBench

MONDAY = NOW.date()
PATIENT = ("Linda", "Tansy", "1953-02-11")


@pytest.fixture
async def office(store):
    await know_drugs(store)
    return SearchOffice(store, replace(OFFICE, policy=Policy(alert_daily_mme=90)))


async def treat(office, name, role, *, tablets):
    """Prescribe four months of oxycodone, which is reported without a species. 180 tablets a month are 90 MME/day."""
    dea = own_numbers(name)["dea_number"]
    await open_account(office.store, name, role, last_name="Prescriber", dea=dea)
    prescriber = {"dea": dea, "last_name": "PRESCRIBER", "first_name": "SAM"}
    await office.fills(*PATIENT, 4, quantity=str(tablets), prescriber=prescriber, filled_on=MONDAY - timedelta(days=2))
    await office.read_all()
    return dea


async def list_recipients(office):
    """Return who is emailed about due reviews, and who about clinical alerts."""
    bench = HandlerBench(office.store, office.programme)
    reminders = await bench.sweep(MONDAY, "review_due")
    alerts = await bench.sweep(MONDAY + timedelta(days=1), "clinical_alerts")
    return [[email.destination.partition("@")[0] for email in emails] for emails in (reminders, alerts)]


async def count_list_rows(office, reader, **fields):
    counts = []
    for name in ("reviews_due", "alerts"):
        key = make_key()
        request = {"list": name, "reader": reader, "answer_key": public_part(key), **fields}
        outcome = await office.send(ListRequested.model_validate(request))
        counts.append(len(ListPage.model_validate_json(open_sealed(outcome.result["sealed"], key)).items))
    return counts


@pytest.mark.long
@pytest.mark.parametrize(("role", "count"), [(PRESCRIBER, 1), (RESIDENT, 1), ("Veterinarian", 0)])
async def test_only_those_who_prescribe_for_people_must_review(office, role, count):
    await treat(office, "sam", role, tablets=180)
    assert await list_recipients(office) == [["sam"] * count] * 2
    assert await count_list_rows(office, "sam") == [count] * 2
    assert len((await read_administrators_list(office)).entries) == count


async def test_a_veterinarians_prescription_is_no_missed_review_anywhere(office):
    await treat(office, "vet", "Veterinarian", tablets=180)
    assert await count_missed_reviews(office, "vet") == 0


async def test_a_veterinarians_fill_still_counts_for_the_patients_other_prescribers(office):
    await treat(office, "vet", "Veterinarian", tablets=90)
    dea = await treat(office, "sam", PRESCRIBER, tablets=90)
    await open_account(office.store, "kim", DELEGATE)
    await link(office.store, "kim", "vet")
    await link(office.store, "kim", "sam")
    assert await list_recipients(office) == [["sam"], ["sam"]]
    assert [entry.reference for entry in (await read_administrators_list(office)).entries] == [dea]
    assert await count_list_rows(office, "kim", on_behalf_of="sam") == [1, 1]
    assert await count_list_rows(office, "kim", on_behalf_of="vet") == [0, 0]


@pytest.mark.parametrize("role", ["Pharmacist", "Medical Examiner"])
async def test_the_duty_follows_a_change_of_role_in_both_directions(office, role):
    await treat(office, "sam", PRESCRIBER, tablets=180)
    await change(office.store, f"UPDATE accounts SET role = '{role}'")
    assert await list_recipients(office) == [[], []]
    assert not (await read_administrators_list(office)).entries
    await change(office.store, f"UPDATE accounts SET role = '{PRESCRIBER}'")
    assert await list_recipients(office) == [["sam"], ["sam"]]
    assert (await read_administrators_list(office)).entries


async def test_a_prescriber_without_an_account_is_still_listed(office):
    await office.fills(*PATIENT)
    assert [entry.reference for entry in (await read_administrators_list(office)).entries] == ["AS1234563"]
