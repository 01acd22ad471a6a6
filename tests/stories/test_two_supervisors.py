"""A delegate of two supervisors.

Lee works for two physicians and names both in the registration. Sam approves, and Kim refuses. One approval is
enough, so an administrator approves Lee. Lee can act for Sam, but not for Kim. Then Sam is suspended, and Lee cannot
act until Sam is back. After 180 days Sam must confirm the list of delegates. Sam does it after a second email (rules
7, 23, 56).
"""

from datetime import UTC, date, datetime, timedelta

from messages.account import AccountReinstated, AccountSuspended
from messages.approval import ApprovalSupervisorDecided
from messages.delegate import DelegateConfirmed, DelegateUnlinked
from messages.patient import IdentifyingFacts, NamedPatient
from messages.review import ReviewRecorded, ReviewRequested
from tests.stories.conftest import Settle
from tests.stories.people import ADMINISTRATOR, DOCUMENTS, Person, approves, is_judged, joins, registers, shows
from tests.stories.system import RunningSystem

BEGINS_AT = datetime(2026, 3, 2, 14, 30, tzinfo=UTC)
SAM = Person("Sam", "Surgeon", "Physician (MD/DO)")
KIM = Person("Kim", "Keeper", "Physician (MD/DO)", dea="AK1234563", npi="1245319599")
LEE = Person("Lee", "Helper", "Prescriber Delegate – Licensed")
PATIENT = NamedPatient(
    facts=IdentifyingFacts(
        last_name="Quillfeather", first_name="Robin", date_of_birth=date(1980, 1, 1), gender="F", zip="06103"
    )
)


async def test_a_delegate_of_two_supervisors(settle: Settle) -> None:
    """Play the whole story."""
    system = await settle(BEGINS_AT)
    await joins(system, SAM)
    await joins(system, KIM)
    await is_approved_by_one_of_two(system)
    await acts_for_that_one_only(system)
    await may_not_act_while_the_supervisor_is_suspended(system)
    await the_roster_is_confirmed(system)
    assert not any(b"quillfeather" in mail.content.lower() for mail in system.sink.mails)
    await system.is_in_order()


async def is_approved_by_one_of_two(system: RunningSystem) -> None:
    """Both supervisors get a question. One approval and the documents are enough (rules 4, 7)."""
    await registers(system, LEE, supervisors=(SAM.email, KIM.email))
    for supervisor in (SAM, KIM):
        asked = await system.reads_one(supervisor.email, "Delegate request from Lee Helper")
        assert "Lee Helper has requested permission to search the" in asked.text
    wanted = await system.reads_one(LEE.email, "Submit your registration documents before")
    assert "We have also asked Sam Surgeon and Kim Keeper to approve you as a delegate." in wanted.text
    for document in DOCUMENTS:
        await shows(system, LEE, document)
        await is_judged(system, LEE, document)
    refused = await approves(system, LEE)
    assert [(fault.field, fault.code) for fault in refused.faults] == [("supervisors", "supervisor_missing")]
    assert await decides(system, KIM, "refuse") is None
    assert await system.reads(LEE.email) == [], "another supervisor may still approve"
    assert await decides(system, SAM, "approve") is None
    assert await decides(system, KIM, "approve") == "nothing_asked"
    assert (await approves(system, LEE)).status == "accepted"
    approved = await system.reads_one(LEE.email, "Your registration has been approved")
    assert "Sam Surgeon" in approved.text
    assert "Kim Keeper" not in approved.text


async def decides(system: RunningSystem, supervisor: Person, decision: str) -> str | None:
    """Decide about Lee as a supervisor. Return why this is refused, or None."""
    answer = await system.portal.ask(
        ApprovalSupervisorDecided, registration_id=LEE.name, supervisor=supervisor.email, decision=decision
    )
    return answer.code


async def acts_for_that_one_only(system: RunningSystem) -> None:
    """A review by Lee counts for Sam only. Others cannot review for Sam (rules 7, 56)."""
    assert await reviews(system, LEE, for_whom=SAM) == "no_fills_yet"
    assert await reviews(system, LEE, for_whom=KIM) == "not_linked"
    assert await reviews(system, LEE) == "supervisor_missing"
    assert await reviews(system, KIM, for_whom=SAM) == "not_a_delegate"
    assert await reviews(system, KIM) == "no_fills_yet"


async def reviews(system: RunningSystem, reviewer: Person, *, for_whom: Person | None = None) -> str | None:
    """Review a patient's record. Return why this is refused, or None."""
    answer = await system.portal.ask(
        ReviewRecorded, reviewer=reviewer.name, patient=PATIENT, reviewed_at=system.clock(),
        on_behalf_of=for_whom.name if for_whom else None,
    )  # fmt: skip
    return answer.code


async def may_not_act_while_the_supervisor_is_suspended(system: RunningSystem) -> None:
    """Lee gets an email without the reason. When Sam is back, Lee needs no new approval (rule 23)."""
    reason = "A matter that is nobody else's."
    await system.portal.does(
        AccountSuspended, account_id=SAM.name, administrator=ADMINISTRATOR, ground="agreement_breach", reason=reason
    )
    assert reason in (await system.reads_one(SAM.email, "Your account has been suspended")).text
    shown = await system.reads_one(LEE.email, "Your delegate access for Sam Surgeon is on hold")
    assert "Sam Surgeon" in shown.text
    assert reason not in shown.text
    assert await reviews(system, LEE, for_whom=SAM) == "not_linked"
    query = {"requester": LEE.name, "patient": PATIENT, "on_behalf_of": SAM.name}
    assert await system.portal.is_refused(ReviewRequested, **query) == "not_linked"
    await system.day_comes(system.today + timedelta(days=1))
    (digest,) = await system.reads(ADMINISTRATOR)
    assert "Lee: searched on behalf of someone who is not their supervisor (1 attempt)" in digest.text
    await system.portal.does(AccountReinstated, account_id=SAM.name, administrator=ADMINISTRATOR)
    await system.reads_one(SAM.email, "Your account has been reinstated")
    assert (await system.portal.does(ReviewRequested, **query))["patient_id"]


async def the_roster_is_confirmed(system: RunningSystem) -> None:
    """Sam is asked after 180 days and a month later. A wrong list is refused. The right one counts for 180 days (rule 23)."""
    linked_on = date(2026, 3, 2)
    await system.day_comes(linked_on + timedelta(days=179))
    assert await rosters_asked_for(system) == []
    for day in (180, 181, 209, 210, 211):
        await system.day_comes(linked_on + timedelta(days=day))
        assert len(await rosters_asked_for(system)) == (1 if day in (180, 210) else 0), day
    confirmation = {"supervisor": SAM.email, "delegates": (LEE.email,)}
    assert await system.portal.is_refused(DelegateConfirmed, **(confirmation | {"delegates": ()})) == "roster_differs"
    await system.portal.does(DelegateConfirmed, **confirmation)
    confirmed_on = system.today
    await system.day_comes(confirmed_on + timedelta(days=179))
    assert await rosters_asked_for(system) == []
    await system.day_comes(confirmed_on + timedelta(days=180))
    assert len(await rosters_asked_for(system)) == 1
    await system.portal.does(DelegateUnlinked, delegate=LEE.email, supervisor=SAM.email, by="supervisor")
    assert "ended" in (await system.reads(LEE.email))[-1].subject
    assert await reviews(system, LEE, for_whom=SAM) == "not_linked"
    await system.portal.does(DelegateConfirmed, **(confirmation | {"delegates": ()}))


async def rosters_asked_for(system: RunningSystem) -> list[str]:
    """Return the requests to confirm the list that Sam got since the last call. Kim gets none."""
    assert not [mail for mail in await system.reads(KIM.email) if "Confirm your delegates" in mail.subject]
    mails = [mail for mail in await system.reads(SAM.email) if "Confirm your delegates" in mail.subject]
    assert all("You have 1 delegate." in mail.text for mail in mails)
    return [mail.text for mail in mails]
