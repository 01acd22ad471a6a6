"""A report stays an access and a review for each patient whom it covered (rules 104, 105, 119). All people are made up."""

from datetime import timedelta

import pytest

from messages.history import HistoryActivityRequested, HistoryReportReopened, HistoryUserAudited
from messages.patient import PatientMerged, PatientMergeUndone, PatientSplit
from store.statements import migrations, split_script
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.merges import BORN_ON, DECISION, audit_patient, describe_audit, request_copy, settle
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import NOW, know_drugs

pytestmark = pytest.mark.long

PATIENTS = {"ADA": ("Hansen", "AS1234563"), "BO": ("Hanson", "AB1234563")}


@pytest.fixture
async def office(store):
    await know_drugs(store)
    for prescriber, (_patient, dea) in PATIENTS.items():
        await open_account(store, prescriber, PRESCRIBER, last_name="Prescriber", dea=dea)
    await open_account(store, "JO", "Admin")
    return SearchOffice(store)


async def prescribe(office, day):
    """Let each prescriber search for their own patient, and then prescribe. Return the last reply."""
    office.now = NOW + timedelta(days=day - 95)
    for prescriber, (last_name, _dea) in PATIENTS.items():
        answer = await office.ask(prescriber, "Nora", last_name, BORN_ON)
    for last_name, dea in PATIENTS.values():
        prescriber = {"dea": dea, "last_name": "PRESCRIBER", "first_name": "SAM"}
        await office.fills("Nora", last_name, BORN_ON, filled_on=office.now.date(), prescriber=prescriber)
    office.now += timedelta(hours=1)
    return answer


async def load_pair(office):
    (match,) = await rows(office.store, "SELECT no, patient_id, other_id FROM patient_proposals")
    return match


async def count_accesses(office, last_name):
    """Return how often prescribers got the patient's fills, according to the patient's own copy."""
    return sum(access.role == PRESCRIBER for access in (await request_copy(office, last_name)).report.access)


async def audit_user(office):
    return (await office.open(HistoryUserAudited, account_id="BO", **describe_audit(office))).audit.searches


@pytest.mark.parametrize("is_automatic", [True, False])
async def test_reports_under_a_merge_stay_accesses_and_reviews_of_both_patients(office, is_automatic):
    await prescribe(office, 0)
    await settle(office, is_on=is_automatic)
    number, patient_id, other_id = await load_pair(office)
    if not is_automatic:
        await office.send(PatientMerged(patient_id=patient_id, same_as=(other_id,), **DECISION))
    for day in (30, 60, 90):
        await prescribe(office, day)
        assert await settle(office, is_on=is_automatic) == 1
    assert await count_accesses(office, "Hansen") == 6
    user_searches = await audit_user(office)

    office.now = NOW
    if is_automatic:
        await office.send(PatientMergeUndone(proposal=number, **DECISION))
    else:
        await office.send(PatientSplit(patient_id=patient_id, split_off=other_id, **DECISION))
    assert await settle(office) == 0
    assert await rows(office.store, "SELECT * FROM missed_reviews") == []
    assert await rows(office.store, "SELECT reviewed_on FROM treatments") == [("2026-06-10",)] * 2
    assert await audit_user(office) == user_searches
    for last_name, other_name in (("Hansen", "HANSON"), ("Hanson", "HANSEN")):
        assert await count_accesses(office, last_name) == 6
        audit = await audit_patient(office, last_name)
        reports = [search for search in audit.searches if (search.act, search.outcome) == ("search", "complete")]
        assert sorted(len(search.names) for search in reports) == [0, 0, 0, 1, 1, 1]
        assert other_name not in audit.model_dump_json().upper()
        assert other_name not in (await request_copy(office, last_name)).model_dump_json().upper()


async def restore_log_of_0_7_0(office, patient_id, other_id, since_seq):
    """Move the merged patient's accesses and reviews to the surviving ID, and then repeat the migration that adds them."""
    merged_rows = f"seq > {since_seq} AND '{other_id}' ="
    await change(office.store, f"DELETE FROM reviews WHERE {merged_rows} patient_key")
    shared = f"SELECT seq FROM history_releases WHERE patient_id = '{patient_id}'"
    await change(office.store, f"DELETE FROM history_releases WHERE {merged_rows} patient_id AND seq IN ({shared})")
    engine = "postgres" if "Postgres" in type(office.store).__name__ else "sqlite"
    script = next(script for name, script in migrations(engine) if name.startswith("0230"))
    for statement in split_script(script):
        await change(office.store, statement)


@pytest.mark.parametrize("is_upgraded", [False, True])
async def test_only_what_covered_a_patient_is_in_her_log(office, is_upgraded):
    await prescribe(office, 0)
    await settle(office, is_on=False)
    before_merge = await office.ask("ADA", "Nora", "Hansen", BORN_ON)
    keys = dict(await rows(office.store, "SELECT last_name, patient_key FROM patient_identities"))
    ((merge_seq,),) = await rows(office.store, "SELECT max(seq) FROM inbox")
    await office.send(PatientMerged(patient_id=keys["HANSEN"], same_as=(keys["HANSON"],), **DECISION))
    under_merge = await prescribe(office, 30)
    await office.open(HistoryReportReopened, requester="ADA", request_id=before_merge.request_id, reason="A question.")
    await office.open(HistoryActivityRequested, requester="ADA", request_id="P-OWN-FILLS")
    await office.send(PatientSplit(patient_id=keys["HANSEN"], split_off=keys["HANSON"], **DECISION))
    await office.open(HistoryReportReopened, requester="BO", request_id=under_merge.request_id, reason="A question.")
    await settle(office)
    await office.ask("ADA", "Nora", "Hansen", BORN_ON)
    if is_upgraded:
        await restore_log_of_0_7_0(office, keys["HANSEN"], keys["HANSON"], merge_seq)
    await settle(office)
    assert await count_accesses(office, "Hanson") == 3  # These are two reports under the merge, and one reopening.
    assert await count_accesses(office, "Hansen") == 7
    assert await rows(office.store, "SELECT * FROM missed_reviews") == []
