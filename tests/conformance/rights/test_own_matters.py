"""Whom a decision is about, and what the site's settings add to the rights of staff."""

from dataclasses import replace

import pytest

from handlers.accounts.signed_in import describe_session_user
from handlers.context import Context
from handlers.outcomes import DONE, Defer, Done
from messages.account import AccountDeactivated, AccountProfileChanged, AccountRevoked
from messages.conduct import ConductReported
from messages.message import kinds
from messages.ticket import TicketAnswered
from store.accounts.sessions import Session
from tests.conformance.rights.people import PROGRAMME, SORTS, address, bring_everybody
from tests.conformance.rights.trying import code_of, message_of, outcome_of
from tests.helpers.databases import change
from tests.helpers.help_desk import opened
from tests.helpers.histories import SearchOffice
from tests.helpers.lists import read
from tests.helpers.people import open_account
from tests.helpers.records import NOW

OWN = [
    *(
        (f"account.{act}", "administrator", {"account_id": "admin"}, "own_account")
        for act in (
            "suspended",
            "revoked",
            "deactivated",
            "reinstated",
            "eligibility_kept",
            "factor_removed",
            "case_closed",
        )
    ),
    *(
        (f"account.{act}", "administrator", {"account_id": "admin"}, "own_account")
        for act in ("change_decided", "corrected", "email_change_started", "renewal_recorded")
    ),
    *((f"conduct.{act}", "actor", {"case_id": "K-1"}, "own_case") for act in ("noted", "referred", "outcome_recorded")),
    *(
        (f"approval.{act}", "administrator", {"registration_id": "admin"}, "own_registration")
        for act in ("administrator_decided", "document_judged", "training_completed")
    ),
    ("approval.admin_authorised", "programme_manager", {"registration_id": "admin"}, "own_registration"),
    ("registration.document_received", "administrator", {"registration_id": "admin"}, "own_registration"),
    ("history.request_decided", "administrator", {"request_id": "admin"}, "own_request"),
]


@pytest.fixture
async def office(store):
    """Somebody has reported the Admin, who has reported the end of the employment."""
    await bring_everybody(store)
    office = SearchOffice(store, PROGRAMME)
    report = ConductReported(
        case_id="K-1", what="suspected_misuse", text="I saw it.", account_id="admin", reporter_name="Wren Witness"
    )
    for message in (report, AccountProfileChanged(account_id="admin", employment="ended")):
        assert isinstance(await office.send(message), Done)
    return office


async def test_rule_20_only_another_administrator_decides(office):
    for kind, field, about, code in OWN:
        assert await code_of(office.store, message_of(kind, field, "admin", **about)) == code, kind
        assert await code_of(office.store, message_of(kind, field, "named", **about)) != code, kind


def test_every_decision_on_a_person_is_tried_with_ones_own():
    decisions = {
        kind
        for kind, model in kinds().items()
        if "administrators" in model.acted_by.values()
        and {"account_id", "registration_id", "case_id", "request_id"} & model.model_fields.keys()
    }
    only_reading = {"list.document_requested"}
    assert decisions - only_reading == {kind for kind, *_ in OWN}


async def test_rule_25_nobody_reads_the_case_about_themselves(office):
    (case,) = (await read(office, "conduct_cases", administrator=address("named"))).items
    assert case.reporter_name == "Wren Witness"
    for only in (None, case.reference):
        assert not (await read(office, "conduct_cases", administrator="ADMIN@example.org", only=only)).items


async def test_a_report_about_an_administrator_without_an_account_is_kept_from_them(office):
    report = ConductReported(
        case_id="K-2", what="policy_violation", text="I saw it.", account_email="Named@example.org"
    )
    assert isinstance(await office.send(report), Done)
    for sort, readable, code in (("named", "K-1", "own_case"), ("admin", "K-2", None)):
        assert [one.case_id for one in (await read(office, "conduct_cases", administrator=address(sort))).items] == [
            readable
        ]
        assert await code_of(office.store, message_of("conduct.outcome_recorded", "actor", sort, case_id="K-2")) == code


async def test_an_address_that_an_account_had_in_between_stays_its_own(office):
    office.programme = replace(PROGRAMME, administrators=("between@example.org", address("named")))
    await change(
        office.store,
        "INSERT INTO address_changes (change_id, account_id, new_email, secret_hash, state, requested_at, expires_at) "
        "VALUES ('c', 'admin', 'Between@example.org', '', 'used', '', '')",
    )
    revocation = AccountRevoked(account_id="admin", ground="other", administrator="between@example.org")
    assert (await office.send(revocation)).code == "own_account"
    assert isinstance(await office.send(revocation.model_copy(update={"administrator": address("named")})), Done)
    assert (await office.send(revocation.model_copy(update={"account_id": "physician"}))).code == "not_an_administrator"


@pytest.mark.parametrize(("role", "code"), [("Pharmacist", "not_an_administrator"), ("Admin", None)])
async def test_only_a_new_admin_account_ends_a_revocation(office, role, code):
    await open_account(office.store, "REVOKED_ADMIN", role)  # another id with the same address
    revocation = AccountRevoked(account_id="physician", ground="other", administrator=address("revoked_admin"))
    assert (await office.send(revocation)).code == code


async def test_rule_73_a_site_may_list_its_staff(office):
    assert isinstance(await office.send(opened("T-1")), Done)
    office.programme = replace(
        PROGRAMME, support_staff=("Stranger@example.org", *map(address, ("pharmacist", "revoked")))
    )
    answers = {
        sort: await office.send(TicketAnswered(ticket_id="T-1", actor=address(sort), answer="Done.")) for sort in SORTS
    }
    assert {sort for sort, outcome in answers.items() if outcome == DONE} == {
        "admin",
        "named",
        "stranger",
        "pharmacist",
    }


async def test_rule_10_the_manager_needs_no_account_but_must_not_have_lost_one(office):
    await change(office.store, "UPDATE registrations SET role = 'Admin' WHERE registration_id = 'applicant'")
    for sort, code in (("revoked_admin", "not_an_administrator"), ("stranger", None)):
        office.programme = replace(PROGRAMME, programme_manager=address(sort))
        assert (await office.send(message_of("approval.admin_authorised", "programme_manager", sort))).code == code


@pytest.mark.long
@pytest.mark.parametrize(("sort", "may_report"), [("stranger", True), ("suspended", False), ("revoked", False)])
async def test_rule_121_a_link_does_not_bring_back_a_pharmacys_reports(office, sort, may_report):
    programme = replace(PROGRAMME, submitters={"gateway": address(sort)})
    session = Session("hash", "link", "", address(sort), seen_at=NOW, ends_at=NOW)
    user = await office.store.read(
        lambda tx: describe_session_user(Context(tx=tx, programme=programme, now=NOW), session, 1)
    )
    assert ("pharmacy" in user.rights) == may_report


async def test_a_decision_waits_only_for_an_account_that_is_applied_for(office):
    for account_id in ("mistyped", "rejected"):
        message = AccountDeactivated(account_id=account_id, ground="other", administrator=address("named"))
        assert (await office.send(message)).code == "account_unknown"  # the office takes no `Defer`
    waiting = message.model_copy(update={"account_id": "applicant"})
    assert isinstance(await outcome_of(office.store, waiting), Defer)
