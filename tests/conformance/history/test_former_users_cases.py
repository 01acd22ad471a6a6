"""A patient's copy withholds the looks for an open case, and an administrator can close a former user's case (rule 104)."""

from datetime import UTC, datetime

import pytest
from pydantic import ValidationError

from handlers.outcomes import DONE
from messages.account import AccountCaseClosed, AccountDeactivated, AccountReinstated, AccountRevoked, AccountSuspended
from messages.approval import ApprovalAgencyListReceived
from messages.history import HistoryReportReopened, HistoryRequestsListed
from messages.review import ReviewCaseClosed, ReviewCaseOpened
from tests.conformance.history.looks import JO, NORA, audit_patient, investigate, list_viewers, make_copy, open_office
from tests.helpers.databases import change
from tests.helpers.lists import read

ABOUT_KIM = {"account_id": "KIM", "administrator": JO}
REASON = "The chief confirmed the end."
CLOSING = AccountCaseClosed(**ABOUT_KIM, case_number="C-1", reason=REASON)
REVOCATION = AccountRevoked(**ABOUT_KIM, ground="other")


@pytest.fixture
async def office(store):
    return await open_office(store)


def list_warnings(copy):
    return [(case.account_id, case.case_number, case.is_open) for case in copy.withholding_cases or ()]


async def list_in_agency(office, agency, *officers):
    persons = tuple({"name": officer, "email": f"{officer.lower()}@example.org"} for officer in officers)
    official = {"official_name": "Lee Chief", "official_title": "Chief", "sent_on": office.now.date()}
    await office.send(ApprovalAgencyListReceived(administrator=JO, agency=agency, persons=persons, **official))


@pytest.mark.long
@pytest.mark.parametrize("decision", [AccountRevoked, AccountDeactivated, AccountSuspended])
async def test_the_look_appears_once_an_administrator_has_closed_the_case(office, decision):
    ordinary = await make_copy(office)
    await investigate(office)
    while_active = await make_copy(office)
    assert (list_viewers(while_active), while_active.withholding_cases, while_active.text) == ([], None, ordinary.text)
    assert (await office.send(CLOSING)).code == "user_keeps_case"

    await office.send(decision(**ABOUT_KIM, ground="other"))
    withheld = await make_copy(office)
    assert (list_viewers(withheld), list_warnings(withheld)) == ([], [("KIM", "C-1", True)])
    assert ("C-1" in withheld.text, "KIM" in withheld.report.model_dump_json()) == (True, False)

    assert await office.send(CLOSING) == DONE
    assert (await office.send(CLOSING)).code == "case_not_open"
    complete = await make_copy(office)
    assert (list_viewers(complete), list_warnings(complete)) == (["KIM"], [])
    assert ordinary.report.notices == withheld.report.notices == complete.report.notices


async def test_a_lapsed_credential_leaves_the_case_with_its_user(office):
    await investigate(office)
    await office.send(AccountSuspended(**ABOUT_KIM, ground="other"))
    await change(office.store, "UPDATE suspensions SET cause = 'credential:license'")
    assert (await office.send(CLOSING)).code == "user_keeps_case"
    assert list_warnings(await make_copy(office)) == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("agencies", "is_withheld"),
    [({}, True), ({"Troop A": ("KIM", "LOU")}, True), ({"Troop A": ("KIM",), "Troop B": ("LOU",)}, False)],
)
async def test_a_colleagues_case_with_the_number_withholds_the_look(office, agencies, is_withheld):
    for agency, officers in agencies.items():
        await list_in_agency(office, agency, *officers)
    await investigate(office)
    await office.send(ReviewCaseOpened(account_id="LOU", case_number="c-1"))
    await office.send(REVOCATION)
    await office.send(CLOSING)
    copy = await make_copy(office)
    expected = ([], [("KIM", "C-1", False)]) if is_withheld else (["KIM"], [])
    assert (list_viewers(copy), list_warnings(copy)) == expected
    await office.send(ReviewCaseClosed(account_id="LOU", case_number="c-1"))
    assert list_viewers(await make_copy(office)) == ["KIM"]


async def test_the_warning_names_the_former_colleague_whose_case_withholds_a_look(office):
    await list_in_agency(office, "Troop A", "KIM", "LOU")
    await investigate(office, "LOU")
    await office.send(ReviewCaseOpened(account_id="KIM", case_number="C-1"))
    await office.send(ReviewCaseClosed(account_id="LOU", case_number="C-1"))
    await office.send(REVOCATION)
    copy = await make_copy(office)
    assert (list_viewers(copy), list_warnings(copy)) == ([], [("KIM", "C-1", True)])


async def test_an_administrators_views_for_an_open_case_are_withheld_too(office):
    request_id = await investigate(office)
    await office.open(HistoryReportReopened, requester="JO", request_id=request_id, reason="Checking the approval.")
    await office.open(HistoryRequestsListed, requester="JO", only=request_id)
    await office.ask("JO", *NORA, reason="For the trooper.", case_number="C-1")
    await office.ask("JO", *NORA, reason="A complaint.")
    assert list_viewers(await make_copy(office)) == ["JO"]
    await office.send(ReviewCaseClosed(account_id="KIM", case_number="C-1"))
    assert list_viewers(await make_copy(office)) == ["JO", "JO", "JO", "JO", "KIM"]


def test_a_blank_reason_closes_no_case():
    with pytest.raises(ValidationError, match="reason"):
        AccountCaseClosed(**ABOUT_KIM, case_number="C-1", reason=" \n")


async def test_only_administrators_see_the_reason_and_the_colleague(office):
    await investigate(office)
    await office.send(ReviewCaseOpened(account_id="LOU", case_number="C-1"))
    await office.send(REVOCATION)
    await office.send(CLOSING)
    await office.send(AccountReinstated(**ABOUT_KIM))
    ((case,),) = [account.cases for account in (await read(office, "accounts", administrator=JO, only="KIM")).items]
    assert (case.closed_by, case.closing_reason, case.is_continued, case.can_be_closed) == (JO, REASON, True, False)
    for name in ("account", "cases"):
        page = (await read(office, name, reader="KIM")).model_dump_json(exclude_none=True)
        assert (REASON in page, "is_continued" in page) == (False, False)


@pytest.mark.long
@pytest.mark.parametrize("listed", [(), ("KIM",), ("LOU",)])
async def test_closing_ones_own_case_reveals_no_look_while_an_unknown_agency_continues_it(office, listed):
    await list_in_agency(office, "Troop A", *listed)
    await investigate(office)
    await office.send(ReviewCaseOpened(account_id="LOU", case_number="C-1"))
    await office.send(ReviewCaseClosed(account_id="KIM", case_number="C-1"))
    assert list_viewers(await make_copy(office)) == []
    await office.send(ReviewCaseClosed(account_id="LOU", case_number="C-1"))
    assert list_viewers(await make_copy(office)) == ["KIM"]


async def test_a_copy_has_office_work_once_a_month_and_the_audit_has_all_of_it(office):
    await office.ask("ADA", *NORA, request_id="R-1")
    for month, day, hour in ((6, 20, 15), (7, 1, 2), (7, 1, 15), (7, 2, 15)):  # The second is on June 30, local time.
        office.now = datetime(2026, month, day, hour, tzinfo=UTC)
        await office.open(HistoryRequestsListed, requester="JO", only="R-1")
    for _ in range(2):
        own_report = (await office.ask("JO", *NORA, reason="A complaint.")).report
    accesses = [access for access in (await make_copy(office)).report.access if access.name.endswith("JO")]
    assert [(access.at.day, access.is_office_work) for access in accesses] == [
        (2, None),
        (2, None),
        (2, True),
        (30, True),
    ]
    assert sum(bool(access.is_office_work) for access in own_report.access) == 4
    assert sum(entry.requester == "JO" for entry in await audit_patient(office)) == 6
