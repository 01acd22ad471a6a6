"""An office with two similar patients, and the questions that show who looked at them. All people are made up."""

from datetime import date, timedelta
from functools import partial

from messages.history import (
    HistoryCopyRequested,
    HistoryPatientAudited,
    HistoryReportCollected,
    HistoryRequestDecided,
    HistoryUserAudited,
    Period,
)
from messages.review import ReviewCaseOpened
from store.patients import proposals
from store.registration import agencies
from tests.conformance.history.identities import PASSPORT
from tests.helpers.databases import rows
from tests.helpers.histories import SearchOffice
from tests.helpers.people import OFFICER, PRESCRIBER, open_account
from tests.helpers.records import NOW, know_drugs
from tests.helpers.seeds import SerialNumbers

NORA = ("Nora", "Hansen", "1980-01-02")
OTHER = ("Nora", "Hanson", "1980-01-02")
JO = "jo@example.org"
_NUMBERS = SerialNumbers()


async def open_office(store):
    """Dr. Ada treats both patients, who are a possible match. Jo and Al are administrators, and Kim and Lou are officers."""
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, last_name="Prescriber", dea="AS1234563")
    for administrator in ("JO", "AL"):
        await open_account(store, administrator, "Admin")
    for officer in ("KIM", "LOU"):
        await open_account(store, officer, OFFICER)
        await store.write(
            partial(agencies.record_training, registration_id=officer, trained_on=NOW.date(), by=JO, now=NOW)
        )
    office = SearchOffice(store)
    for patient in (NORA, OTHER):
        await office.fills(*patient, 4)
    await office.read_all()
    keys = [await load_patient_id(office, patient) for patient in (NORA, OTHER)]
    await store.write(lambda tx: proposals.propose_match(tx, *keys, ["same street"], now=NOW))
    return office


async def load_patient_id(office, patient):
    found = await rows(
        office.store,
        f"SELECT DISTINCT patient_key FROM patient_identities WHERE upper(last_name) = '{patient[1].upper()}'",
    )
    return found[0][0]


def describe(patient):
    first_name, last_name, born_on = patient
    return {"first_name": first_name, "last_name": last_name, "date_of_birth": date.fromisoformat(born_on)}


async def _audit(office, kind, **fields):
    period = Period(from_on=NOW.date() - timedelta(days=1), to_on=office.programme.policy.local_date(office.now))
    return (await office.open(kind, requester="AL", reason="A complaint.", period=period, **fields)).audit


async def audit_user(office, account_id, **fields):
    return await _audit(office, HistoryUserAudited, account_id=account_id, **fields)


async def audit_patient(office, patient=NORA):
    """Return the entries of the patient's audit, except those that the audits themselves caused."""
    audit = await _audit(office, HistoryPatientAudited, patient=describe(patient))
    return [entry for entry in audit.searches if entry.requester != "AL"]


async def make_copy(office, patient=NORA):
    fields = {"requester": "AL", "request_id": f"COPY-{next(_NUMBERS)}", "identity_document": PASSPORT}
    return await office.open(HistoryCopyRequested, patient=describe(patient), **fields)


def list_viewers(copy):
    """Return who a copy says has seen the records, except the maker of the copies."""
    return [access.name.removeprefix("Sam Sample ") for access in copy.report.access if access.name != "Sam Sample AL"]


async def request_for_case(office, officer="KIM", case_number="C-1"):
    await office.send(ReviewCaseOpened(account_id=officer, case_number=case_number))
    request_id = f"{officer}-{case_number}"
    await office.defer(officer, *NORA, case_number=case_number, request_id=request_id)
    return request_id


async def investigate(office, officer="KIM", case_number="C-1"):
    """Let an officer get an approved report. Return the request's ID."""
    request_id = await request_for_case(office, officer, case_number)
    await office.send(HistoryRequestDecided(request_id=request_id, administrator=JO, decision="approve"))
    assert (await office.open(HistoryReportCollected, requester=officer, request_id=request_id)).report
    return request_id
