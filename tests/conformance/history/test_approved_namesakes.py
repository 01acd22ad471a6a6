"""An approval for one namesake never gives the fills of another (rule 97). All people are made up."""

from datetime import date, timedelta
from functools import partial

import pytest

from handlers.history.searches.reminders import is_report_retrievable
from handlers.outcomes import Done
from handlers.patients.keys import Person, patient_key
from messages.history import Animal, HistoryReportCollected, HistoryRequestDecided, HistoryRequestsListed
from messages.patient import PatientMerged, PatientMergeDeclined, PatientMixReopened, PatientRejoined, PatientToldApart
from messages.review import ReviewCaseOpened
from store.patients import proposals
from store.registration import agencies
from tests.helpers.databases import change
from tests.helpers.histories import a_key
from tests.helpers.merges import BORN_ON, DECISION, ELSEWHERE, settle
from tests.helpers.people import OFFICER, open_account
from tests.helpers.records import NOW

NORA = ("Nora", "Smith", BORN_ON)
ANN = {"middle_name": "ANN"}
ROSE = {"middle_name": "ROSE"}


def find_key(last_name="SMITH"):
    return patient_key(Person(last_name, "NORA", BORN_ON, "F", ""))


async def prepare(office, *patients):
    await open_account(office.store, "KIM", OFFICER)
    training = {"registration_id": "KIM", "trained_on": NOW.date(), "by": "a", "now": NOW}
    await office.store.write(partial(agencies.record_training, **training))
    await office.send(ReviewCaseOpened(account_id="KIM", case_number="C-1"))
    for details in patients:
        await office.fills(*NORA, patient=details)
    await office.fills("Nora", "Park", BORN_ON)
    await settle(office, is_on=False)
    # This makes every name and address a common one, in a state of two million.
    counts = "CASE WHEN value = '' THEN 2000000 ELSE 30000 END"
    await change(office.store, f"UPDATE patient_value_counts SET patient_keys = {counts}")


async def decide(office, message):
    office.now += timedelta(minutes=1)
    assert isinstance(await office.send(message), Done)


async def approve(office, request_id, **details):
    await office.defer("KIM", *NORA, case_number="C-1", request_id=request_id, **details)
    await decide(office, HistoryRequestDecided(request_id=request_id, decision="approve", **DECISION))


async def close_mix_ups(office):
    """Decide what an approval waits for: that the records at both addresses are one person's."""
    await office.defer("KIM", *NORA, case_number="C-1", request_id="HELD")
    await office.send(HistoryRequestDecided(request_id="HELD", decision="approve", **DECISION))
    for mix_up in await office.store.read(lambda tx: proposals.load_page(tx, "open", before=2**31, limit=10)):
        if mix_up.is_mix:
            await decide(office, PatientMergeDeclined(proposal=mix_up.no, **DECISION))


async def keep_as_one(office):
    """Close the possible mix-up that a user has reported, and return its number."""
    await office.ask("ADA", *NORA)
    await office.store.write(lambda tx: proposals.propose_match(tx, find_key(), "", (), now=NOW, text="Two people?"))
    (mix_up,) = await office.store.read(lambda tx: proposals.load_mix_ups(tx, find_key()))
    await decide(office, PatientMergeDeclined(proposal=mix_up.no, **DECISION))
    return mix_up.no


async def rejoin(office):
    await decide(office, PatientRejoined(patient_id=find_key(), **DECISION))


async def merge_another_name(office):
    """After an administrator's merge, addresses no longer separate the records."""
    await decide(office, PatientMerged(patient_id=find_key(), same_as=(find_key("PARK"),), **DECISION))


async def count_fills(office, request_id):
    return len((await office.open(HistoryReportCollected, requester="KIM", request_id=request_id)).report.fills)


@pytest.mark.parametrize(
    ("patients", "details", "join"),
    [
        ((ANN, ROSE), ANN, keep_as_one),
        (({}, ELSEWHERE), {"zip": "06360"}, keep_as_one),
        (({}, ELSEWHERE), {"zip": "06360"}, rejoin),
        (({}, ELSEWHERE), {"zip": "06360"}, merge_another_name),
    ],
)
async def test_rule_97_an_approval_ends_when_namesakes_are_joined(office, patients, details, join):
    await prepare(office, *patients)
    if join is rejoin:
        await decide(office, PatientToldApart(patient_id=find_key(), **DECISION))
    for request_id in ("EARLY", "LATE"):
        await approve(office, request_id, **details)
    assert await count_fills(office, "EARLY") == 1
    await join(office)

    refusal = await office.send(HistoryReportCollected(requester="KIM", request_id="LATE", answer_key=a_key()))
    assert getattr(refusal, "code", None) == "not_approved"
    assert not await office.store.read(lambda tx: is_report_retrievable(tx, "LATE", NOW.date()))
    (request,) = (await office.open(HistoryRequestsListed, requester="KIM", only="LATE")).requests
    assert request.take_back_reason in refusal.text
    await close_mix_ups(office)
    await approve(office, "NEW", **details)
    assert await count_fills(office, "NEW") > 1


async def merge_first_name(office):
    await office.fills("Nora", "Stone", BORN_ON)
    await decide(office, PatientMerged(patient_id=find_key(), same_as=(find_key("STONE"),), **DECISION))


async def separate_and_rejoin(office):
    await decide(office, PatientToldApart(patient_id=find_key(), **DECISION))
    await rejoin(office)


@pytest.mark.parametrize(
    ("patients", "join", "fill_count"),
    [(({}, ELSEWHERE), merge_first_name, 3), (({}, ELSEWHERE), separate_and_rejoin, 2), ((ANN, ROSE), keep_as_one, 2)],
)
async def test_an_approval_outlasts_a_merge_if_its_records_were_joined_before(office, patients, join, fill_count):
    await prepare(office, *patients)
    await join(office)
    await close_mix_ups(office)
    await approve(office, "R-1")
    await merge_another_name(office)
    assert await count_fills(office, "R-1") == fill_count


async def reopen_mix_up(office):
    await decide(office, PatientMixReopened(proposal=await keep_as_one(office), **DECISION))


async def merge_into_the_other_name(office):
    await office.fills("Nora", "Stone", BORN_ON)
    await decide(office, PatientMerged(patient_id=find_key("PARK"), same_as=(find_key("STONE"),), **DECISION))


@pytest.mark.parametrize("earlier", [reopen_mix_up, merge_into_the_other_name])
async def test_an_earlier_decision_that_left_namesakes_apart_keeps_no_approval(office, earlier):
    await prepare(office, {}, ELSEWHERE)
    await earlier(office)
    await approve(office, "R-1", zip="06360")
    await merge_another_name(office)
    refusal = await office.send(HistoryReportCollected(requester="KIM", request_id="R-1", answer_key=a_key()))
    assert getattr(refusal, "code", None) == "not_approved"


async def test_an_approval_outlasts_a_closed_mix_up_that_joins_nobody(office):
    await prepare(office, ANN, {})
    await approve(office, "R-1")
    await keep_as_one(office)
    assert await count_fills(office, "R-1") == 2


async def test_an_approval_outlasts_a_decision_that_was_reversed(office):
    await prepare(office, ANN, ROSE)
    await approve(office, "R-1", **ANN)
    await decide(office, PatientMixReopened(proposal=await keep_as_one(office), **DECISION))
    assert await count_fills(office, "R-1") == 1


@pytest.mark.parametrize(("first_name", "born_on"), [("NORA", BORN_ON), ("REX", BORN_ON), ("NORA", "2020-02-02")])
async def test_an_approval_keeps_an_animals_fills_after_a_merge(office, first_name, born_on):
    """An animal's record may have the animal's first name or birth date in place of the owner's."""
    await prepare(office, {})
    fill_counts = {"SMITH": 1, "SMYTH": 2}
    for last_name, fill_count in fill_counts.items():
        await office.fills(first_name, last_name, born_on, fill_count, patient={"species": "02", "animal_name": "REX"})
    await office.read_all()
    await approve(office, "R-1", animal=Animal(name="Rex", date_of_birth=date(2020, 2, 2)))
    own_key, other_key = (patient_key(Person(name, first_name, born_on, "F", "", species="02")) for name in fill_counts)
    await decide(office, PatientMerged(patient_id=other_key, same_as=(own_key,), **DECISION))
    assert await count_fills(office, "R-1") == 1
