"""A state trooper's access.

An administrator may approve Jo only after the agency has sent a list with Jo's name. Before the training, Jo cannot
see a patient's record, not even with a case number. After it, Jo asks without a case. This is refused, recorded and
reported to the administrators. With the number of an open case Jo gets the record. A newer list does not name Jo. The
administrators read this every morning until they decide (rules 6, 8, 20, 24, 25).
"""

from datetime import UTC, date, datetime, timedelta

from messages.account import AccountDeactivated
from messages.approval import ApprovalAgencyListReceived, ApprovalTrainingCompleted, ListedPerson
from messages.patient import IdentifyingFacts, NamedPatient
from messages.review import ReviewCaseClosed, ReviewCaseOpened, ReviewRequested
from tests.stories.conftest import Settle
from tests.stories.mails import ReadMail
from tests.stories.people import ADMINISTRATOR, Person, approves, registers
from tests.stories.system import RunningSystem

BEGINS_AT = datetime(2026, 3, 2, 14, 30, tzinfo=UTC)
JO = Person("Jo", "Trooper", "State Police")
MAX = Person("Max", "Elsewhere", "State Police")
PATIENT = NamedPatient(
    facts=IdentifyingFacts(
        last_name="Quillfeather", first_name="Robin", date_of_birth=date(1980, 1, 1), gender="F", zip="06103"
    )
)
CASE = "CFS-2026-0042"


async def test_a_state_troopers_access(settle_on_postgres: Settle) -> None:
    """Play the whole story."""
    system = await settle_on_postgres(BEGINS_AT)
    await is_approved_once_listed(system)
    await sees_nothing_before_the_training(system)
    await asks_without_and_with_a_case(system)
    await is_dropped_from_the_list(system)
    assert not any(b"quillfeather" in mail.content.lower() for mail in system.sink.mails)
    await system.is_in_order()


async def is_approved_once_listed(system: RunningSystem) -> None:
    """The list may arrive before or after the registration. An older list is refused (rule 8)."""
    await registers(system, JO)
    refused = await approves(system, JO)
    assert [fault.code for fault in refused.faults] == ["not_listed"]
    await the_agency_lists(system, MAX)
    assert (await approves(system, JO)).code == "not_ready"
    await system.day_comes(date(2026, 3, 3))
    await the_agency_lists(system, JO, MAX)
    late = {"agency": JO.agency, "official_name": "Chris Example", "official_title": "Commissioner"}
    of_yesterday = late | {"sent_on": date(2026, 3, 2), "persons": (), "administrator": ADMINISTRATOR}
    assert await system.portal.is_refused(ApprovalAgencyListReceived, **of_yesterday) == "superseded"
    assert (await approves(system, JO)).status == "accepted"
    approved = await system.reads_one(JO.email, "Your registration has been approved")
    assert "Your access will be limited until you have completed the 30-minute in-person training." in approved.text


async def the_agency_lists(system: RunningSystem, *persons: Person) -> None:
    """Send today's list of the agency with these people."""
    await system.portal.does(
        ApprovalAgencyListReceived, agency=JO.agency, official_name="Chris Example", official_title="Commissioner",
        sent_on=system.today, administrator=ADMINISTRATOR,
        persons=tuple(ListedPerson(name=f"{one.name} {one.last_name}", email=one.email) for one in persons),
    )  # fmt: skip


async def sees_nothing_before_the_training(system: RunningSystem) -> None:
    """A case alone gives no access to a record. The training does (rule 8)."""
    await system.portal.does(ReviewCaseOpened, account_id=JO.name, case_number=CASE)
    assert await queries(system, case_number=CASE) == "training_missing"
    training = {"registration_id": JO.name, "administrator": ADMINISTRATOR}
    tomorrow = system.today + timedelta(days=1)
    assert await system.portal.is_refused(ApprovalTrainingCompleted, **training, trained_on=tomorrow) == "in_the_future"
    await system.portal.does(ApprovalTrainingCompleted, **training, trained_on=system.today)
    await system.reads_one(JO.email, "You now have full access")


async def queries(system: RunningSystem, *, case_number: str | None = None) -> str | None:
    """Ask for a patient's record as Jo. Return why this is refused, or None."""
    answer = await system.portal.ask(ReviewRequested, requester=JO.name, patient=PATIENT, case_number=case_number)
    return answer.code


async def asks_without_and_with_a_case(system: RunningSystem) -> None:
    """Only an open case of Jo's own gives access. A refused query opens a misconduct case (rules 24, 25)."""
    await system.reads(ADMINISTRATOR)
    assert await queries(system) == "no_active_case"
    assert await queries(system, case_number="CFS-2026-9999") == "no_active_case"
    assert await system.reads(ADMINISTRATOR) == [], "a slip or two is nobody's misconduct"
    assert await queries(system, case_number=CASE) is None
    await system.portal.does(ReviewCaseClosed, account_id=JO.name, case_number=CASE)
    assert await queries(system, case_number=CASE) == "no_active_case"
    await system.reads_one(ADMINISTRATOR, "New complaint to review")
    digest = await morning_digest(system)
    assert "Jo: searched without an open case (3 attempts)" in digest.text
    assert "Jo: searched before completing training (1 attempt)" in digest.text
    used = system.site.counted.number("SELECT count(*) FROM patient_queries WHERE case_number = ?", CASE)
    assert used == 1


async def morning_digest(system: RunningSystem) -> ReadMail:
    """Return the administrators' email of the next day."""
    await system.day_comes(system.today + timedelta(days=1))
    return await system.reads_one(ADMINISTRATOR, "tasks")


async def is_dropped_from_the_list(system: RunningSystem) -> None:
    """The access does not end by itself. The email lists Jo until an administrator decides (rules 8, 20)."""
    assert "not on the roster" not in (await morning_digest(system)).text
    await the_agency_lists(system, MAX)
    assert f"Jo: not on the roster dated March 5, 2026 ({JO.agency})" in (await morning_digest(system)).text
    assert "Users no longer on their agency's roster (1)" in (await morning_digest(system)).text
    await system.portal.does(AccountDeactivated, account_id=JO.name, administrator=ADMINISTRATOR, ground="not_eligible")
    await system.reads_one(JO.email, "Your account has been deactivated")
    assert await queries(system, case_number=CASE) == "account_not_active"
    assert "roster" not in (await morning_digest(system)).text
