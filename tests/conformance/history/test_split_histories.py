"""An administrator learns of a probably split history, and an investigator or a patient learns nothing of it (rule 85)."""

from datetime import date, timedelta

import pytest

from messages.history import HistoryCopyRequested, HistoryReportCollected, HistoryRequestDecided, HistoryRequestsListed
from messages.patient import PatientMerged, PatientMergeDeclined
from messages.review import ReviewCaseClosed, ReviewCaseOpened
from tests.helpers.databases import change, rows
from tests.helpers.treatment_programs import PROGRAM, Registry, quantities

STORE, CLINIC = "AB1234563", "FE1234563"
WILLIAM = {"PAT08": "WILLIAM", "PAT19": "M", "PAT17": "8605550142"}
PATIENT = {"first_name": "William", "last_name": "Example", "date_of_birth": date(1980, 1, 1)}
DECISION = {"administrator": "a@example.org", "reason": "The pharmacies were called."}


@pytest.fixture
async def registry(store):
    registry = await Registry.begin(store)
    await registry.register(STORE)
    await registry.register(CLINIC)
    await registry.fill(STORE, 1, **WILLIAM)
    await registry.defer("KIM", "William", "Example", "1980-01-01", case_number="C-1", request_id="I")
    return registry


async def read_request(registry, reader="JO", **fields):
    await registry.read_all()
    return (await registry.open(HistoryRequestsListed, requester=reader, only="I", **fields)).requests[0]


async def make_copy(registry, request_id="C"):
    await registry.read_all()
    document = {"kind": "passport", "sha256": 64 * "a"}
    return await registry.open(
        HistoryCopyRequested, requester="JO", request_id=request_id, patient=PATIENT, identity_document=document
    )


async def collect(registry):
    registry.now += timedelta(minutes=1)
    await registry.send(HistoryRequestDecided(request_id="I", administrator="a@example.org", decision="approve"))
    return await registry.open(HistoryReportCollected, requester="KIM", request_id="I")


@pytest.mark.long
@pytest.mark.parametrize(
    ("other", "is_split"),
    [
        ({"PAT08": "BILL"}, True),
        ({"PAT07": "QUIMBY"}, True),
        ({"PAT18": "19800110"}, True),
        ({}, False),
        ({"PAT08": "GORDON", "PAT12": "9 OTHER RD", "PAT17": "8605550199"}, False),
    ],
)
async def test_the_administrator_is_warned_when_a_clinician_is(registry, other, is_split):
    await registry.fill(CLINIC, 2, **WILLIAM | other)
    cautions = (await registry.ask_as_clinician("William")).cautions
    assert ("similar_persons" in {caution.code for caution in cautions}) is is_split

    request, copy = await read_request(registry), await make_copy(registry)
    assert bool(request.subject_warning) is bool(copy.text) is is_split
    assert request.possible_matches == copy.possible_matches == ((1,) if is_split else None)
    assert "Another record" not in copy.report.model_dump_json()
    assert not copy.report.patient.similar

    own_request, answer = await read_request(registry, "KIM"), await collect(registry)
    assert (own_request.subject_warning, own_request.possible_matches) == (None, None)
    assert (answer.text, answer.possible_matches, answer.persons, answer.report.patient.similar) == (
        None,
        None,
        (),
        None,
    )


@pytest.mark.long
@pytest.mark.parametrize("is_merged", [False, True])
async def test_a_decision_ends_the_warning(registry, is_merged):
    await registry.fill(CLINIC, 2, **WILLIAM | {"PAT08": "BILL"})
    (number,) = (await read_request(registry)).possible_matches
    ((patient_id, other_id),) = await rows(registry.store, "SELECT patient_id, other_id FROM patient_proposals")
    merge = PatientMerged(patient_id=patient_id, same_as=(other_id,), **DECISION)
    await registry.send(merge if is_merged else PatientMergeDeclined(proposal=number, **DECISION))
    copy = await make_copy(registry)
    assert ((await read_request(registry)).subject_warning, copy.text) == (None, None)
    assert quantities(copy.report) == quantities((await collect(registry)).report) == ({1, 2} if is_merged else {1})


async def test_a_program_s_record_is_missing_only_from_the_copy(registry):
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 2, **WILLIAM | {"PAT08": "BILL"})
    assert (await read_request(registry)).subject_warning is None
    assert (await make_copy(registry)).possible_matches == (1,)


async def test_there_is_no_search_unless_the_administrator_is_deciding(registry):
    await registry.fill(CLINIC, 2, **WILLIAM | {"PAT08": "BILL"})
    assert (await read_request(registry, hides_others=True)).subject_warning is None
    assert (await read_request(registry, hides_others=True, is_waiting=True)).subject_warning
    await collect(registry)
    assert (await read_request(registry)).subject_warning is None


@pytest.mark.long
@pytest.mark.parametrize(
    ("record", "is_released"),
    [({}, True), ({"PAT18": "19500101"}, False), ({"PAT08": "WILLIAN"}, False), ({"PAT08": "BILL"}, False)],
)
async def test_an_investigator_gets_only_the_approved_person(store, record, is_released):
    registry = await Registry.begin(store)
    await registry.register(STORE)
    await registry.fill(STORE, 1, **WILLIAM | record)
    await registry.defer("KIM", "William", "Example", "1980-01-01", case_number="C-1", request_id="I")
    warning = (await read_request(registry)).subject_warning or ""
    answer = await collect(registry)
    assert (answer.outcome, answer.persons) == ("complete" if is_released else "no-data", ())
    assert ("Similar records exist" in warning) is not is_released
    assert "imilar" not in (answer.text or "")


async def test_a_closed_case_s_request_can_only_be_denied(registry):
    await registry.send(ReviewCaseClosed(account_id="KIM", case_number="C-1"))
    decision = {"request_id": "I", "administrator": "a@example.org"}
    assert (await registry.send(HistoryRequestDecided(**decision, decision="approve"))).code == "nothing_to_decide"
    assert (await registry.send(HistoryRequestDecided(**decision, decision="deny"))).code is None


async def test_a_case_is_not_opened_again_in_other_capitals(registry):
    assert (await registry.send(ReviewCaseOpened(account_id="KIM", case_number="c-1"))).code == "case_open"
    assert (await registry.send(ReviewCaseOpened(account_id="KIM", case_number="c-2"))).code is None


async def test_the_approver_sees_that_the_investigator_is_suspended(registry):
    await change(registry.store, "UPDATE accounts SET state = 'suspended' WHERE account_id = 'KIM'")
    assert "is suspended" in (await read_request(registry)).subject_warning
