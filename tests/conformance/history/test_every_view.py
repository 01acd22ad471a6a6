"""Every way to see a patient reaches both audits, or has a stated exemption (rules 60, 124)."""

import inspect
from dataclasses import replace
from datetime import timedelta
from typing import get_args, get_type_hints

import pytest
from pydantic import BaseModel

from docs.commands import commands
from handlers.history.auditing import audits
from handlers.history.auditing.audit_omissions import EXEMPTIONS
from handlers.lists.reading import REGISTERED_LISTS
from handlers.registry import handlers
from messages.history import (
    HistoryActivityRequested,
    HistoryCopyRequested,
    HistoryPatientAudited,
    HistoryReportReopened,
    HistoryRequestsListed,
)
from messages.list import ListedPatient
from messages.lists.accounts import ListedAccount
from messages.message import has_encrypted_reply, kinds
from messages.patient import (
    NamedPatient,
    PatientAlertPosted,
    PatientMerged,
    PatientMergeUndone,
    PatientProposalsListed,
)
from messages.registration import Applicant
from messages.review import ReviewRequested
from messages.values.operators import build_app_id
from store.operations import audit, overview, retention
from store.operations.effects import list_permanent_inserts
from store.operations.recording import SIGNED_STATEMENTS
from store.paging import iter_table
from store.statements import statements
from tests.conformance.history.identities import PASSPORT
from tests.conformance.history.looks import (
    JO,
    NORA,
    OTHER,
    audit_patient,
    audit_user,
    describe,
    investigate,
    list_viewers,
    load_patient_id,
    make_copy,
    open_office,
    request_for_case,
)
from tests.helpers.databases import change, rows
from tests.helpers.lists import ADMINISTRATOR, read
from tests.helpers.records import NOW

BY_OLGA = {"sender": "pmp", "app_id": build_app_id("Olga Ops", "uid:1000")}
TYPO = ("Nora", "Hansin", NORA[2])


@pytest.fixture
async def office(store):
    return await open_office(store)


async def post_alert(office):
    patient = NamedPatient(patient_id=await load_patient_id(office, NORA))
    await office.send(
        PatientAlertPosted(alert_id="A-1", author="ADA", patient=patient, concern="misuse", text="Early.")
    )


async def choose(office, patient):
    offer = await office.ask("ADA", *TYPO)
    await office.choose("ADA", offer, *[one.no for one in offer.persons if one.last_name == patient[1].upper()])


async def reopen(office, patient):
    report = await office.ask("ADA", *patient)
    await office.open(HistoryReportReopened, requester="JO", request_id=report.request_id, reason="A complaint.")


async def list_requests(office):
    await office.ask("ADA", *NORA)
    await office.open(HistoryRequestsListed, requester="JO")


async def list_pending(office):
    await request_for_case(office)
    await office.open(HistoryRequestsListed, requester="JO", is_waiting=True, hides_others=True)


async def query(office):
    await office.send(
        ReviewRequested(requester="ADA", patient=NamedPatient(patient_id=await load_patient_id(office, NORA)))
    )


async def audit_as_jo(office, patient):
    period = {"from_on": NOW.date(), "to_on": NOW.date()}
    await office.open(HistoryPatientAudited, requester="JO", patient=describe(patient), period=period, reason="A call.")


async def read_due_reviews(office):
    office.now += timedelta(days=14)
    await read(office, "reviews_due", reader="ADA")


async def read_clinical_alerts(office):
    policy = office.programme.policy.model_copy(update={"alert_daily_mme": 50})
    office.programme = replace(office.programme, policy=policy)
    await office.fills(*NORA, quantity="180", filled_on=NOW.date())
    await office.read_all()
    assert (await read(office, "alerts", reader="ADA")).items


async def read_alerts(office, name, **reader):
    await post_alert(office)
    await read(office, name, **reader)


def copy_as_jo(office):
    fields = {"requester": "JO", "request_id": "P-1", "identity_document": PASSPORT}
    return office.open(HistoryCopyRequested, patient=describe(NORA), **fields)


def find_matches(office, **fields):
    return office.open(PatientProposalsListed, administrator=JO, **fields)


WAYS = [
    ("history.requested", "ADA", "search", lambda office: office.ask("ADA", *NORA)),
    ("history.requested", "ADA", "search", lambda office: office.ask("ADA", *TYPO)),
    ("history.requested", "ADA", "similar", lambda office: office.ask("ADA", *OTHER)),
    ("history.person_chosen", "ADA", "released", lambda office: choose(office, NORA)),
    ("history.report_collected", "KIM", "released", investigate),
    ("history.report_reopened", "JO", "reopened", lambda office: reopen(office, NORA)),
    ("history.report_reopened", "JO", "similar", lambda office: reopen(office, OTHER)),
    (
        "history.activity_requested", "ADA", "activity",
        lambda office: office.open(HistoryActivityRequested, requester="ADA", request_id="P-1"),
    ),
    ("history.copy_requested", "JO", "copy", copy_as_jo),
    ("history.requests_listed", "JO", "request", list_requests),
    ("history.requests_listed", "JO", "request", list_pending),
    ("history.patient_audited", "JO", "patient_audit", lambda office: audit_as_jo(office, NORA)),
    ("history.patient_audited", "JO", "similar", lambda office: audit_as_jo(office, OTHER)),
    ("patient.proposals_listed", "JO", "match", find_matches),
    ("patient.proposals_listed", "JO", "match", lambda office: find_matches(office, patient=describe(OTHER))),
    ("review.requested", "ADA", "query", query),
    ("reviews_due", "ADA", "query", read_due_reviews),
    ("alerts", "ADA", "query", read_clinical_alerts),
    ("own_alerts", "ADA", "query", lambda office: read_alerts(office, "own_alerts", reader="ADA")),
    ("posted_alerts", "JO", "alert", lambda office: read_alerts(office, "posted_alerts", administrator=JO.upper())),
]  # fmt: skip
"""The message or list, the viewer, the audits' entry, and the steps by which the viewer sees Nora Hansen."""

EXEMPT = {
    "history.user_audited": "user_audit",
    "card.checked": "card",
    "pmp history card": "card",
    "pmp export": "export",
    "pmp backup": "export",
    "pmp move": "export",
    "pmp dead-letters show": "failed_message",
    "pmp console": "failed_message",
}
RECORDING_COMMANDS = {
    "pmp history", "pmp history fills", "pmp history copy", "pmp lists", "pmp publish", "pmp patients show", "pmp alerts show",
}  # fmt: skip
"""tests/unit/frontends/cli/test_cli_views.py runs these."""
COMMANDS_WITHOUT_PATIENTS = {
    "pmp": "up run worker relay scheduler web portal sftp migrate sweep clock check submit measures status health messages "
    "trace reconcile prove recover pause resume strengths doctor settings roles demo simulate",
    "pmp admin": "approve",
    "pmp alerts": "list",
    "pmp audit": "verify heads show",
    "pmp dead-letters": "list rehearse replay discard",
    "pmp drugs": "update load revert unknown list show",
    "pmp import": "dispensers licenses accounts delegates fills reviews invite",
    "pmp keys": "new list retire public",
    "pmp kinds": "list show describe",
    "pmp mail": "bounce stopped restore list show test templates preview",
    "pmp outbox": "list release discard retry rerender",
    "pmp patients": "list merge decline undo tell-apart",
    "pmp publishers": "add password remove sync list permissions",
    "pmp rebuild": "treatments",
    "pmp submissions": "list show report",
    "pmp topology": "claim show declare export",
}


def has_patient_data(annotation):
    """Return whether a type has a patient's name or birth date, at any depth. Applicants and accounts are users."""
    if not (inspect.isclass(annotation) and issubclass(annotation, BaseModel)):
        return any(map(has_patient_data, get_args(annotation)))
    if annotation in (Applicant, ListedAccount):
        return False
    fields = annotation.model_fields
    return bool({"patient", "date_of_birth"} & fields.keys()) or any(
        has_patient_data(field.annotation) for field in fields.values()
    )


def test_every_message_and_list_with_patient_data_is_tried_or_exempt():
    handlers()
    assert has_patient_data(tuple[ListedPatient | None, ...])
    messages = {kind for kind, model in kinds().items() if has_encrypted_reply(kind) or has_patient_data(model.returns)}
    lists = {name for name, one in REGISTERED_LISTS.items() if has_patient_data(get_type_hints(one.build)["return"])}
    undecided = (
        (messages - {"list.requested", "list.document_requested", "dispensation.list_requested"} | lists)
        - {name for name, *_ in WAYS}
        - EXEMPT.keys()
    )
    assert not undecided, "Call record_view, and add the case to WAYS. Or state an exemption in audit_omissions.py."


def test_every_command_records_its_views_or_is_exempt_or_shows_no_patient():
    harmless = {f"{group} {name}" for group, names in COMMANDS_WITHOUT_PATIENTS.items() for name in names.split()}
    assert not {name for name, _ in commands()} - harmless - RECORDING_COMMANDS - EXEMPT.keys()


async def test_both_audits_state_each_exemption_and_the_earlier_views(office):
    of_patient = await office.open(
        HistoryPatientAudited, requester="JO", patient=describe(NORA), reason="A call.",
        period={"from_on": NOW.date(), "to_on": NOW.date()},
    )  # fmt: skip
    for omissions in (of_patient.audit.omissions, (await audit_user(office, "JO")).omissions):
        assert {EXEMPTIONS[name] for name in EXEMPT.values()} <= set(omissions)
        assert any("0.11.0" in omission for omission in omissions)


@pytest.mark.long
@pytest.mark.parametrize(("viewer", "seen", "look"), [way[1:] for way in WAYS], ids=[way[0] for way in WAYS])
async def test_both_audits_show_the_view_with_its_sender(office, viewer, seen, look):
    await look(office)
    for entries in (await audit_patient(office), (await audit_user(office, viewer)).searches):
        found = [entry for entry in entries if (entry.requester, entry.view or entry.act) == (viewer, seen)]
        assert {entry.sender for entry in found} == {"portal"}
    views = [entry for entry in await audit_patient(office) if entry.view]
    assert not [entry for entry in views if "hanson" in entry.model_dump_json().lower() and entry.view != "request"]
    assert {entry.own_fills for entry in views} <= {None}


async def test_a_candidate_stays_in_the_audit_when_the_user_selects_somebody_else(office):
    await choose(office, OTHER)
    entries = await audit_patient(office)
    assert [(entry.view, entry.names[0].last_name) for entry in entries] == [
        ("similar", "HANSEN"),
        ("candidate", "HANSEN"),
    ]


async def test_lists_without_patients_record_no_view(office):
    await office.ask("JO", *OTHER, reason="A complaint.")
    await request_for_case(office)
    before = await office.count("patient_views")
    await office.open(HistoryRequestsListed, requester="JO", hides_others=True)
    pending = await office.open(
        HistoryRequestsListed, requester="JO", is_waiting=True, hides_others=True, hides_pending=True
    )
    await office.open(HistoryRequestsListed, requester="KIM")
    await read(office, "duplicate_patients", administrator=JO)
    assert ([request.patient for request in pending.requests], await office.count("patient_views")) == ([None], before)


async def test_a_view_of_merged_records_stays_with_both_patients(office):
    patient_id, other_id = [await load_patient_id(office, patient) for patient in (NORA, OTHER)]
    await office.send(PatientMerged(patient_id=patient_id, same_as=(other_id,), administrator=JO, reason="Same."))
    await office.read_all()
    ((number,),) = await rows(office.store, "SELECT no FROM patient_proposals WHERE state = 'merged'")
    await find_matches(office, only=number)
    assert len(await audit_patient(office)) == 1
    await office.send(PatientMergeUndone(proposal=number, administrator=JO, reason="Not the same."))
    await office.read_all()
    for patient in (NORA, OTHER):
        (entry,) = await audit_patient(office, patient)
        assert (entry.view, [name.last_name for name in entry.names]) == ("match", [patient[1].upper()])
        assert list_viewers(await make_copy(office, patient)) == ["JO"]


async def test_repeated_views_push_no_report_off_a_copy(office, monkeypatch):
    monkeypatch.setattr("handlers.history.contents.oversight._ACCESS_MAX", 2)
    await office.ask("ADA", *NORA)
    for _ in range(3):
        office.now += timedelta(days=31)
        await find_matches(office)
    assert list_viewers(await make_copy(office)) == ["JO", "JO", "Sam Prescriber"]


async def test_a_copy_does_not_reveal_who_searched_for_a_similar_patient(office):
    await office.ask("ADA", *OTHER)
    assert list_viewers(await make_copy(office)) == []


async def test_views_under_an_address_are_in_the_audits(office):
    await office.open(PatientProposalsListed, administrator=ADMINISTRATOR)
    assert [entry.requester for entry in await audit_patient(office)] == [ADMINISTRATOR]
    await query(office)
    await change(office.store, f"UPDATE patient_queries SET requester_id = '{JO}'")  # Release 0.10.0 stored this.
    assert [entry.requester for entry in (await audit_user(office, "JO")).searches] == [JO]


async def test_paging_loses_no_patient_of_a_view(office, monkeypatch):
    for _ in range(3):
        await find_matches(office)
    whole = await audit_user(office, "JO")
    monkeypatch.setattr(audits, "_PAGE", 3)
    pages = [await audit_user(office, "JO")]
    while pages[-1].next:
        pages.append(await audit_user(office, "JO", before=pages[-1].next))
    assert [len(page.searches) for page in pages] == [2, 2, 2]
    assert {entry for page in pages for entry in page.searches} == set(whole.searches)


async def test_an_operators_search_never_looks_like_the_users_own(office):
    await office.ask("ADA", *NORA)
    answer = await office.ask("ADA", *NORA, envelope=BY_OLGA)
    assert answer.review.is_complete
    by_operator, own = await audit_patient(office)
    assert (own.sender, own.operator, own.is_attested, own.own_fills) == ("portal", None, True, "some")
    assert (by_operator.requester, by_operator.sender, by_operator.operator) == ("ADA", "pmp", "Olga Ops")
    assert (by_operator.is_attested, by_operator.own_fills) == (None, None)
    of_operator = (await audit_user(office, by_operator.operator_id)).searches
    assert [(entry.view, entry.operator) for entry in of_operator] == [(None, "Olga Ops"), ("similar", "Olga Ops")]
    assert ["Olga Ops" in name for name in list_viewers(await make_copy(office))] == [True, False]
    listed = await office.open(HistoryRequestsListed, requester="ADA")
    assert [request.operator for request in listed.requests] == ["Olga Ops", None]
    (entry,) = await office.store.read(lambda tx: audit.list_for_actor(tx, "operator:Olga Ops"))
    assert (entry["on_behalf"], entry["record"]) == ("uid:1000", "ADA")


async def test_the_command_of_an_earlier_release_is_an_unknown_operator(office):
    await office.ask("ADA", *NORA, envelope={"app_id": "pmp-cli"})
    assert [entry.operator for entry in await audit_patient(office)] == ["unknown"]


async def test_senders_outlast_the_inbox(office):
    await office.refused("ADA", *NORA, is_current_patient=False, envelope={"sender": "ehr"})
    await office.open(HistoryActivityRequested, requester="ADA", request_id="P-1", envelope={"sender": "clinic"})
    await read(office, "programme")  # The newest message is never deleted.
    await change(office.store, "UPDATE outbox SET state = 'sent'")
    await change(office.store, "DELETE FROM outbox WHERE channel = 'answer'")
    await office.store.write(lambda tx: retention.delete_messages(tx, NOW + timedelta(days=1), page=100))
    assert await office.count("inbox") == 1
    assert [entry.sender for entry in (await audit_user(office, "ADA")).searches] == ["clinic", "ehr"]


@pytest.mark.long
def test_a_signature_covers_every_column_of_the_access_log():
    for name in SIGNED_STATEMENTS:
        assert tuple(list_permanent_inserts()[name].columns.values()) == tuple(statements("sqlite")[name].parameters)


async def load_rows(tx, table):
    return [row async for page in iter_table(tx, table, page=100) for row in page]


@pytest.mark.long
@pytest.mark.parametrize("table", ["history_releases", "patient_views", "query_origins", "patient_queries"])
async def test_the_integrity_check_notices_an_edit_of_any_column(office, table):
    async def count_damaged_rows():
        result = await office.store.read(lambda tx: overview.reconcile(tx, office.programme.audit_keys))
        return sum(violation.count for violation in result.offences if violation.rule == "row_missing")

    await office.open(HistoryActivityRequested, requester="ADA", request_id="P-1", envelope=BY_OLGA)
    await find_matches(office)
    await query(office)
    assert await count_damaged_rows() == 0
    stored = await office.store.read(lambda tx: load_rows(tx, table))
    for column in sorted(dict(stored[0]).keys() - {"no"}):
        edit, undo = (
            f"coalesce({column}, '') || '#'",
            f"replace(nullif({column}, '{'#' * (stored[0][column] is None)}'), '#', '')",
        )
        if column == "seq":
            edit, undo = "seq + 1000", "seq - 1000"
        await change(office.store, f"UPDATE {table} SET {column} = {edit}")
        assert await count_damaged_rows() == len(stored), column
        await change(office.store, f"UPDATE {table} SET {column} = {undo}")
    assert await count_damaged_rows() == 0
    await change(office.store, f"DELETE FROM {table}")
    assert await count_damaged_rows() == len(stored)
