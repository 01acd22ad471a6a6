"""A site can merge patients whose records clearly belong to one person (rules 97, 117). All people are made up."""

from datetime import date, timedelta
from functools import partial
from unittest.mock import Mock

import pytest

from frontends.patient_report.page import answer_page
from handlers.history.disclosure.approved_records import load_approved_records
from handlers.outcomes import Done
from handlers.patients.automatic_merges import apply_checks, check_next_matches
from handlers.patients.keys import Person, patient_key
from handlers.patients.merge_rechecks import recheck_next_merges
from messages.history import HistoryReportCollected, HistoryRequestDecided, HistoryRequestsListed
from messages.patient import (
    PatientMerged,
    PatientMergeDeclined,
    PatientMergeUndone,
    PatientMixReported,
    PatientToldApart,
)
from messages.review import ReviewCaseOpened
from store.history import fills, requests
from store.patients import patients, proposals
from store.registration import agencies
from tests.helpers.databases import change, rows
from tests.helpers.histories import OFFICE
from tests.helpers.merges import BORN_ON, DECISION, ELSEWHERE, LICENSE, settle
from tests.helpers.people import OFFICER, open_account
from tests.helpers.records import NOW, bring, record
from tests.helpers.reminders import DAY, Practice
from tests.unit.handlers.bench import HandlerBench, example_programme


async def fill(office, last_name, **details):
    await office.fills("Nora", last_name, BORN_ON, patient=details)


async def load_match(office, state):
    (match,) = await office.store.read(lambda tx: proposals.load_page(tx, state, before=2**31, limit=9))
    return match


def list_spellings(answer):
    return sorted(identity.last_name for identity in answer.report.patient.identities)


@pytest.mark.long
async def test_two_spellings_get_one_treatment_its_reminders_and_one_report(office):
    day_0 = date(2026, 3, 2)
    practice = Practice(HandlerBench(office.store, example_programme()))
    office.now = NOW.replace(month=3, day=3)
    await office.ask("ADA", "Nora", "Fennelly", BORN_ON)
    last_names = {1: "FENNELLY", 32: "FENELLY", 63: "FENELLY", 94: "FENNELLY"}
    subjects = {}
    for day in (1, 32, 63, *range(70, 97)):
        today = day_0 + day * DAY
        office.now = NOW.replace(month=today.month, day=today.day)
        if sent := await practice.run_days(today, today, "review_due"):
            subjects[day] = sent[today]
        if day in last_names:
            patient = {"first_name": "NORA", "last_name": last_names[day], "date_of_birth": BORN_ON}
            await bring(office.store, record(str(day), filled_on=today, patient=patient), now=office.now)
            await settle(office)
    due_soon = ["1 PMP review due on June 1"]
    assert subjects == {77: due_soon, 84: due_soon, 91: ["1 PMP review due today"]}
    missed = await rows(office.store, "SELECT written_on FROM missed_reviews ORDER BY written_on")
    assert missed == [("2026-04-03",), ("2026-05-04",), ("2026-06-04",)]  # Only the first fill had a search.
    answer = await office.ask("ADA", "Nora", "Fenelly", BORN_ON)
    assert len(answer.report.fills) == 4
    page = answer_page(answer, answer.report.criteria, "Kim Birch").upper()
    assert "FENELLY" in page
    assert "FENNELLY" in page


async def test_a_pending_match_is_merged_once_the_setting_is_on_and_never_again_after_an_undo(office):
    await fill(office, "Fennelly")
    await fill(office, "Fenelly")
    assert await settle(office, is_on=False) == 0
    assert await settle(office) == 1
    match = await load_match(office, "merged")
    ((actor, patient_ids),) = await rows(office.store, "SELECT actor, record FROM audit WHERE act = 'patient.merged'")
    assert (actor, patient_ids.split()) == ("pmp", [match.patient_id, match.other_id])

    assert isinstance(await office.send(PatientMergeUndone(proposal=match.no, **DECISION)), Done)
    await fill(office, "Fennelly", **LICENSE)
    await fill(office, "Fenelly", **LICENSE)
    assert await settle(office) == 0
    assert (await load_match(office, "open")).no == match.no  # The ID number is new evidence for the administrator.


async def test_undoing_one_merge_leaves_the_others(office):
    for last_name in ("Fennelly", "Fenelly"):
        await fill(office, last_name)
        await office.fills("Omar", last_name, "1990-10-20")
    assert await settle(office) == 2
    await office.send(PatientMergeUndone(proposal=1, **DECISION))
    assert await settle(office) == 1


async def test_a_declined_pair_is_not_merged_after_new_evidence_or_through_a_third_spelling(office):
    await fill(office, "Fennelly")
    await fill(office, "Fenelly")
    await settle(office, is_on=False)
    await office.send(PatientMergeDeclined(proposal=(await load_match(office, "open")).no, **DECISION))
    await fill(office, "Fennely")
    assert await settle(office) == 0
    await fill(office, "Fennelly", **LICENSE)
    await fill(office, "Fenelly", **LICENSE)
    assert await settle(office) == 0


async def test_an_open_mix_up_holds_the_merge_until_it_is_closed(office):
    await fill(office, "Fennelly")
    await fill(office, "Fenelly")
    await settle(office, is_on=False)
    patient_id = (await load_match(office, "open")).patient_id
    await office.store.write(lambda tx: proposals.propose_match(tx, patient_id, "", (), now=NOW, text="Two people?"))
    assert await settle(office) == 0
    ((mix_up_no,),) = await rows(office.store, "SELECT no FROM patient_proposals WHERE other_id = ''")
    await office.send(PatientMergeDeclined(proposal=mix_up_no, **DECISION))
    assert await settle(office) == 1


async def test_a_match_that_a_user_has_disputed_comes_first_and_is_not_merged(office):
    await fill(office, "Fennelly")
    await fill(office, "Fenelly")
    await settle(office, is_on=False)
    disputed = await load_match(office, "open")
    await office.store.write(lambda tx: proposals.propose_match(tx, "a" * 32, "b" * 32, ["likely"], now=NOW, bits=90))
    answer = await office.ask("ADA", "Nora", "Fennelly", BORN_ON, request_id="P-1")
    assert len((await office.choose("ADA", answer, answer.report.patient.similar[0].no)).report.fills) == 2
    await office.send(PatientMixReported(request_id="P-1", requester="ADA"))
    ranked = await office.store.read(lambda tx: proposals.load_ranked_page(tx, "open", before=2**31, limit=9))
    assert (ranked[0].no, len(ranked)) == (disputed.no, 2)
    assert await settle(office) == 0


@pytest.mark.long
@pytest.mark.parametrize(
    ("first", "second", "merged_keys"),
    [
        pytest.param(LICENSE, LICENSE | ELSEWHERE, 1, id="one ID number at two addresses"),
        pytest.param({}, {"address": "3 EXAMPLE ST"}, 0, id="next door"),
        pytest.param({}, {"first_name": "NORAH"}, 0, id="only probable"),
        pytest.param(LICENSE, LICENSE | {"id": "048371927"}, 0, id="twins with consecutive ID numbers"),
        pytest.param(
            LICENSE | {"middle_name": "ANN"}, LICENSE | {"middle_name": "ROSE"}, 0, id="twins with one number"
        ),
        pytest.param(LICENSE, LICENSE | {"date_of_birth": "1962-04-09"}, 0, id="cousins with one number"),
        pytest.param(LICENSE | {"suffix": "JR"}, LICENSE, 0, id="only one has a suffix"),
        pytest.param(LICENSE | {"suffix": "JR"}, LICENSE | {"suffix": "JR"}, 1, id="both have the suffix"),
    ],
)
async def test_only_clear_matches_are_merged(office, first, second, merged_keys):
    await fill(office, "Fennelly", **first)
    await fill(office, "Fenelly", **second)
    assert await settle(office) == merged_keys
    assert await load_match(office, "merged" if merged_keys else "open")


@pytest.mark.parametrize("is_merged_meanwhile", [False, True])
async def test_a_check_is_not_applied_after_one_of_its_patients_was_merged_into_another(office, is_merged_meanwhile):
    await office.fills("Omar", "Quill", "1990-10-20")
    await fill(office, "Fennelly")
    await fill(office, "Fenelly")
    await settle(office, is_on=False)
    (check,) = await office.store.read(lambda tx: check_next_matches(tx, limit=10))
    assert len(check.patient_ids) == 2
    if is_merged_meanwhile:
        answer = await office.ask("ADA", "Omar", "Quill", "1990-10-20")
        listed = await office.open(HistoryRequestsListed, requester="ADA", only=answer.request_id)
        (omar_id,) = listed.requests[0].patient_ids
        await office.send(PatientMerged(patient_id=omar_id, same_as=(max(check.patient_ids),), **DECISION))

    await office.store.write(lambda tx: apply_checks(tx, [check], audit_keys=OFFICE.audit_keys, now=office.now))
    current_ids = await office.store.read(lambda tx: patients.find_patient_ids(tx, check.patient_ids))
    assert len(set(current_ids.values())) == (2 if is_merged_meanwhile else 1)
    automatic_merges = await rows(
        office.store, "SELECT record FROM audit WHERE actor = 'pmp' AND act = 'patient.merged'"
    )
    assert len(automatic_merges) == (0 if is_merged_meanwhile else 1)


async def test_a_match_is_checked_again_if_its_obstacle_is_declined_during_the_check(office):
    await fill(office, "Fennelly", middle_name="ANN")
    await fill(office, "Fenelly")
    await fill(office, "Fennely", middle_name="ROSE")
    await settle(office, is_on=False)
    checks = await office.store.read(partial(check_next_matches, limit=10))
    assert not any(check.patient_ids for check in checks)
    ((rose_id,),) = await rows(office.store, "SELECT patient_key FROM patient_identities WHERE last_name = 'FENNELY'")
    for check in checks:
        if rose_id in (check.match.patient_id, check.match.other_id):
            await office.send(PatientMergeDeclined(proposal=check.match.no, **DECISION))

    await office.store.write(partial(apply_checks, checks=checks, audit_keys=OFFICE.audit_keys, now=office.now))
    assert await settle(office) == 1


async def test_a_step_checks_only_one_match_of_the_patients_whom_it_merges(office):
    for last_name in ("Fennelly", "Fenelly", "Fennely"):
        await fill(office, last_name)
    await settle(office, is_on=False)
    (check,) = await office.store.read(partial(check_next_matches, limit=10))
    assert len(check.patient_ids) == 3


@pytest.mark.parametrize(("check_next", "is_merged"), [(check_next_matches, False), (recheck_next_merges, True)])
async def test_many_checks_need_no_more_statements_than_one(office, check_next, is_merged):
    async def count_statements(tx, limit):
        watched = Mock(wraps=tx)
        assert len(await check_next(watched, limit=limit)) == limit
        return len(watched.method_calls)

    for last_name in ("Fennelly", "Fenelly"):
        await fill(office, last_name)
        await office.fills("Omar", last_name, "1990-10-20")
    await settle(office, is_on=is_merged)
    await change(office.store, "UPDATE patient_proposals SET is_checked = 0")
    for_one, for_two = [await office.store.read(partial(count_statements, limit=limit)) for limit in (1, 2)]
    assert for_two == for_one


@pytest.mark.parametrize(("third_middle_name", "merged_keys"), [("ANN", 2), ("ROSE", 0)])
async def test_a_group_is_merged_only_if_every_pair_in_it_is_the_same(office, third_middle_name, merged_keys):
    await fill(office, "Fennelly", middle_name="ANN")
    await fill(office, "Fenelly")
    await fill(office, "Fennely", middle_name=third_middle_name)
    assert await settle(office) == merged_keys


async def test_a_later_spelling_must_fit_every_spelling_that_is_merged_already(office):
    await fill(office, "Fennelly", middle_name="ANN")
    await fill(office, "Fenelly")
    assert await settle(office) == 1
    await fill(office, "Fennely", middle_name="ROSE")
    assert await settle(office) == 1


async def test_a_namesake_at_another_address_still_gets_a_separate_report_after_an_automatic_merge(office):
    await fill(office, "Fennelly")
    await fill(office, "Fenelly")
    assert await settle(office) == 1
    # This makes every name and address so far a common one, in a state of two million.
    counts = "CASE WHEN value = '' THEN 2000000 ELSE 30000 END"
    await change(office.store, f"UPDATE patient_value_counts SET patient_keys = {counts}")
    await fill(office, "Fennelly", **ELSEWHERE)
    await settle(office)
    answer = await office.ask("ADA", "Nora", "Fennelly", BORN_ON)
    assert answer.outcome == "choose"
    reports = [await office.choose("ADA", await office.ask("ADA", "Nora", "Fennelly", BORN_ON), no) for no in (1, 2)]
    assert sorted(map(list_spellings, reports)) == [["FENELLY", "FENNELLY"], ["FENNELLY"]]


async def open_case(office):
    await open_account(office.store, "OFFICER", OFFICER)
    await office.store.write(
        lambda tx: agencies.record_training(tx, registration_id="OFFICER", trained_on=NOW.date(), by="a@x.org", now=NOW)
    )
    await office.send(ReviewCaseOpened(account_id="OFFICER", case_number="C-1"))


async def approve_request(office, last_name, patient_id=None, **fields):
    """Return the ID of an investigator's approved request."""
    await office.defer(
        "OFFICER", "Nora", last_name, BORN_ON, case_number="C-1", reason="A forged prescription.", **fields
    )
    (request, *_) = await office.store.read(lambda tx: requests.load_page(tx, "OFFICER", before=2**31, limit=1))
    decision = HistoryRequestDecided(
        request_id=request.request_id, decision="approve", administrator="a@example.org", patient_id=patient_id
    )
    assert isinstance(await office.send(decision), Done)
    return request.request_id


@pytest.mark.long
@pytest.mark.parametrize("is_automatic", [True, False])
async def test_a_merge_does_not_widen_an_approved_request(office, is_automatic):
    await open_case(office)
    await fill(office, "Fennelly")
    await fill(office, "Fenelly")
    await settle(office, is_on=False)
    approved_before = {name: await approve_request(office, name) for name in ("FENNELLY", "FENELLY")}
    office.now += timedelta(minutes=1)
    if not is_automatic:
        match = await load_match(office, "open")
        await office.send(PatientMerged(patient_id=match.patient_id, same_as=(match.other_id,), **DECISION))
    assert await settle(office, is_on=is_automatic) == 1
    office.now += timedelta(minutes=1)
    approved_after = await approve_request(office, "FENNELLY")

    for last_name, request_id in approved_before.items():
        answer = await office.open(HistoryReportCollected, requester="OFFICER", request_id=request_id)
        assert list_spellings(answer) == [last_name]
    answer = await office.open(HistoryReportCollected, requester="OFFICER", request_id=approved_after)
    assert list_spellings(answer) == ["FENELLY", "FENNELLY"]


@pytest.mark.parametrize("store_url", ["sqlite"], indirect=True)  # The rule has no SQL of its own.
@pytest.mark.parametrize("is_chosen", [False, True])
async def test_an_approval_keeps_its_patient_when_namesakes_are_merged(office, is_chosen):
    """The request has the middle name, or the administrator selects one of two patients."""
    namesakes = {"ANN": {"city": "HARTFORD"}, "ROSE": {"city": "NORWICH", **ELSEWHERE}}
    await open_case(office)
    for middle_name, home in namesakes.items():
        await fill(office, "Fennelly", **home, **({} if is_chosen else {"middle_name": middle_name}))
    await settle(office, is_on=False)
    key = patient_key(Person("FENNELLY", "NORA", BORN_ON, "F", ""))
    first_id, second_id = (await office.send(PatientToldApart(patient_id=key, **DECISION))).result["patient_ids"]
    if is_chosen:
        request_ids = [await approve_request(office, "FENNELLY", patient_id) for patient_id in (first_id, second_id)]
    else:
        request_ids = [await approve_request(office, "FENNELLY", middle_name=name) for name in namesakes]
    office.now += timedelta(minutes=1)
    assert isinstance(await office.send(PatientMerged(patient_id=first_id, same_as=(second_id,), **DECISION)), Done)

    reports = [
        (await office.open(HistoryReportCollected, requester="OFFICER", request_id=request_id)).report
        for request_id in request_ids
    ]
    found = [(report.patient.town, len(report.fills)) for report in reports]
    assert (sorted(found) if is_chosen else found) == [("HARTFORD", 1), ("NORWICH", 1)]


async def test_an_approval_outlasts_a_search_that_was_incomplete(office, monkeypatch):
    monkeypatch.setattr(fills, "SEARCHED_MAX", 1)
    monkeypatch.setattr(fills, "UNREAD_MAX", 1)
    await open_case(office)
    await office.fills("Otto", "Other", "1980-01-02", number=2)
    await fill(office, "Fennelly")
    request_id = await approve_request(office, "FENNELLY")
    collect = partial(office.open, HistoryReportCollected, requester="OFFICER", request_id=request_id)
    assert (await collect()).outcome == "error"
    await office.read_all()
    assert list_spellings(await collect()) == ["FENNELLY"]


async def test_an_approved_request_keeps_its_period_after_a_merge(office):
    await open_case(office)
    first_day, last_day = NOW.date() - 20 * DAY, NOW.date() - 10 * DAY
    for day in (first_day - DAY, first_day, last_day, last_day + DAY):
        await office.fills("Nora", "Fennelly", BORN_ON, filled_on=day)
    await office.fills("Nora", "Fenelly", BORN_ON, filled_on=first_day + DAY)
    await settle(office, is_on=False)
    request_id = await approve_request(office, "FENNELLY", period={"from_on": first_day, "to_on": last_day})
    office.now += timedelta(minutes=1)
    assert await settle(office) == 1
    answer = await office.open(HistoryReportCollected, requester="OFFICER", request_id=request_id)
    assert sorted(one.filled_on for one in answer.report.fills) == [first_day, last_day]

    # The report applies the period again, so it alone would not show a mistake in the selection.
    (request,) = await office.store.read(lambda tx: requests.load_page(tx, "OFFICER", before=2**31, limit=1))
    patient_id = (await load_match(office, "merged")).patient_id
    approved = await office.store.read(lambda tx: load_approved_records(tx, request, patient_id))
    assert sorted(row["filled_on"] for row in approved) == [first_day.isoformat(), last_day.isoformat()]


@pytest.mark.long
@pytest.mark.parametrize("store_url", ["sqlite"], indirect=True)  # The rule has no SQL of its own.
@pytest.mark.parametrize(
    ("last_name", "other_name", "details", "merged_keys"),
    [
        ("Oakes", "Winterbottom", LICENSE, 0),
        ("Fennelly", "Fennlely", LICENSE, 0),
        ("Hassan Ali", "Hassan Omar", {}, 0),
        ("Jessup1", "Jessup2", {}, 0),
        ("Kessler", "Kessler K9", {}, 0),
        ("Kessler (Dog)", "Kesler (Dog)", {}, 0),
        ("Kessler", "Kesler", {"middle_name": "K9"}, 0),
        ("Kessler", "Kesler", {"species": "01", "animal_name": "REX"}, 0),
        ("Parrot", "Parrott", {}, 1),
        ("Ingrama", "Ingramb", {"date_of_birth": "2024-06-11"}, 0),
        ("Ingrama", "Ingramb", {"date_of_birth": "2024-06-10"}, 1),  # The fills are on the second birthday.
    ],
)
async def test_other_last_names_infants_and_possible_pets_wait(office, last_name, other_name, details, merged_keys):
    await fill(office, last_name, **details)
    await fill(office, other_name, **details)
    assert await settle(office) == merged_keys
    assert await load_match(office, "merged" if merged_keys else "open")


def list_strangers(number):
    names = "ABBOT BRIGGS CONWAY DUFFY ESPOSITO FLYNN GARZA HOLT IVERSON JOYCE KWAN".split()
    return [{"last_name": name, "address": f"{place + 20} {name} RD"} for place, name in enumerate(names[:number])]


@pytest.mark.long
@pytest.mark.parametrize(
    ("others", "is_merged_first", "merged_keys"),
    [
        pytest.param(list_strangers(1), False, 1, id="one stranger"),
        pytest.param(list_strangers(2), False, 0, id="two strangers"),
        pytest.param(list_strangers(2), True, 0, id="two strangers after the merge"),
        pytest.param([{"first_name": name} for name in ("OMAR", "PAUL", "IDA")], True, 1, id="a family"),
        pytest.param([one | {"date_of_birth": "2015-02-03"} for one in list_strangers(10)], True, 1, id="ten children"),
        pytest.param(
            [one | {"date_of_birth": "2015-02-03"} for one in list_strangers(11)], True, 0, id="eleven children"
        ),
    ],
)
async def test_an_id_number_that_strangers_share_is_no_evidence(office, others, merged_keys, is_merged_first):
    await fill(office, "Fennelly", **LICENSE)
    await fill(office, "Fenelly", **LICENSE, **ELSEWHERE)
    if is_merged_first:
        assert await settle(office) == 1
    for other in others:
        await office.fills("Omar", "Fennelly", "1950-10-20", patient={"id_qualifier": "07", "id": "48-371-926"} | other)
    assert await settle(office) == merged_keys


async def test_the_birth_date_is_no_id_number(office):
    filler = LICENSE | {"id": "04091961"}
    await fill(office, "Fennelly", **filler)
    await fill(office, "Fenelly", **filler, **ELSEWHERE)
    assert await settle(office) == 0
