"""Rule 97: a new role or agency ends the access of law enforcement to its earlier requests."""

from datetime import date, timedelta
from unittest.mock import patch

import pytest

from handlers.context import Context
from handlers.outcomes import DONE
from messages.account import AccountChangeDecided, AccountEligibilityKept, AccountRoleRequested
from messages.history import HistoryReportCollected, HistoryReportReopened, HistoryRequestDecided, HistoryRequestsListed
from messages.registration import Applicant
from messages.review import ReviewCaseOpened
from store.registration import agencies
from tests.helpers.databases import change
from tests.helpers.histories import a_key
from tests.helpers.people import OFFICER, open_account
from tests.helpers.seeds import SerialNumbers
from tests.unit.handlers.bench import DOCUMENTS, agency_list, document_judged, document_received

ROBIN = ("Robin", "Example", "1980-01-31")
EXAMINER = "Medical Examiner"
BY = {"administrator": "jo@example.org"}
CHANGE_NUMBERS = SerialNumbers()


@pytest.fixture
async def office(office):
    await open_account(office.store, "JO", "Admin")
    await office.fills(*ROBIN)
    return office


async def hire(office, role, name="KIM"):
    await open_account(office.store, name, role)
    await office.store.write(
        lambda tx: agencies.record_training(tx, name, trained_on=office.now.date(), by="a@example.org", now=office.now)
    )
    await office.send(ReviewCaseOpened(account_id=name, case_number="C-1"))


async def change_role(office, role, decision="approve"):
    """Request a role at another agency, and decide on it. The clock stands still, so that only the order counts."""
    roster = agency_list("kim@example.org", agency="Other Agency", sent_on=office.now.date())
    await office.send(roster.model_copy(update=BY))
    form = Applicant(
        first_name="Sam", last_name="Sample KIM", date_of_birth=date(1980, 1, 31), phone="860-555-0100", badge_number="1",
        agency_name="Other Agency", license_number="L.1", employer_name="Clinic", employer_address="1 Main St",
    )  # fmt: skip
    ids = {"account_id": "KIM", "change_id": f"R-{next(CHANGE_NUMBERS)}"}
    assert await office.send(AccountRoleRequested(role=role, applicant=form, **ids)) == DONE
    for document in DOCUMENTS:
        await office.send(document_received("KIM", document))
        await office.send(document_judged("KIM", document, **BY))
    assert await office.send(AccountChangeDecided(decision=decision, reason="Checked.", **ids, **BY)) == DONE
    await office.send(ReviewCaseOpened(account_id="KIM", case_number="C-1"))


async def get_approval(office, request_id):
    await office.defer("KIM", *ROBIN, request_id=request_id, case_number="C-1")
    assert await office.send(HistoryRequestDecided(request_id=request_id, decision="approve", **BY)) == DONE


async def get_report(office, role, request_id):
    if office.programme.roles.named(role).history == "investigator":
        await get_approval(office, request_id)
        answer = await office.open(HistoryReportCollected, requester="KIM", request_id=request_id)
    else:
        died = {"date_of_death": office.now.date()} if role == EXAMINER else {}
        answer = await office.ask("KIM", *ROBIN, request_id=request_id, case_number="C-1", **died)
    assert answer.report.fills


async def reopen(office, request_id, requester="KIM"):
    """Return the code of the refusal, or None."""
    message = HistoryReportReopened(requester=requester, request_id=request_id, reason="Court.", answer_key=a_key())
    return (await office.send(message)).code


async def describe(office, request_id):
    (request,) = (await office.open(HistoryRequestsListed, requester="KIM", only=request_id)).requests
    return request


@pytest.mark.long
@pytest.mark.parametrize(
    "roles",
    [
        (EXAMINER, OFFICER),
        (OFFICER, "FBI"),
        (OFFICER, "Pharmacist"),
        ("Pharmacist", OFFICER),
        (EXAMINER, OFFICER, EXAMINER),
    ],
    ids=" to ".join,
)
async def test_earlier_reports_close_and_later_ones_open(office, roles):
    await hire(office, roles[0])
    await get_report(office, roles[0], "EARLIER")
    assert await reopen(office, "EARLIER") is None
    for role in roles[1:]:
        await change_role(office, role)
    await get_report(office, roles[-1], "LATER")
    assert (await reopen(office, "EARLIER"), await reopen(office, "LATER")) == ("not_approved", None)
    assert not (await describe(office, "EARLIER")).report_ids
    assert await reopen(office, "EARLIER", requester="JO") is None


@pytest.mark.parametrize(
    ("old", "new", "decision"), [("VA Dispenser", "Pharmacist", "approve"), (OFFICER, "FBI", "reject")]
)
async def test_a_clinician_s_new_role_and_a_rejected_request_end_nothing(office, old, new, decision):
    await hire(office, old)
    await get_report(office, old, "EARLIER")
    await change_role(office, new, decision)
    assert await reopen(office, "EARLIER") is None


async def test_the_user_s_open_requests_end_and_those_of_colleagues_stay(office):
    await hire(office, OFFICER)
    await hire(office, OFFICER, "LEE")
    await get_approval(office, "APPROVED")
    await office.defer("KIM", *ROBIN, request_id="PENDING", case_number="C-1")
    await office.defer("LEE", *ROBIN, request_id="COLLEAGUE", case_number="C-1")
    await change_role(office, "FBI")
    for request_id in ("APPROVED", "PENDING"):
        collection = HistoryReportCollected(requester="KIM", request_id=request_id, answer_key=a_key())
        assert (await office.send(collection)).code == "not_approved"
        assert (await describe(office, request_id)).state == "denied"
    waiting = await office.open(HistoryRequestsListed, requester="JO", is_waiting=True)
    assert [request.request_id for request in waiting.requests] == ["COLLEAGUE"]


@pytest.mark.parametrize("seq", ["NULL", "1"], ids=["approved in an earlier release", "replayed"])
async def test_a_role_counts_from_the_time_when_it_took_effect(office, seq):
    await hire(office, EXAMINER)
    await get_report(office, EXAMINER, "EARLIER")
    office.now += timedelta(minutes=1)
    await change_role(office, OFFICER)
    await change(office.store, f"UPDATE change_requests SET decided_seq = {seq}")
    office.now += timedelta(minutes=1)
    await get_report(office, OFFICER, "LATER")
    assert (await reopen(office, "EARLIER"), await reopen(office, "LATER")) == ("not_approved", None)


OWN, OTHER = "Own Agency", "Other Agency"


@pytest.mark.long
@pytest.mark.parametrize("role", [OFFICER, EXAMINER])
@pytest.mark.parametrize(
    ("rosters", "code"),
    [
        ([(OWN, False), (OTHER, True)], "not_approved"),
        ([(OTHER, True), (OWN, False)], "not_approved"),
        ([(OWN, False)], None),
        ([(OTHER, True), (OTHER, False)], None),
        ([(OTHER, True), (OWN, False), (OWN, True)], None),
    ],
    ids=["dropped first", "listed first", "only dropped", "listed by mistake", "dropped by mistake"],
)
async def test_a_move_to_another_agencys_roster_closes_earlier_reports(office, role, rosters, code):
    async def send_roster(agency, is_listed):
        roster = agency_list(*["kim@example.org"] * is_listed, agency=agency, sent_on=office.now.date())
        assert (await office.send(roster.model_copy(update=BY))).code is None

    await hire(office, role)
    form = Applicant(first_name="Sam", last_name="Sample", agency_name=OWN).model_dump_json()
    await change(office.store, f"UPDATE registrations SET applicant = '{form}' WHERE registration_id = 'KIM'")
    await send_roster(OWN, is_listed=True)
    await get_report(office, role, "EARLIER")
    for roster in rosters:
        await send_roster(*roster)
    if (OWN, False) in rosters and (OWN, True) not in rosters:
        assert await reopen(office, "EARLIER") == (code or "eligibility_unconfirmed")
        assert await office.send(AccountEligibilityKept(account_id="KIM", **BY)) == DONE
    await get_report(office, role, "LATER")
    assert (await reopen(office, "EARLIER"), await reopen(office, "LATER")) == (code, None)


@pytest.mark.parametrize(("state", "recipients"), [("suspended", ["kim@example.org"]), ("revoked", [])])
async def test_a_closed_account_gets_no_email_about_a_decision(office, state, recipients):
    await hire(office, OFFICER)
    await office.defer("KIM", *ROBIN, request_id="PENDING", case_number="C-1")
    await change(office.store, f"UPDATE accounts SET state = '{state}' WHERE account_id = 'KIM'")
    message = HistoryRequestDecided(request_id="PENDING", decision="deny", reason="The case is over.", **BY)
    with patch.object(Context, "notify") as notify:
        assert await office.send(message) == DONE
    assert [call.args[1] for call in notify.call_args_list] == recipients
