"""Each person reads the lists that our emails speak of, and nobody reads those of others."""

import json
from collections.abc import Sequence
from dataclasses import replace
from datetime import date, timedelta
from typing import Any, get_args

import pytest

from handlers.lists.reading import REGISTERED_LISTS
from handlers.outcomes import Done
from handlers.patients.lookup import derive_patient_key
from handlers.registry import handlers
from messages.conduct import ConductReported
from messages.delegate import DelegateLinked
from messages.dispensation import DispensationListRequested, DispensationRecordsSubmitted, DispensationRecordSubmitted
from messages.dispenser import DispenserRegistered
from messages.list import ListName
from messages.patient import IdentifyingFacts, NamedPatient, PatientAlertPosted, PatientToldApart
from messages.registration import RegistrationDocumentReceived
from messages.review import ReviewRecorded
from messages.ticket import TicketAnswered, TicketOpened
from store.contract import Store
from store.registration import documents
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.lists import ADMINISTRATOR, read, refused
from tests.helpers.people import DELEGATE, OFFICER, PRESCRIBER, apply, link, open_account
from tests.helpers.records import NOW, know_drugs, record

ROBIN = NamedPatient(
    facts=IdentifyingFacts(
        last_name="EXAMPLE", first_name="ROBIN", date_of_birth=date(1980, 1, 1), gender="F", zip="06103"
    )
)


@pytest.fixture
async def office(store: Store) -> SearchOffice:
    """Dr. Ada has an account and a delegate. Dr. Bo has another account."""
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, last_name="Prescriber", dea="AS1234563")
    await open_account(store, "BO", PRESCRIBER, dea="AB1234563")
    await open_account(store, "LEE", DELEGATE)
    await link(store, "LEE", "ADA")
    return SearchOffice(store)


def test_every_list_has_its_name_in_the_message() -> None:
    """A list that nobody can ask for would be of no use."""
    handlers()
    assert set(get_args(ListName)) == set(REGISTERED_LISTS)


async def test_a_prescriber_reads_due_reviews_and_a_delegate_does_too(office: SearchOffice) -> None:
    """The patients have names, the earliest review comes first, and the store notes who saw which patient."""
    for place, first_name in enumerate(("ROBIN", "ALEX")):
        await office.fills(first_name, "Example", "1980-01-01", 4, filled_on=NOW.date() - timedelta(days=5 + place))
    await office.read_all()
    office.now = NOW + timedelta(days=14)
    page = await read(office, "reviews_due", reader="ADA")
    found = [(one.patient.first_name, one.patient.date_of_birth) for one in page.items]
    assert found == [("ALEX", date(1980, 1, 1)), ("ROBIN", date(1980, 1, 1))]
    assert page.next is None
    assert (await read(office, "reviews_due", reader="LEE", on_behalf_of="ADA")).items == page.items
    seen = await rows(office.store, "SELECT requester_id, on_behalf_of, patient_key FROM patient_queries ORDER BY no")
    assert [tuple(one) for one in seen] == [
        (reader, supervisor, one.patient.patient_id)
        for reader, supervisor in (("ADA", None), ("LEE", "ADA"))
        for one in page.items
    ]
    first = page.items[0].patient.patient_id
    assert len((await read(office, "reviews_due", reader="ADA", only=first)).items) == 1
    assert (await read(office, "reviews_due", reader="BO")).items == ()
    await open_account(office.store, "EVE", last_name="Stranger", dea="AS1234563")
    with_false_number = (await read(office, "reviews_due", reader="EVE")).items
    assert [one.patient.date_of_birth for one in with_false_number] == [None, None]
    await office.send(ReviewRecorded(reviewer="ADA", patient=NamedPatient(patient_id=first), reviewed_at=office.now))
    await office.read_all()
    assert len((await read(office, "reviews_due", reader="ADA")).items) == 1


async def test_a_namesakes_fill_does_not_reveal_a_patient_to_an_account_with_a_false_number(office):
    await office.fills("Robin", "Example", "1980-01-01", 4)
    stranger = {"dea": "BT1234563", "last_name": "STRANGER", "first_name": "LOU"}
    await office.fills("Robin", "Example", "1980-01-01", patient={"zip": "06902"}, prescriber=stranger)
    decision = {"administrator": "a@example.org", "reason": "They are two people."}
    await office.send(PatientToldApart(patient_id=derive_patient_key(ROBIN), **decision))
    await office.read_all()
    office.now = NOW + timedelta(days=14)
    await open_account(office.store, "EVE", last_name="Stranger", dea="AS1234563")
    (review,) = (await read(office, "reviews_due", reader="EVE")).items
    assert review.patient.date_of_birth is None


async def test_nobody_reads_the_lists_of_others(office: SearchOffice) -> None:
    """Roles, links and accounts decide, as for the messages that act on these lists."""
    await open_account(office.store, "KIM", OFFICER)
    assert await refused(office, "reviews_due", reader="LEE") == "supervisor_missing"
    assert await refused(office, "alerts", reader="LEE", on_behalf_of="BO") == "not_linked"
    assert await refused(office, "reviews_due", reader="KIM") == "no_reviews"
    assert await refused(office, "reviews_due", administrator=ADMINISTRATOR) == "field_missing"
    assert await refused(office, "tickets", reader="NOBODY") == "account_not_active"
    for name in ("registrations", "open_tickets", "conduct_cases", "posted_alerts"):
        assert await refused(office, name, administrator="bo@example.org") == "not_an_administrator"
        assert await refused(office, name, reader="ADA") == "field_missing"
    assert await refused(office, "tickets", reader="ADA", after="x") == "not_valid"


async def test_alerts_reach_the_prescriber_and_posted_ones_the_administrators(office: SearchOffice) -> None:
    """Both name the patient."""
    limits = {"alert_daily_mme": 50}
    office.programme = replace(office.programme, policy=office.programme.policy.model_copy(update=limits))
    await office.fills("Robin", "Example", "1980-01-01", 3, quantity="180")
    await office.read_all()
    (alert, *_) = (await read(office, "alerts", reader="ADA")).items
    assert (alert.patient.last_name, alert.rule) == ("EXAMPLE", "daily_mme")
    assert (await read(office, "alerts", reader="BO")).items == ()
    await office.send(PatientAlertPosted(alert_id="A-1", author="BO", patient=ROBIN, concern="misuse", text="Look."))
    (posted,) = (await read(office, "posted_alerts", administrator=ADMINISTRATOR)).items
    assert (posted.patient.first_name, posted.author, posted.text) == ("ROBIN", "BO", "Look.")
    for only, expected in (("A-1", (posted,)), ("A-2", ())):
        assert (await read(office, "posted_alerts", administrator=ADMINISTRATOR, only=only)).items == expected


@pytest.mark.parametrize("is_separated", [False, True])
async def test_a_posted_alert_names_a_patient_with_old_fills_to_those_who_may_know(office, is_separated) -> None:
    """The author has had a report, but after a separation, that may have been about a namesake."""
    for zip_code in ("06103", "06510"):
        await office.fills("Robin", "Example", "1980-01-01", filled_on=date(2025, 1, 5), patient={"zip": zip_code})
    await office.read_all()
    await office.ask("BO", "Robin", "Example", "1980-01-01", period={"from_on": date(2025, 1, 1), "to_on": NOW.date()})
    for author in ("ADA", "BO"):
        await office.send(
            PatientAlertPosted(alert_id=author, author=author, patient=ROBIN, concern="misuse", text="Look.")
        )
    if is_separated:
        key = derive_patient_key(ROBIN)
        await office.send(PatientToldApart(patient_id=key, administrator=ADMINISTRATOR, reason="Two people."))
    posted = (await read(office, "posted_alerts", administrator=ADMINISTRATOR)).items
    assert [alert.patient.first_name for alert in posted] == ["ROBIN"] * 2
    own = [(await read(office, "own_alerts", reader=author)).items[0] for author in ("ADA", "BO")]
    assert [bool(alert.patient.first_name) for alert in own] == [False, not is_separated]


async def test_tickets_have_their_answers_and_pages(office: SearchOffice) -> None:
    """The requester sees the answers. Administrators see all open tickets, the oldest first."""
    for number in range(21):
        office.now += timedelta(minutes=1)
        opened = TicketOpened(
            ticket_id=f"T-{number}", category="low", requester_name="Ada", requester_email="Ada@Example.org",
            subject=f"No {number}", description="Text.",
        )  # fmt: skip
        await office.send(opened)
    await office.send(TicketAnswered(ticket_id="T-0", actor=ADMINISTRATOR, answer="Try again."))
    page = await read(office, "tickets", reader="ADA")
    assert [one.ticket_id for one in page.items] == [f"T-{number}" for number in range(20, 0, -1)]
    (last,) = (await read(office, "tickets", reader="ADA", after=page.next)).items
    assert [(step.act, step.text, step.by) for step in last.steps] == [("answered", "Try again.", None)]
    everything = await read(office, "open_tickets", administrator=ADMINISTRATOR)
    assert [one.ticket_id for one in everything.items] == [f"T-{number}" for number in range(20)]
    assert everything.items[0].steps[-1].by == ADMINISTRATOR
    (rest,) = (await read(office, "open_tickets", administrator=ADMINISTRATOR, after=everything.next)).items
    assert rest.ticket_id == "T-20"
    assert (await read(office, "tickets", reader="BO")).items == ()


async def test_a_former_address_opens_no_tickets(office: SearchOffice) -> None:
    """Somebody else may have it now."""
    await office.send(
        TicketOpened(
            ticket_id="T-9", category="low", requester_name="Kim Other", requester_email="ada@example.org",
            subject="My account", description="I have this address now.",
        )
    )  # fmt: skip
    await change(office.store, "UPDATE registrations SET verified_at = submitted_at WHERE registration_id = 'ADA'")
    assert len((await read(office, "tickets", applicant="ADA")).items) == 1
    await change(office.store, "UPDATE accounts SET email = 'ada@new.example.org' WHERE account_id = 'ADA'")
    assert (await read(office, "tickets", applicant="ADA")).items == ()


async def test_registrations_cases_and_links(office: SearchOffice) -> None:
    """Administrators decide on registrations and cases, supervisors on delegates. An applicant sees the own state."""
    await apply(office.store, "JO", "Medical Marijuana Registry", agency_name="Sample Office")
    paper = RegistrationDocumentReceived(
        registration_id="JO", document_id="D-1", document="other", media_type="image/png", size_bytes=9, sha256="0" * 64,
        location="box/1", received_at=NOW,
    )  # fmt: skip
    assert await office.store.write(lambda tx: documents.insert(tx, paper, seq=1))
    (waiting,) = (await read(office, "registrations", administrator=ADMINISTRATOR)).items
    assert (waiting.registration_id, waiting.form.agency_name) == ("JO", "Sample Office")
    assert [one.location for one in waiting.documents] == ["box/1"]
    (own,) = (await read(office, "registration", applicant="JO")).items
    assert own == waiting.model_copy(update={"warnings": None, "cursor": None})
    assert own.missing == ("Email address verification",)
    await office.send(ConductReported(case_id="C-1", what="policy_violation", text="Shared a password."))
    (case,) = (await read(office, "conduct_cases", administrator=ADMINISTRATOR)).items
    assert (case.text, [step.act for step in case.steps]) == ("Shared a password.", ["reported"])
    await office.send(DelegateLinked(delegate="lee@example.org", supervisor="bo@example.org", by="delegate"))
    links = (await read(office, "delegates", reader="LEE")).items
    assert [(one.supervisor.id, one.state) for one in links] == [("BO", "asked"), ("ADA", "approved")]
    assert [one.delegate.email for one in (await read(office, "delegates", reader="BO")).items] == ["lee@example.org"]


async def own_list(office: SearchOffice, name: str, sender: str = "pharmacy") -> Sequence[dict[str, Any]]:
    """Return the items of a list that a sender reads for itself."""
    outcome = await office.send(DispensationListRequested.model_validate({"list": name}), sender=sender)
    assert isinstance(outcome, Done), outcome
    return json.loads(json.dumps(outcome.result))["items"]  # type: ignore[no-any-return]


async def test_a_sender_finds_each_submission_by_its_own_message_id(office: SearchOffice) -> None:
    async def find(only=None, sender="pharmacy"):
        outcome = await office.send(DispensationListRequested(list="submissions", only=only), sender=sender)
        return [(item["message_id"], item["transaction"]) for item in outcome.result["items"]]

    for sender, message_id, number in [("pharmacy", "m1", "D1"), ("pharmacy", "m2", "D1"), ("another", "m1", "D2")]:
        body = json.dumps({"transaction": number, "records": [record(message_id)]})
        await office.send(DispensationRecordsSubmitted.model_validate_json(body), sender=sender, message_id=message_id)
    assert await find() == await find("D1") == [("m2", "D1"), ("m1", "D1")]
    assert await find("m1") == [("m1", "D1")]
    assert await find("m1", sender="another") == [("m1", "D2")]
    assert await find("m2", sender="another") == []

    columns = "seq, sender, message_id, kind, body_bytes, received_at"  # Retention keeps these of an old message.
    await change(office.store, f"INSERT INTO origins ({columns}) SELECT {columns} FROM inbox WHERE message_id = 'm1'")
    await change(office.store, "DELETE FROM inbox WHERE message_id = 'm1'")
    assert await find("m1") == [("m1", "D1")]


async def test_a_pharmacy_reads_its_reports_and_corrects_one_record(office: SearchOffice) -> None:
    """The correction closes the error. The person who gets the reports reads the same lists in the portal."""
    await office.send(
        DispenserRegistered(
            dea="AB1234563", name="Example Pharmacy", dispenser_kind="pharmacy", submitters=("pharmacy",),
            contact_email="Bo@example.org",
        )
    )  # fmt: skip
    bad = record("7001", patient={"gender": "Q"})
    listed = DispensationRecordsSubmitted.model_validate_json(
        json.dumps({"transaction": "MONDAY", "records": [record("7000"), bad]})
    )
    await office.send(listed, sender="pharmacy")
    (submission,) = await own_list(office, "submissions")
    assert (submission["transaction"], submission["open_errors"], submission["report"]["status"]) == (
        "MONDAY", 1, "partly_accepted",
    )  # fmt: skip
    (error,) = await own_list(office, "open_errors")
    assert (error["prescription_number"], error["checks"], len(error["faults"])) == ("7001", ["R13"], 1)
    assert [one.prescription_number for one in (await read(office, "open_errors", reader="BO")).items] == ["7001"]
    assert await own_list(office, "open_errors", "another") == []
    assert (await read(office, "open_errors", reader="ADA")).items == ()
    await office.send(DispensationRecordSubmitted.model_validate_json(json.dumps(record("7001"))), sender="pharmacy")
    assert await own_list(office, "open_errors") == []
    office.now = NOW + timedelta(days=7)
    (missing,) = await own_list(office, "missing_days")
    assert (missing["dispenser"], missing["missing_from"], missing["due_on"]) == (
        "AB1234563",
        "2026-06-16",
        "2026-06-17",
    )
    assert await own_list(office, "missing_days", "another") == []
