"""Tickets and cases stay readable after their end, and investigators' cases and agencies' lists can be read."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.lists.reading import REGISTERED_LISTS
from handlers.outcomes import Done
from messages.approval import ApprovalAgencyListReceived, ApprovalTrainingCompleted, ListedPerson
from messages.conduct import ConductOutcomeRecorded, ConductReported
from messages.review import ReviewCaseClosed, ReviewCaseOpened
from messages.ticket import TicketClosed, TicketEscalated, TicketOpened, TicketReplyReceived, TicketResolved
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.lists import ADMINISTRATOR, read, refused
from tests.helpers.people import OFFICER, open_account

STAFF = "help@vendor.example.org"


@pytest.fixture
def office(store):
    return SearchOffice(store, replace(OFFICE, support_staff=(STAFF,)))


async def do(office, *messages):
    for message in messages:
        outcome = await office.send(message)
        assert isinstance(outcome, Done), outcome


def ticket(name, category="low", address="Robin@example.org"):
    return TicketOpened(
        ticket_id=name,
        category=category,
        requester_name="Robin",
        requester_email=address,
        subject=name,
        description="Help",
    )


def solved(name):
    return TicketResolved(ticket_id=name, actor=STAFF, resolution="Done")


async def queue(office, **filters):
    return [one.ticket_id for one in (await read(office, "open_tickets", staff=STAFF, **filters)).items]


async def test_staff_find_a_ticket_in_any_state(office, monkeypatch):
    await do(office, ticket("a"), ticket("b", "high", "bo@example.org"), ticket("c"), ticket("d"), ticket("e"))
    await do(office, solved("c"), solved("d"), solved("e"), TicketClosed(ticket_id="e", actor=STAFF))
    assert await queue(office) == ["a", "b"]
    assert await queue(office, state="urgent") == ["b"]
    assert await queue(office, state="resolved") == ["d", "c"]
    assert await queue(office, search="ROBIN@example.org") == ["e", "d", "c", "a"]
    assert await queue(office, search="robin@example.org", state="open") == ["a"]
    (closed,) = (await read(office, "open_tickets", administrator=ADMINISTRATOR, state="closed")).items
    assert (closed.next_acts, closed.resolve_by) == (("reopened",), None)
    assert await queue(office, only=closed.number) == await queue(office, search=closed.number) == ["e"]
    monkeypatch.setitem(REGISTERED_LISTS, "open_tickets", replace(REGISTERED_LISTS["open_tickets"], page=1))
    first = await read(office, "open_tickets", staff=STAFF, state="resolved")
    assert await queue(office, state="resolved", after=first.next) == ["c"]
    assert await refused(office, "conduct_cases", staff=STAFF) == "field_missing"
    assert await refused(office, "open_tickets", address=STAFF) == "field_missing"


async def test_only_the_requester_replies_and_sees_nothing_internal(office):
    await do(office, ticket("a"), TicketEscalated(ticket_id="a", actor=STAFF, target="vendor", reason="Internal"))
    (for_staff,) = (await read(office, "open_tickets", staff=STAFF)).items
    assert for_staff.escalated_to == "vendor"
    assert office.now < for_staff.respond_by
    (own,) = (await read(office, "tickets", address="robin@EXAMPLE.org")).items
    assert (own.steps, own.escalated_to, own.next_acts) == ((), None, ("reply_received",))
    assert (await read(office, "tickets", address="bo@example.org")).items == ()
    other = await office.send(TicketReplyReceived(ticket_id="a", reply="Me too", requester_email="bo@example.org"))
    assert (other.code, other.field) == ("not_the_requester", "requester_email")
    await do(office, TicketReplyReceived(ticket_id="a", reply="Mine", requester_email="robin@example.org"), solved("a"))
    office.now += timedelta(days=90)
    (own,) = (await read(office, "tickets", address="robin@example.org")).items
    assert ([one.text for one in own.steps], own.next_acts) == (["Mine", "Done"], ())


async def test_a_case_is_read_after_its_outcome_but_never_by_its_subject(office):
    await open_account(office.store, "AL", "Admin", last_name="Admin")
    await do(
        office,
        ConductReported(
            case_id="1", what="suspected_misuse", text="Looks up neighbors", account_email="AL@example.org"
        ),
        ConductReported(case_id="2", what="policy_violation", text="Unknown", account_email="nobody@example.org"),
        ConductOutcomeRecorded(case_id="1", actor=ADMINISTRATOR, outcome="unfounded"),
    )
    (unknown,) = (await read(office, "conduct_cases", administrator=ADMINISTRATOR)).items
    assert (unknown.account_id, unknown.account_email, unknown.is_automatic) == (None, "nobody@example.org", False)
    (closed,) = (await read(office, "conduct_cases", administrator=ADMINISTRATOR, state="closed")).items
    assert (closed.account_id, closed.outcome, closed.next_acts) == ("AL", "unfounded", ("noted",))
    assert (await read(office, "conduct_cases", administrator=ADMINISTRATOR, only=closed.reference)).items == (closed,)
    for filters in ({"state": "closed"}, {"only": closed.reference}):
        assert (await read(office, "conduct_cases", administrator="al@example.org", **filters)).items == ()


async def test_investigators_read_only_their_own_cases(office):
    for name in ("KIM", "LOU"):
        await open_account(office.store, name, OFFICER)
    await do(office, *(ReviewCaseOpened(account_id="KIM", case_number=number) for number in ("26-1", "26-2")))
    await do(office, ReviewCaseClosed(account_id="KIM", case_number="26-1"))
    for state, numbers in ((None, ["26-2", "26-1"]), ("open", ["26-2"]), ("closed", ["26-1"])):
        assert [one.case_number for one in (await read(office, "cases", reader="KIM", state=state)).items] == numbers
    assert (await read(office, "cases", reader="LOU")).items == ()


async def test_an_agency_shows_who_is_listed_dropped_and_trained(office):
    def listed(agency, *names):
        return ApprovalAgencyListReceived(
            agency=agency,
            official_name="Pat Chief",
            official_title="Chief",
            sent_on=office.now.date() - timedelta(days=1),
            persons=tuple(ListedPerson(name=name, email=f"{name}@example.org") for name in names),
            administrator=ADMINISTRATOR,
        )

    async def members():
        (agency,) = (await read(office, "agencies", administrator=ADMINISTRATOR, only=first.agency_id)).items
        return [(one.name, one.standing, one.needs_training, one.dropped_on is None) for one in agency.members]

    await open_account(office.store, "KIM", OFFICER)
    await do(office, listed("Avon Police", "kim", "lou"), listed("Essex Police"))
    (first,) = (await read(office, "agencies", administrator=ADMINISTRATOR, search="AVON")).items
    assert (first.persons, first.members) == (2, None)
    assert await members() == [("kim", "active", True, True), ("lou", "not_registered", False, True)]
    trained_on = office.now.date() - timedelta(days=1)
    training = ApprovalTrainingCompleted(registration_id="KIM", administrator=ADMINISTRATOR, trained_on=trained_on)
    await do(office, listed("AVON  Police", "kim"), training)
    assert await members() == [("kim", "active", False, True), ("lou", "not_registered", False, False)]
    assert len((await read(office, "agencies", administrator=ADMINISTRATOR)).items) == 2
