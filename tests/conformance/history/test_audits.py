"""Administrators find who looked, by user and by patient (rules 114, 124)."""

from datetime import date, timedelta

import pytest

from handlers.history.auditing import audits
from handlers.history.contents import oversight
from messages.delegate import DelegateUnlinked
from messages.dispenser import DispenserRegistered
from messages.history import (
    HistoryActivityRequested,
    HistoryPatientAudited,
    HistoryPersonChosen,
    HistoryReportCollected,
    HistoryReportReopened,
    HistoryRequestsListed,
    HistoryUserAudited,
    OtherName,
    Period,
)
from messages.patient import IdentifyingFacts, NamedPatient, PatientMerged
from messages.review import ReviewRequested
from store.engines.sqlite import SqliteStore
from store.operations import unprocessed
from store.statements import migrations, split_script
from tests.helpers.backlogs import let_a_file_wait
from tests.helpers.databases import change
from tests.helpers.histories import SearchOffice, a_key
from tests.helpers.merges import DECISION
from tests.helpers.people import DELEGATE, PRESCRIBER, link, open_account
from tests.helpers.records import NOW, know_drugs

MARIA = ("Maria", "Example", "1980-01-02")
ASKED = {
    "requester": "JO",
    "reason": "A complaint.",
    "period": Period(from_on=NOW.date() - timedelta(days=9), to_on=NOW.date()),
}


@pytest.fixture
async def office(store):
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, last_name="Prescriber", dea="AS1234563")
    await open_account(store, "BO", PRESCRIBER, dea="AB1234563")
    await open_account(store, "LEE", DELEGATE)
    await link(store, "LEE", "ADA")
    for administrator in ("JO", "AL"):
        await open_account(store, administrator, "Admin")
    return SearchOffice(store)


async def by_user(office, account_id, **fields):
    return (await office.open(HistoryUserAudited, **ASKED | {"account_id": account_id} | fields)).audit


async def of_patient(office, first_name, last_name, born_on, **fields):
    patient = {"first_name": first_name, "last_name": last_name, "date_of_birth": date.fromisoformat(born_on)}
    return await office.open(HistoryPatientAudited, **ASKED | {"patient": patient} | fields)


def rows(audit):
    """Return who, what, the outcome and the first name of each search, oldest first."""
    return [
        (search.requester, search.act, search.outcome, search.names[0].first_name if search.names else None)
        for search in reversed(audit.searches)
    ]


async def patient_id(office, answer, requester):
    listed = await office.open(HistoryRequestsListed, requester=requester, only=answer.request_id)
    return listed.requests[0].patient_ids[0]


async def test_every_sort_of_search_by_and_for_a_user_is_listed_page_by_page(office, monkeypatch):
    await office.fills(*MARIA)
    await office.read_all()
    report = await office.ask("ADA", *MARIA)
    await office.ask("BO", *MARIA)
    nobody = await office.ask("LEE", "Noor", "Nobody", "1990-05-05", on_behalf_of="ADA")
    await office.refused("LEE", *MARIA, on_behalf_of="ADA", is_current_patient=False)
    await office.choose("LEE", await office.ask("LEE", "Mari", *MARIA[1:], on_behalf_of="ADA"), 1)
    await office.open(HistoryActivityRequested, requester="ADA", request_id="A-1")
    for answer in (report, nobody):
        await office.open(HistoryReportReopened, requester="ADA", request_id=answer.request_id, reason="Curious.")
    patient = NamedPatient(patient_id=await patient_id(office, report, "ADA"))
    await office.send(ReviewRequested(requester="LEE", on_behalf_of="ADA", patient=patient))
    whole = await by_user(office, "ADA")
    assert rows(whole) == [
        ("ADA", "search", "complete", "Maria"),
        ("LEE", "search", "no-data", "Noor"),
        ("LEE", "refused", "field_missing", None),
        ("LEE", "search", "complete", "Mari"),
        ("LEE", "released", None, "Mari"),
        ("ADA", "activity", "complete", None),
        ("ADA", "reopened", None, "Maria"),
        ("ADA", "reopened", None, "Noor"),
        ("LEE", "query", None, "MARIA"),
    ]
    assert (whole.next, whole.searches[1].reason, whole.searches[4].chosen[0].first_name) == (None, "Curious.", "MARIA")
    yesterday = NOW.date() - timedelta(days=1)
    assert (await by_user(office, "ADA", period=Period(from_on=yesterday, to_on=yesterday))).searches == ()
    monkeypatch.setattr(audits, "_PAGE", 3)
    pages = [await by_user(office, "ADA")]
    while pages[-1].next:
        pages.append(await by_user(office, "ADA", before=pages[-1].next))
    assert [page.searches for page in pages] == [whole.searches[start : start + 3] for start in (0, 3, 6)]


async def test_each_try_to_get_the_report_of_another_user_is_listed(office):
    await office.fills(*MARIA)
    report = await office.ask("ADA", *MARIA)
    asked = {"requester": "BO", "request_id": report.request_id, "answer_key": a_key()}
    for message in (
        HistoryReportReopened(**asked, reason="Curious."),
        HistoryReportCollected(**asked),
        HistoryPersonChosen(**asked, persons=(1,)),
    ):
        refusal = await office.send(message)
        assert (refusal.code, refusal.keeps_writes, refusal.result) == ("request_unknown", True, None)
    assert rows(await by_user(office, "BO")) == [("BO", "refused", "request_unknown", None)] * 3


async def test_each_try_to_get_an_own_report_after_the_right_has_ended_is_listed(office):
    await office.fills(*MARIA)
    report = await office.ask("LEE", *MARIA, on_behalf_of="ADA")
    await office.send(DelegateUnlinked(delegate="lee@example.org", supervisor="ada@example.org", by="supervisor"))
    asked = {"requester": "LEE", "request_id": report.request_id, "answer_key": a_key()}
    for message in (
        HistoryReportReopened(**asked, reason="Curious."),
        HistoryReportCollected(**asked),
        HistoryPersonChosen(**asked, persons=(1,)),
    ):
        await office.send(message)
    assert rows(await by_user(office, "LEE"))[1:] == [("LEE", "refused", "not_linked", None)] * 3


@pytest.mark.long
@pytest.mark.parametrize("is_in_broker", [False, True])
async def test_no_fill_is_ruled_out_while_a_file_waits(office, is_in_broker):
    async def own_fills():
        return {search.requester: search.own_fills for search in (await of_patient(office, *MARIA)).audit.searches}

    await open_account(office.store, "CY", PRESCRIBER, dea="BT1234563")
    await office.fills(*MARIA)
    await office.read_all()
    for user in ("ADA", "CY"):
        await office.ask(user, *MARIA)
    assert await own_fills() == {"ADA": "some", "CY": "none"}
    if is_in_broker:
        await office.store.write(lambda tx: unprocessed.set_watermark(tx, "pmp.files", NOW - timedelta(days=1)))
    else:
        await let_a_file_wait(office.store, NOW)
    assert await own_fills() == {"ADA": "some", "CY": "unknown", "JO": None}
    prescriber = {"dea": "BT1234563", "last_name": "SAMPLE", "first_name": "SAM"}
    await office.fills(*MARIA, prescriber=prescriber)  # the projection has not read it
    assert (await by_user(office, "CY")).searches[0].own_fills == "some"


@pytest.mark.parametrize("reported", [{"dea": "AB1234563"}, {"npi": "1234567893"}, {"ncpdp": "0700004"}])
async def test_a_pharmacist_has_the_fills_under_each_number_of_the_pharmacy(office, reported):
    numbers = {"dea": "AB1234563", "npi": "1234567893", "ncpdp": "0700004"}
    contact = {"submitters": ("portal",), "contact_email": "elm@example.org"}
    await office.send(DispenserRegistered(name="ELM STREET PHARMACY", dispenser_kind="pharmacy", **numbers, **contact))
    await open_account(office.store, "RX", "Pharmacist", ncpdp="0700004")
    await office.fills(*MARIA, dispenser=reported)
    await office.ask("RX", *MARIA)
    assert (await by_user(office, "RX")).searches[0].own_fills == "some"


@pytest.mark.parametrize("direction", [1, -1])
async def test_a_fill_under_a_merged_name_is_the_prescribers_own(office, direction):
    await open_account(office.store, "CY", PRESCRIBER, dea="BT1234563")
    await office.fills(*MARIA)
    await office.fills(
        "Maria", "Maiden", MARIA[2], prescriber={"dea": "BT1234563", "last_name": "SAMPLE", "first_name": "SAM"}
    )
    await office.read_all()
    searched_id = await patient_id(office, await office.ask("CY", *MARIA), "CY")
    maiden_id = await patient_id(office, await office.ask("ADA", "Maria", "Maiden", MARIA[2]), "ADA")
    assert (await by_user(office, "CY")).searches[0].own_fills == "none"
    kept_id, merged_id = (searched_id, maiden_id)[::direction]
    await office.send(PatientMerged(patient_id=kept_id, same_as=(merged_id,), **DECISION))
    assert (await by_user(office, "CY")).searches[0].own_fills == "some"


async def test_a_patient_is_found_under_merged_names_and_in_searches_without_a_report(office):
    await office.ask("BO", "MARÍA", "Example", MARIA[2])  # before her first fill
    await office.ask("BO", "Zoe", "Unlike", MARIA[2], other_names=(OtherName(first_name="Maria", last_name="Maiden"),))
    await office.ask("BO", "Peter", "Stranger", MARIA[2])
    await office.fills(*MARIA)
    await office.fills("Maria", "Maiden", MARIA[2])
    await office.fills("Otto", "Other", MARIA[2])
    await office.read_all()
    ids = [
        await patient_id(office, await office.ask("ADA", "Maria", last_name, MARIA[2]), "ADA")
        for last_name in ("Example", "Maiden")
    ]
    await office.ask("ADA", "Otto", "Other", MARIA[2])
    assert (await office.ask("BO", "Maria", "Example", "1980-02-01")).outcome == "choose"
    await office.open(HistoryActivityRequested, requester="ADA", request_id="A-1")
    await office.send(
        PatientMerged(patient_id=ids[0], same_as=(ids[1],), administrator="jo@example.org", reason="Wed.")
    )
    await office.read_all()
    assert rows((await of_patient(office, *MARIA)).audit) == [
        ("BO", "search", "no-data", "MARÍA"),
        ("BO", "search", "no-data", "Zoe"),
        ("ADA", "search", "complete", "Maria"),
        ("ADA", "search", "complete", "Maria"),
        ("BO", "search", "choose", "Maria"),
        ("ADA", "activity", "complete", None),
    ]


async def test_the_upgrade_finds_whom_earlier_searches_offered(office):
    await office.fills(*MARIA)
    await office.read_all()
    await office.ask("BO", "Maria", "Example", "1980-02-01")
    await change(office.store, "DELETE FROM history_offers")
    script = dict(migrations("sqlite" if isinstance(office.store, SqliteStore) else "postgres"))["0124_search_audits"]
    await change(office.store, next(part for part in split_script(script) if part.startswith("INSERT")))
    assert rows((await of_patient(office, *MARIA)).audit) == [("BO", "search", "choose", "Maria")]


async def test_namesakes_are_a_choice_and_do_not_share_their_reports(office):
    for middle_name in ("ANN", "ROSE"):
        await office.fills(*MARIA, patient={"middle_name": middle_name})
    await office.read_all()
    await office.ask("ADA", *MARIA, middle_name="Ann")
    await office.ask("BO", *MARIA, middle_name="Rose")
    choice = await of_patient(office, *MARIA)
    assert (choice.outcome, choice.audit.searches) == ("choose", ())
    (ann,) = [person.patient_id for person in choice.audit.persons if person.middle_name == "ANN"]
    chosen = await of_patient(office, *MARIA, patient_ids=(ann,))
    assert [row[:2] for row in rows(chosen.audit)] == [("ADA", "search"), ("BO", "query"), ("JO", "patient_audit")]
    in_other_report = chosen.audit.searches[1]
    assert (in_other_report.view, "rose" in in_other_report.model_dump_json().lower()) == ("similar", False)
    patient = {"first_name": "Maria", "last_name": "Example", "date_of_birth": date(1980, 1, 2)}
    unlisted = HistoryPatientAudited(**ASKED, patient=patient, patient_ids=("0" * 32,), answer_key=a_key())
    assert (await office.send(unlisted)).code == "not_listed"


async def test_an_audit_of_two_patients_is_recorded_for_each(office):
    patients = (MARIA, ("Maria", "Example", "1980-02-01"))
    for patient in patients:
        await office.fills(*patient)
    await office.read_all()
    choice = await of_patient(office, "Mari", *MARIA[1:])
    both_ids = tuple(person.patient_id for person in choice.audit.persons)
    await of_patient(office, "Mari", *MARIA[1:], patient_ids=both_ids, reason="Both.")
    for patient in patients:
        searches = (await of_patient(office, *patient, requester="AL")).audit.searches
        (entry,) = [search for search in searches if search.reason == "Both."]
        assert (entry.act, [str(name.date_of_birth) for name in entry.names]) == ("patient_audit", [patient[2]])


async def test_many_reports_on_a_namesake_do_not_hide_an_access(office, monkeypatch):
    monkeypatch.setattr(oversight, "_ACCESS_MAX", 2)
    for middle_name in ("ANN", "ROSE"):
        await office.fills(*MARIA, patient={"middle_name": middle_name})
    await office.read_all()
    await office.ask("ADA", *MARIA, middle_name="Ann")
    for _ in range(5):
        await office.ask("BO", *MARIA, middle_name="Rose")
    report = (await office.ask("JO", *MARIA, middle_name="Ann", reason="A complaint.")).report
    assert [access.name.split()[-1] for access in report.access] == ["Prescriber"]


async def test_rule_124_audits_are_audited_and_nobody_audits_themselves(office):
    await office.ask("ADA", *MARIA)
    facts = IdentifyingFacts(
        first_name="Maria", last_name="Example", date_of_birth=date(1980, 1, 2), gender="F", zip="06106"
    )
    await office.send(ReviewRequested(requester="BO", patient=NamedPatient(facts=facts)))
    without_fills = (await of_patient(office, *MARIA)).audit
    assert rows(without_fills) == [("ADA", "search", "no-data", "Maria"), ("BO", "query", None, None)]
    await by_user(office, "ADA")
    assert (await office.send(HistoryUserAudited(**ASKED, account_id="JO", answer_key=a_key()))).code == "own_account"
    audit = await by_user(office, "JO", requester="AL")
    assert rows(audit) == [
        ("JO", "patient_audit", None, "Maria"),
        ("JO", "user_audit", None, None),
        ("JO", "refused", "own_account", None),
    ]
    assert audit.searches[1].reason == "A complaint."


async def test_only_a_program_that_asks_for_it_gets_others_patients_hidden(office):
    await office.ask("ADA", *MARIA, reason="Maria asked.")
    await office.ask("JO", *MARIA, reason="A complaint.")
    for hides_others, expected in ((False, (True, "Maria asked.")), (True, (False, ""))):
        own, other = (await office.open(HistoryRequestsListed, requester="JO", hides_others=hides_others)).requests
        assert (own.patient.first_name, (bool(other.patient), other.reason)) == ("Maria", expected)


async def test_a_reopened_report_is_logged_only_for_its_own_patients(office):
    async def count_reopenings():
        audits_by_name = [await of_patient(office, "Maria", name, MARIA[2], requester="AL") for name in last_names]
        return [sum(search.reason == "A hearing." for search in each.audit.searches) for each in audits_by_name]

    last_names = ("Example", "Exampel")
    for last_name in last_names:
        await office.fills("Maria", last_name, MARIA[2])
    await office.read_all()
    first = await office.ask("ADA", *MARIA)
    extended = await office.choose("ADA", first, first.report.patient.similar[0].no)
    reopening = {"requester": "JO", "request_id": first.request_id, "reason": "A hearing."}
    await office.open(HistoryReportReopened, **reopening)
    await office.open(HistoryReportReopened, **reopening, report_id=first.report.report_id)
    assert await count_reopenings() == [2, 0]
    await office.open(HistoryReportReopened, **reopening, report_id=extended.report.report_id)
    assert await count_reopenings() == [3, 1]


@pytest.mark.parametrize(("access_count", "is_cut"), [(2, False), (3, True)])
async def test_a_report_says_if_its_access_history_is_cut(office, monkeypatch, access_count, is_cut):
    monkeypatch.setattr(oversight, "_ACCESS_MAX", 2)
    await office.fills(*MARIA)
    for _ in range(access_count):
        await office.ask("ADA", *MARIA)
    report = (await office.ask("JO", *MARIA, reason="A complaint.")).report
    assert (len(report.access), any("access history" in notice for notice in report.notices)) == (2, is_cut)
