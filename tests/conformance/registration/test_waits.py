"""The rows of docs/waits.md about registrations, delegates and account changes: the person acts, overlooks or has left."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.context import Context
from handlers.outcomes import Refuse
from handlers.registration.transitions import load_registration_expiry
from handlers.sweeps import sweeps
from messages.account import (
    AccountChangeDecided,
    AccountDeactivated,
    AccountDeaNumberRequested,
    AccountEligibilityKept,
    AccountEmailChangeConfirmed,
    AccountEmailChangeStarted,
    AccountProfileChanged,
    AccountReinstated,
    AccountRoleRequested,
)
from messages.approval import (
    ApprovalAdminAuthorised,
    ApprovalAdministratorDecided,
    ApprovalSupervisorDecided,
    ApprovalTrainingCompleted,
)
from messages.delegate import DelegateDecided, DelegateLinked
from messages.registration import (
    RegistrationInformationSupplied,
    RegistrationVerificationRequested,
    RegistrationWithdrawn,
)
from store.operations import unprocessed
from store.registration import registrations
from tests.helpers import people
from tests.helpers.account_life import secret_link, suspension
from tests.helpers.databases import change, rows
from tests.helpers.late_messages import LateMessageOffice
from tests.helpers.mornings import Mornings
from tests.unit.handlers.bench import (
    DOCUMENTS,
    FORM,
    OPTIONAL,
    HandlerBench,
    agency_list,
    decision,
    document_judged,
    document_received,
    example_programme,
)
from workers.scheduler.scheduler import Scheduler

ROBIN, SAM, ALEX, ADMINISTRATOR = "robin@example.org", "sam@example.org", "alex@example.org", "a@example.org"
DELEGATE = "Prescriber Delegate - Licensed"
REMINDER, EXPIRED, ASKED = "registration.reminder", "registration.expired", "registration.supervisor_asked"
LINK_ASKED, LINK_PENDING, LINK_DECIDED = "delegate.link_asked", "delegate.link_pending", "delegate.link_decided"
INCOMPLETE, CHANGE_DECIDED = "account.change_incomplete", "account.change_decided"
DAY_30 = "July 15"
PENDING, CHANGES, TRAINING = "Pending registrations", "Pending account changes", "Users awaiting training"


@pytest.fixture
async def days(store):
    days = Mornings(HandlerBench(store, example_programme()))
    await days.bench.open_account("SAM", email=SAM, role="Dentist", first_name="Sam")
    await days.bench.open_account("ALEX", email=ALEX, role="Dentist", first_name="Alex")
    return days


def leaves(account_id):
    return AccountDeactivated(account_id=account_id, administrator=ADMINISTRATOR, ground="left_profession")


def returns(account_id):
    return AccountReinstated(account_id=account_id, administrator=ADMINISTRATOR)


def supervisor_decides(supervisor=SAM, decision="approve"):
    return ApprovalSupervisorDecided(registration_id="REG-1", supervisor=supervisor, decision=decision)


def names(*supervisors):
    return RegistrationInformationSupplied(registration_id="REG-1", supervisors=supervisors)


QUESTION = ApprovalAdministratorDecided(
    registration_id="REG-1", decision="want_information", administrator=ADMINISTRATOR, question="Where?"
)


async def apply_as_delegate(days, *supervisors):
    await days.bench.register(role=DELEGATE, supervisors=supervisors or (SAM,))
    await days.bench.complete()


async def reach(days, state):
    """Bring a registration to a state in which the applicant has the next step, and return the messages that take it."""
    bench = days.bench
    await bench.register(role="Local" if state == "agency_list" else "Pharmacist")
    documents = [document_received("REG-1", name) for name in DOCUMENTS]
    if state == "email_verification":
        return [bench.email_verified(), *documents]
    if state == "information":
        await bench.complete()
        await days.accept(QUESTION)
        return [RegistrationInformationSupplied(registration_id="REG-1", answer="Here.")]
    await days.accept(bench.email_verified())
    return documents if state == "documents" else [agency_list(ROBIN, sent_on=bench.today)]


async def forget_waits(days):
    """Leave the store as an earlier release would have."""
    await change(days.bench.store, "DELETE FROM waits")


applicant_states = pytest.mark.parametrize("state", ["email_verification", "documents", "information", "agency_list"])


@pytest.mark.long
@applicant_states
async def test_an_applicant_who_acts_is_not_reminded(days, state):
    next_step = await reach(days, state)
    assert await days.until(1) == []
    await days.accept(*next_step)
    assert await days.until(31) == []
    assert len(await days.tasks("Registrations overdue for review")) == 1


@pytest.mark.long
@applicant_states
async def test_an_applicant_who_has_left_is_reminded_twice_with_the_date(days, state):
    await reach(days, state)
    assert await days.until(32) == [(7, REMINDER, ROBIN), (14, REMINDER, ROBIN), (30, EXPIRED, ROBIN)]
    assert days.emails[0].subject == f"Complete your registration before {DAY_30}"


@pytest.mark.long
@pytest.mark.parametrize("state", ["documents", "information", "agency_list"])
async def test_an_applicants_reminders_end_with_the_wait(days, state):
    next_step = await reach(days, state)
    assert await days.until(8) == [(7, REMINDER, ROBIN)]
    await days.accept(*next_step)
    assert await days.until(31) == []


async def test_an_unverified_applicant_causes_no_email_to_a_supervisor(days):
    await days.bench.register(role=DELEGATE, supervisors=(SAM, ALEX))
    await days.accept(leaves("ALEX"))
    assert {to for _, _, to in await days.until(31)} == {ROBIN}
    assert not any("Sam Example" in email.text or "None of" in email.text for email in days.emails)


async def test_one_prompt_approval_prevents_all_reminders(days):
    await apply_as_delegate(days, SAM, ALEX)
    assert await days.until(6) == []
    await days.accept(supervisor_decides())
    assert await days.until(31) == []


async def test_a_supervisor_who_overlooks_an_applicant_is_reminded(days):
    await apply_as_delegate(days)
    assert await days.until(32) == [
        (7, REMINDER, ROBIN), (7, ASKED, SAM), (14, REMINDER, ROBIN), (14, ASKED, SAM), (30, EXPIRED, ROBIN),
    ]  # fmt: skip
    to_applicant, to_supervisor = days.emails[:2]
    assert "waiting for Sam Example" in to_applicant.text
    assert "add another supervisor" in to_applicant.text
    assert DAY_30 in to_supervisor.text


@pytest.mark.long
async def test_a_supervisors_reminders_do_not_begin_again_with_each_state(days):
    await days.bench.register(role=DELEGATE, supervisors=(SAM,))
    await days.accept(days.bench.email_verified())
    emails = await days.until(20)
    await days.accept(*(document_received("REG-1", name) for name in DOCUMENTS))
    emails += await days.until(51)
    assert [day for day, _, to in emails if to == SAM] == [7, 14]
    assert emails[-1] == (50, EXPIRED, ROBIN)


async def test_no_supervisor_is_reminded_of_a_withdrawn_registration(days):
    await apply_as_delegate(days)
    await days.accept(RegistrationWithdrawn(registration_id="REG-1"))
    assert await days.until(8) == []


@pytest.mark.long
@pytest.mark.parametrize("has_approved", [False, True])
@pytest.mark.parametrize("loss", [leaves("SAM"), suspension("SAM")], ids=["left", "suspended"])
async def test_an_applicant_learns_that_the_only_supervisor_cannot_approve(days, has_approved, loss):
    await apply_as_delegate(days)
    await days.accept(*([supervisor_decides()] if has_approved else []), loss)
    assert await days.until(3) == [(1, REMINDER, ROBIN)]
    assert days.emails[0].subject.startswith("Add another supervisor")
    await days.accept(names(ALEX), supervisor_decides(ALEX))
    assert await days.until(20) == []


async def test_an_applicant_with_another_supervisor_is_not_told_to_add_one(days):
    await apply_as_delegate(days, SAM, ALEX)
    await days.accept(leaves("SAM"))
    assert await days.until(7) == [(7, REMINDER, ROBIN), (7, ASKED, ALEX)]
    assert "Sam Example" not in days.emails[0].text


async def test_another_supervisor_is_reminded_on_the_morning_after_the_approving_one_leaves(days):
    await apply_as_delegate(days, SAM, ALEX)
    await days.accept(supervisor_decides())
    assert await days.until(20) == []
    await days.accept(leaves("SAM"))
    assert await days.until(23) == [(21, ASKED, ALEX)]


async def test_a_reinstated_supervisor_is_asked_again_and_gets_a_week(days):
    await apply_as_delegate(days)
    await days.accept(suspension("SAM"))
    assert {to for _, _, to in await days.until(28)} == {ROBIN}
    await days.accept(returns("SAM"))
    assert await days.until(37) == [(29, ASKED, SAM), (36, EXPIRED, ROBIN)]
    assert "July 21" in days.emails[0].text


async def suspend_for(days, account_id, periods):
    """Suspend a supervisor from the first to the second day of each period, and return the emails of that time."""
    emails = []
    for first_day, last_day in periods:
        emails += await days.until(first_day)
        await days.accept(suspension(account_id))
        emails += await days.until(last_day)
        await days.accept(returns(account_id))
    return emails


@pytest.mark.long
@pytest.mark.parametrize("wait", ["registration", "link", "role"])
async def test_repeated_suspensions_cause_at_most_three_reminders_for_each_person(days, wait):
    if wait == "registration":
        await apply_as_delegate(days)
    elif wait == "role":
        await request_role(days, "supervisor")
    else:
        await days.bench.open_account(role=DELEGATE, supervisors=(ALEX,))
        await days.accept(DelegateLinked(delegate=ROBIN, supervisor=SAM, by="delegate"))
    emails = await suspend_for(days, "SAM", [(2, 4), (9, 11), (16, 18), (19, 21)])
    *reminders, expiration = emails + await days.until(31)
    assert [day for day, _, to in reminders if to == SAM] == [5, 12, 19]
    assert [day for day, _, to in reminders if to == ROBIN] == ([3, 10, 17] if wait == "link" else [3, 7, 10])
    assert expiration[0] == 30


async def test_the_loss_of_a_supervisor_is_not_repeated_the_next_day(days):
    await apply_as_delegate(days)
    emails = await suspend_for(days, "SAM", [(5, 20)])
    assert emails == [(6, REMINDER, ROBIN), (14, REMINDER, ROBIN)]


@pytest.mark.long
@pytest.mark.parametrize(("schedule", "periods"), [((7, 14), [(2, 4)]), ((7, 8, 14), [])])
async def test_a_late_loss_of_the_supervisor_is_still_emailed(days, schedule, periods):
    days.set_policy(registration_reminder_days=schedule)
    await apply_as_delegate(days)
    emails = await suspend_for(days, "SAM", periods) + await days.until(20)
    assert [to for _, _, to in emails].count(ROBIN) == len(schedule)
    await days.accept(leaves("SAM"))
    assert await days.until(21) == [(21, REMINDER, ROBIN)]
    assert days.emails[0].subject.startswith("Add another supervisor")


async def test_a_supervisor_who_refused_can_be_asked_three_times_in_all(days):
    await apply_as_delegate(days)
    for _ in range(2):
        await days.accept(supervisor_decides(decision="refuse"), names(SAM))
    await days.accept(supervisor_decides(decision="refuse"))
    refusal = await days.bench.send(names(SAM))
    assert isinstance(refusal, Refuse)
    assert refusal.code == "too_many_requests"
    assert await rows(days.bench.store, f"SELECT destination FROM outbox WHERE name = '{ASKED}'") == [(SAM,)] * 3
    assert await days.until(6) == []  # The applicant already knows that no supervisor is left.
    await days.accept(names(ALEX))


async def test_a_supervisor_who_has_left_is_not_asked_along_with_the_next_one(days):
    await apply_as_delegate(days)
    await days.accept(leaves("SAM"), names(ALEX))
    assert days.bench.sent == [(ASKED, ALEX), ("registration.waits_for_supervisor", ROBIN)]
    assert days.bench.mails[1].facts["supervisors"] == ["Alex Example"]


@pytest.mark.long
async def test_a_late_supervisor_gets_the_full_time(days):
    await apply_as_delegate(days)
    await days.until(27)
    await days.accept(names(ALEX))
    assert [mail.facts["expires_on"] for mail in days.bench.mails] == [days.date_of(57).isoformat()] * 2
    assert await days.until(58) == [
        (34, REMINDER, ROBIN), (34, ASKED, ALEX), (41, REMINDER, ROBIN), (41, ASKED, ALEX), (57, EXPIRED, ROBIN),
    ]  # fmt: skip


async def test_an_applicant_with_an_open_question_is_not_told_that_nothing_is_needed(days):
    await apply_as_delegate(days)
    await days.accept(QUESTION, names(ALEX))
    assert days.bench.sent[-1] == ("registration.waits_for_supervisor", ROBIN)
    assert b"No action" not in days.bench.written[-1].content


@pytest.mark.long
@pytest.mark.parametrize("role", ["Pharmacist", "Admin"])
@pytest.mark.parametrize("has_left", [False, True])
async def test_a_registration_is_the_administrators_task_until_it_ends(days, role, has_left):
    await days.bench.register(role=role)
    await days.bench.complete()
    assert await days.until(8) == []
    assert len(await days.tasks(PENDING)) == 1
    if has_left:
        await days.accept(RegistrationWithdrawn(registration_id="REG-1"))
    else:
        authorization = ApprovalAdminAuthorised(registration_id="REG-1", programme_manager=ADMINISTRATOR)
        await days.accept(*([authorization] if role == "Admin" else []), decision())
    assert await days.tasks(PENDING) == []


@pytest.fixture
async def asked(days):
    """An approved delegate has asked Alex to be an additional supervisor."""
    await days.bench.open_account(role=DELEGATE, supervisors=(SAM,))
    await days.accept(DelegateLinked(delegate=ROBIN, supervisor=ALEX, by="delegate"))
    return days


async def test_a_link_request_has_no_reminder_after_its_decision(asked):
    assert await asked.until(7) == [(7, LINK_ASKED, ALEX)]
    await asked.accept(DelegateDecided(delegate=ROBIN, supervisor=ALEX, decision="approve"))
    assert await asked.until(31) == []


async def test_an_overlooked_link_request_expires_and_can_be_repeated(asked):
    assert await asked.until(32) == [(7, LINK_ASKED, ALEX), (14, LINK_ASKED, ALEX), (30, LINK_DECIDED, ROBIN)]
    assert DAY_30 in asked.emails[0].text
    assert asked.emails[-1].subject == "Your delegate request to Alex Example has expired"
    await asked.accept(DelegateLinked(delegate=ROBIN, supervisor=ALEX, by="delegate"))
    assert await asked.until(39) == [(39, LINK_ASKED, ALEX)]


async def test_a_delegate_learns_that_the_requested_supervisor_has_left(asked):
    await asked.accept(leaves("ALEX"))
    assert await asked.until(32) == [*((day, LINK_PENDING, ROBIN) for day in (1, 7, 14)), (30, LINK_DECIDED, ROBIN)]


async def test_the_request_of_a_delegate_who_has_left_ends(asked):
    await asked.accept(leaves("REG-1"))
    assert await asked.until(8) == []
    assert await rows(asked.bench.store, "SELECT state FROM delegate_links ORDER BY no") == [("approved",), ("ended",)]


async def test_a_request_that_outlasts_the_registration_gets_a_reminder_before_it_expires(days):
    await apply_as_delegate(days, SAM, ALEX)
    await days.accept(supervisor_decides())
    assert await days.until(35) == []
    await days.accept(decision())
    assert await days.until(44) == [(36, LINK_ASKED, ALEX), (43, LINK_DECIDED, ROBIN)]


async def test_a_delegate_whose_supervisor_left_is_told_to_add_one(asked):
    await asked.accept(leaves("SAM"))
    (email,) = [mail.content for mail in asked.bench.written if b"X-PMP-Notice: delegate.access_rests" in mail.content]
    assert b"No action" not in email
    assert b"/delegates" in email


async def request_role(days, missing):
    """Ask for a role that lacks one requirement, and return the messages that meet it."""
    await days.bench.open_account(role="Local" if missing == "documents" else "Pharmacist")
    role = {"documents": "Pharmacist", "supervisor": DELEGATE, "agency_list": "Local"}[missing]
    if missing == "documents":
        await days.accept(AccountRoleRequested(account_id="REG-1", change_id="C-0", role=role, applicant=FORM))
        await days.accept(document_received("REG-1", "photo_id", "blurred"))
        await days.accept(document_judged("REG-1", "blurred", "legibility"))
    supervisors = (SAM,) if missing == "supervisor" else ()
    await days.accept(
        AccountRoleRequested(account_id="REG-1", change_id="C-1", role=role, applicant=FORM, supervisors=supervisors)
    )
    assert days.bench.mails[-1].facts["expires_on"] == days.date_of(30).isoformat()
    return {
        "documents": document_received("REG-1", "photo_id", "sharp"),
        "supervisor": DelegateDecided(delegate=ROBIN, supervisor=SAM, decision="approve"),
        "agency_list": agency_list(ROBIN, sent_on=days.bench.today),
    }[missing]


role_requirements = pytest.mark.parametrize("missing", ["documents", "supervisor", "agency_list"])


@pytest.mark.long
@role_requirements
async def test_a_completed_role_change_is_the_administrators_task_and_does_not_expire(days, missing):
    await days.accept(await request_role(days, missing))
    assert await days.until(31) == []
    assert len(await days.tasks(CHANGES)) == 1


@pytest.mark.long
@role_requirements
async def test_an_incomplete_role_change_has_two_reminders_and_expires(days, missing):
    await request_role(days, missing)
    emails = await days.until(32)
    assert [(day, name) for day, name, to in emails if to == ROBIN] == [
        (7, INCOMPLETE), (14, INCOMPLETE), (30, CHANGE_DECIDED),
    ]  # fmt: skip
    assert [day for day, _, to in emails if to == SAM] == ([7, 14] if missing == "supervisor" else [])
    assert days.emails[-1].subject == "Your account change request has expired"
    assert await rows(days.bench.store, "SELECT state FROM change_requests WHERE change_id = 'C-1'") == [("expired",)]
    assert await rows(days.bench.store, "SELECT no FROM delegate_links WHERE state = 'asked'") == []


@pytest.mark.long
@role_requirements
async def test_a_role_change_reminder_mentions_uploading_only_if_a_document_is_missing(days, missing):
    await request_role(days, missing)
    await days.until(7)
    (email,) = [email for email in days.emails if email.subject == "Your role change request is incomplete"]
    assert ("upload" in email.text) == (missing == "documents")


async def test_a_role_change_ends_with_its_account(days):
    await request_role(days, "supervisor")
    await days.accept(leaves("REG-1"))
    assert await days.until(8) == []


@pytest.mark.long
async def test_a_role_change_pauses_while_its_user_is_suspended(days):
    await request_role(days, "supervisor")
    await days.accept(suspension())
    assert await days.until(35) == []
    await days.accept(returns("REG-1"))
    assert await days.until(42) == [(36, LINK_ASKED, SAM), (42, INCOMPLETE, ROBIN)]


@pytest.mark.long
async def test_the_time_with_the_administrators_does_not_count_against_a_role_change(days):
    await days.accept(await request_role(days, "supervisor"))
    await days.until(40)
    await days.accept(leaves("SAM"))
    assert await days.until(46) == [(41, INCOMPLETE, ROBIN)]
    assert "with another supervisor" in days.emails[0].text
    assert (await days.until(71))[-1] == (70, CHANGE_DECIDED, ROBIN)


@pytest.mark.parametrize("has_left", [False, True])
async def test_an_additional_dea_number_is_the_administrators_task_until_it_ends(days, has_left):
    await days.accept(AccountDeaNumberRequested(account_id="SAM", change_id="C-1", dea_number="AB1234563"))
    assert await days.until(8) == []
    assert await days.tasks(CHANGES) == ["SAM: additional DEA number requested 8 days ago"]
    approval = AccountChangeDecided(account_id="SAM", change_id="C-1", decision="approve", administrator=ADMINISTRATOR)
    await days.accept(leaves("SAM") if has_left else approval)
    assert await days.tasks(CHANGES) == []


@pytest.mark.parametrize("has_left", [False, True])
async def test_a_reported_retirement_is_the_administrators_task_until_it_is_decided(days, has_left):
    title = "Users who may no longer be eligible"
    await days.accept(AccountProfileChanged(account_id="SAM", employment="retired"))
    assert await days.until(8) == []
    assert await days.tasks(title) == ["SAM: retired (reported 8 days ago)"]
    await days.accept(
        leaves("SAM") if has_left else AccountEligibilityKept(account_id="SAM", administrator=ADMINISTRATOR)
    )
    assert await days.tasks(title) == []


@pytest.mark.parametrize("is_link_used", [False, True])
async def test_an_address_change_returns_to_the_administrators_even_if_its_link_is_not_used(days, is_link_used):
    about = {"account_id": "SAM", "change_id": "C-1", "administrator": ADMINISTRATOR, "reason": "By phone."}
    await days.accept(AccountEmailChangeStarted(**about, new_email="new@example.org"))
    _, secret = secret_link(days.bench)
    assert await days.tasks(CHANGES) == []
    if is_link_used:
        await days.accept(AccountEmailChangeConfirmed(change_id="C-1", token=days.bench.seal(secret)))
    days.skip_to(8)
    (task,) = await days.tasks(CHANGES)
    assert ("link expired" in task) != is_link_used
    await days.accept(AccountChangeDecided(**about, decision="reject"))
    assert await days.tasks(CHANGES) == []


@pytest.mark.parametrize("has_left", [False, True])
async def test_an_untrained_officer_is_a_task_after_a_week(days, has_left):
    await days.bench.open_account(role="Local")
    days.skip_to(6)
    assert await days.tasks(TRAINING) == []
    days.skip_to(7)
    assert await days.tasks(TRAINING) == ["REG-1: approved 7 days ago"]
    training = ApprovalTrainingCompleted(
        registration_id="REG-1", administrator=ADMINISTRATOR, trained_on=days.bench.today
    )
    await days.accept(leaves("REG-1") if has_left else training)
    assert await days.tasks(TRAINING) == []


async def test_the_week_for_a_training_begins_with_the_role_that_needs_it(days):
    await days.bench.open_account(role="Medical Marijuana Registry")
    days.skip_to(40)
    form = FORM.model_copy(update=dict.fromkeys(OPTIONAL - {"phone", "agency_name", "badge_number"}))
    ids = {"account_id": "REG-1", "change_id": "C-1"}
    await days.accept(
        agency_list("robin@example.org", sent_on=days.bench.today),
        AccountRoleRequested(role="Local", applicant=form, **ids),
        AccountChangeDecided(decision="approve", administrator=ADMINISTRATOR, **ids),
    )
    days.skip_to(46)
    assert await days.tasks(TRAINING) == []
    days.skip_to(47)
    assert await days.tasks(TRAINING) == ["REG-1: approved 7 days ago"]


async def test_a_suspended_officer_is_not_promised_full_access(days):
    await days.bench.open_account(role="Local")
    training = ApprovalTrainingCompleted(
        registration_id="REG-1", administrator=ADMINISTRATOR, trained_on=days.bench.today
    )
    await days.accept(suspension(), training)
    assert days.bench.sent == []


@pytest.mark.long
@pytest.mark.parametrize("new_days", [3, 30])
async def test_the_announced_date_holds_after_the_period_is_shortened(days, new_days):
    days.set_policy(registration_expiry_days=60)
    await reach(days, "documents")
    await days.until(2)
    days.set_policy(registration_expiry_days=new_days)

    async def load_shown_date(tx):
        context = Context(tx=tx, programme=days.bench.programme, now=days.bench.now)
        return await load_registration_expiry(context, await registrations.get(tx, "REG-1"))

    assert await days.bench.store.read(load_shown_date) == days.date_of(60)
    assert await days.until(61) == [(7, REMINDER, ROBIN), (14, REMINDER, ROBIN), (60, EXPIRED, ROBIN)]
    assert "August 14" in days.emails[0].subject


async def test_a_period_that_was_wrong_for_a_day_ends_nothing(asked):
    await asked.until(4)
    asked.set_policy(registration_expiry_days=3)
    assert await asked.until(5) == [(5, LINK_ASKED, ALEX)]
    asked.set_policy(registration_expiry_days=30)
    assert (await asked.until(31))[-1] == (30, LINK_DECIDED, ROBIN)


@pytest.mark.long
@pytest.mark.parametrize("wait", ["registration", "link", "role"])
async def test_what_is_overdue_at_the_upgrade_gets_the_date_first(days, wait):
    if wait == "registration":
        await reach(days, "documents")
    elif wait == "role":
        await request_role(days, "agency_list")
    else:
        await days.bench.open_account(role=DELEGATE, supervisors=(SAM,))
        await days.accept(DelegateLinked(delegate=ROBIN, supervisor=ALEX, by="delegate"))
    await forget_waits(days)
    days.skip_to(78)
    assert [day for day, _, _ in await days.until(88)] == [79, 86]
    assert "September 9" in days.emails[0].text


@pytest.mark.parametrize(("upgrade_day", "expected"), [(16, [(30, EXPIRED)]), (27, [(28, REMINDER), (35, EXPIRED)])])
async def test_the_upgrade_repeats_a_reminder_only_if_it_moves_the_date(days, upgrade_day, expected):
    await reach(days, "documents")
    await days.until(upgrade_day)
    await forget_waits(days)
    assert [(day, name) for day, name, _ in await days.until(36)] == expected


@pytest.mark.long
async def test_old_requests_are_spread_over_several_days(days):
    for number in range(60):
        await people.open_account(days.bench.store, f"D{number}", people.DELEGATE)
    await change(
        days.bench.store,
        "INSERT INTO delegate_links (delegate_id, supervisor_id, state, asked_at) SELECT account_id, 'SAM', 'asked', "
        "'2025-01-01T00:00:00.000000Z' FROM accounts WHERE account_id LIKE 'D%'",
    )
    days.skip_to(400)
    assert 0 < len(await days.until(401)) < 60
    first_count = len(days.emails)
    assert first_count + len(await days.until(406)) == 60


async def test_nothing_is_sent_or_expires_before_the_site_goes_live(asked):
    asked.set_policy(begins_on=asked.date_of(40))
    await asked.accept(leaves("ALEX"))
    assert await asked.until(39) == []
    assert [day for day, _, _ in await asked.until(71)] == [40, 47, 54, 70]


async def test_expiration_waits_until_the_workers_have_caught_up(days):
    await reach(days, "documents")
    await days.until(29)
    bench = days.bench
    await bench.store.write(lambda tx: unprocessed.set_watermark(tx, "dispensation", bench.now))
    days.skip_to(32)
    scheduler = Scheduler(bench.store, bench.programme, lambda: bench.now, "outage")
    assert await scheduler.run_due(only=[sweeps()[days.job]]) == []
    await bench.store.write(lambda tx: unprocessed.set_watermark(tx, "dispensation", bench.now))
    assert await scheduler.run_due(only=[sweeps()[days.job]]) == [days.job]


@pytest.mark.long
@pytest.mark.parametrize(("is_replayed", "later_emails"), [(False, [(37, EXPIRED, ROBIN)]), (True, [])])
async def test_a_dead_letter_postpones_only_its_own_registration_for_a_week(days, is_replayed, later_emails):
    bench = days.bench
    (answer,) = await reach(days, "information")
    await bench.register("REG-2", email="pat@example.org")
    await days.until(29)
    with ThreadPoolExecutor(1) as threads:
        office = LateMessageOffice(bench.store, threads, bench.now, iter(range(1000, 2000)))
        bench.programme = replace(bench.programme, vault=office.processor.programme.vault)
        message_id = await office.fail(answer)
        assert await days.until(33) == [(30, EXPIRED, "pat@example.org")]
        if is_replayed:
            office.now = bench.now + timedelta(minutes=1)
            assert (await office.run_again(message_id)).status == "accepted"
    assert await days.until(38) == later_emails


@pytest.mark.long
@pytest.mark.parametrize(("has_ended", "last_state"), [(False, "sent"), (True, "discarded")])
@pytest.mark.parametrize("name", [ASKED, LINK_ASKED, INCOMPLETE])
async def test_after_a_mail_outage_only_the_newest_reminder_of_an_open_wait_is_sent(days, name, has_ended, last_state):
    await (apply_as_delegate(days) if name == ASKED else request_role(days, "supervisor"))
    await days.until(14)
    if has_ended:
        await days.accept(supervisor_decides() if name == ASKED else leaves("REG-1"))
    assert await days.deliver_late(name) == ["discarded", last_state]


@pytest.mark.long
@pytest.mark.parametrize("is_role_change", [False, True])
async def test_only_a_document_that_was_missing_restarts_the_count(days, is_role_change):
    if is_role_change:
        await days.bench.open_account(role="Medical Marijuana Registry")
        await change(days.bench.store, "DELETE FROM registration_documents WHERE registration_id = 'REG-1'")
        await days.accept(AccountRoleRequested(account_id="REG-1", change_id="C-1", role="Pharmacist", applicant=FORM))
    else:
        await reach(days, "documents")
    for day in (5, 10):
        await days.until(day)
        await days.accept(document_received("REG-1", "photo_id", f"day-{day}"))
    assert (await days.until(41))[-1] == (35, CHANGE_DECIDED if is_role_change else EXPIRED, ROBIN)


@pytest.mark.long
async def test_a_delegates_request_pauses_while_the_delegate_is_suspended(days):
    await days.bench.open_account(role=DELEGATE, supervisors=(SAM,))
    await days.accept(DelegateLinked(delegate=ROBIN, supervisor=ALEX, by="delegate"), suspension())
    assert await days.until(33) == []
    await days.accept(returns("REG-1"))
    assert await days.until(63) == [(40, LINK_ASKED, ALEX), (47, LINK_ASKED, ALEX), (63, LINK_DECIDED, ROBIN)]


@pytest.mark.parametrize(
    ("document", "has_question", "line"),
    [
        ("photo_id", True, "photo ID: the document is not legible"),
        ("other", False, "Additional document: the document"),
    ],
)
async def test_each_request_for_a_better_copy_is_emailed(days, document, has_question, line):
    bench = days.bench
    await bench.register()
    await bench.complete()
    await days.accept(document_received("REG-1", document, "blurred"), *[QUESTION] * has_question)
    await days.accept(document_judged("REG-1", "blurred", "legibility"))
    assert bench.sent == [("registration.documents_wanted", ROBIN)]
    assert line in bench.mails[0].facts["documents"][0]
    assert ("expires_on" in bench.mails[0].facts) == has_question
    if not has_question:  # The additional document does not hold up the approval.
        await days.accept(decision())


async def test_a_shorter_lifetime_of_links_does_not_lengthen_their_pause(days):
    await days.bench.register()
    days.set_policy(verification_hours=24)
    request = RegistrationVerificationRequested(registration_id="REG-1")
    days.bench.now += timedelta(minutes=3)
    await days.accept(request)
    assert (await days.bench.send(request)).code == "too_soon"
