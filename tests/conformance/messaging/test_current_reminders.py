"""A reminder is still true when it is sent, also after an outage of the mail server."""

import json
from datetime import date
from functools import partial

import pytest

from handlers.outcomes import Done
from messages.account import AccountPasswordReset, AccountPasswordResetRequested, AccountPasswordSet
from notifier.transport import Temporary
from store.accounts import credentials, delegates
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from tests.helpers.account_life import ROBIN, csp, log_in, secret_link
from tests.helpers.databases import change, rows
from tests.helpers.people import DELEGATE, PRESCRIBER, example_renderer, link, open_account
from tests.helpers.records import know_drugs
from tests.helpers.reminders import DAY, UNREACHABLE, Practice
from tests.unit.handlers.bench import DOCUMENTS, HandlerBench, document_judged, document_received, example_programme

FRIDAY, SATURDAY, SUNDAY, MONDAY, TUESDAY = (date(2026, 6, day) for day in range(12, 17))
REVIEW = "review.due_digest"
ALERT = "review.alert_digest"
PASSWORD_WARNING = "account.password_expiring"


@pytest.fixture
async def practice(store):
    await know_drugs(store)
    await open_account(store, "DR-1", dea="AS1234563")
    practice = Practice(HandlerBench(store, example_programme()))
    practice.set_clock(FRIDAY - DAY, 12)
    return practice


async def run_outage(practice, first_on, last_on, *jobs):
    practice.server.failure = UNREACHABLE
    assert await practice.run_days(first_on, last_on, *jobs) == {}
    practice.server.failure = None


async def set_password_expiry(practice, expires_on, account_id="DR-1"):
    statement = f"UPDATE accounts SET password_expires_on = '{expires_on}' WHERE account_id = '{account_id}'"
    await change(practice.store, statement)


async def set_credential_expiry(practice, expires_on):
    """Report the expiration date of the prescriber's CSP registration, as the licensing system does."""
    await practice.store.write(lambda tx: credentials.set_number(tx, "DR-1", "csp", "CSP.1"))
    assert isinstance(await practice.bench.send(csp(expires_on=expires_on)), Done)


async def discard_other_emails(practice, notice):
    await change(practice.store, f"UPDATE outbox SET state = 'discarded' WHERE name <> '{notice}'")


async def test_after_an_outage_a_prescriber_gets_one_reminder_with_current_counts(practice):
    await practice.treat("ROBIN", due_on=FRIDAY)
    await practice.treat("KIM", due_on=SATURDAY)
    await run_outage(practice, FRIDAY, MONDAY, "review_due")
    assert await practice.deliver(MONDAY, 14) == ["2 PMP reviews overdue, the oldest since June 12"]
    assert await practice.states(REVIEW) == ["discarded", "discarded", "sent"]
    assert not await practice.has_mail_held_alert()


@pytest.mark.parametrize(("role", "state"), [("Pharmacist", "discarded"), (PRESCRIBER, "sent")])
async def test_waiting_emails_for_prescribers_follow_a_change_of_role(practice, role, state):
    await practice.treat("ROBIN", due_on=FRIDAY)
    await practice.run_jobs(FRIDAY, "review_due")
    facts = {"name": "Sam", "alert_count": 1}
    alerts = [
        OutgoingMessage("mail", ALERT, "dr-1@example.org", facts, key=f"{ALERT}:DR-1:{FRIDAY - days * DAY}")
        for days in (2, 1)
    ]
    await practice.store.write(lambda tx: outbox.stage_all(tx, alerts, practice.bench.now))
    await change(practice.store, f"UPDATE accounts SET role = '{role}'")
    await practice.deliver(FRIDAY)
    assert await practice.states(REVIEW) == [state]
    assert await practice.states(ALERT) == [state, state]


@pytest.mark.parametrize("role", ["Medical Resident with Prescriptive Authority", PRESCRIBER])
async def test_a_reminder_offers_a_delegate_only_to_a_role_with_delegates(practice, role):
    await practice.treat("ROBIN", due_on=FRIDAY)
    await practice.run_jobs(FRIDAY, "review_due")
    await change(practice.store, f"UPDATE accounts SET role = '{role}'")
    await practice.deliver(FRIDAY)
    (email,) = practice.server.previews
    assert ["delegate" in part for part in (email.text, email.html)] == [role == PRESCRIBER] * 2


async def test_a_waiting_reminder_is_recounted_and_is_the_only_one_of_its_day(practice):
    await practice.treat("ROBIN", due_on=SATURDAY)
    await run_outage(practice, FRIDAY, SUNDAY, "review_due")
    assert await practice.deliver(MONDAY, 5) == ["1 PMP review overdue since June 13"]
    ((facts,),) = await rows(practice.store, f"SELECT facts FROM outbox WHERE name = '{REVIEW}'")
    assert json.loads(facts) == {
        "name": "Sam Sample DR-1",
        "due_count": 0,
        "overdue_count": 1,
        "due_today": 0,
        "earliest_due_on": "2026-06-13",
    }
    assert await practice.run_days(MONDAY, MONDAY + 7 * DAY, "review_due") == {
        MONDAY + 7 * DAY: ["1 PMP review overdue since June 13"]
    }


async def test_a_reminder_outlasts_its_deadline_while_nothing_runs(practice):
    await practice.treat("ROBIN", due_on=SATURDAY)
    await practice.run_jobs(SATURDAY, "review_due")
    practice.server.failure = UNREACHABLE
    await practice.deliver(SATURDAY + 20 * DAY)
    practice.server.failure = None
    assert await practice.deliver(SATURDAY + 21 * DAY) == ["1 PMP review overdue since June 13"]


async def test_a_true_reminder_that_the_server_keeps_rejecting_alerts_the_operator(practice):
    await practice.treat("ROBIN", due_on=SATURDAY)
    await practice.run_jobs(SATURDAY, "review_due")
    practice.server.failure = Temporary(450, "4.2.1 mailbox busy")
    await practice.deliver(MONDAY)
    assert not await practice.has_mail_held_alert()
    await practice.deliver(SATURDAY + 15 * DAY)
    assert await practice.has_mail_held_alert()


@pytest.mark.long
@pytest.mark.parametrize("is_projected", [True, False])
@pytest.mark.parametrize(
    ("reviewed", "subjects"), [(["ROBIN"], ["1 PMP review overdue since June 12"]), (["ROBIN", "KIM"], [])]
)
async def test_reviews_made_while_the_reminder_waits_are_not_counted(practice, reviewed, subjects, is_projected):
    await practice.treat("ROBIN", due_on=FRIDAY)
    await practice.treat("KIM", due_on=FRIDAY)
    await run_outage(practice, FRIDAY, SATURDAY, "review_due")
    for first_name in reviewed:
        await practice.review(first_name)
    if is_projected:
        await practice.project()
    assert await practice.deliver(SUNDAY) == subjects
    assert not await practice.has_mail_held_alert()


async def test_a_suspended_prescriber_gets_no_waiting_reminder(practice):
    await practice.treat("ROBIN", due_on=FRIDAY)
    await set_password_expiry(practice, MONDAY)
    await practice.run_jobs(FRIDAY, "review_due", "password_expiry")
    await change(practice.store, "UPDATE accounts SET state = 'suspended'")
    assert await practice.deliver(FRIDAY) == []


async def test_a_reminder_waits_while_another_relay_sends_an_earlier_one(practice):
    await practice.treat("ROBIN", due_on=SUNDAY)
    await practice.run_jobs(SUNDAY, "review_due")
    await practice.run_jobs(MONDAY, "review_due")
    await change(
        practice.store,
        f"UPDATE outbox SET state = 'handed_over', leased_by = 'other', leased_until = '2027' WHERE key LIKE '%{SUNDAY}'",
    )
    assert await practice.deliver(MONDAY) == []
    assert await practice.states(REVIEW) == ["handed_over", "due"]


async def test_without_an_outage_each_day_has_its_password_warning(practice):
    await set_password_expiry(practice, MONDAY)
    assert await practice.run_days(SATURDAY, TUESDAY, "password_expiry") == {
        SATURDAY: ["Change your password before June 15"],
        SUNDAY: ["Change your password today"],
        MONDAY: ["Your password has expired"],
    }


@pytest.mark.parametrize(
    ("expires_on", "subject"),
    [(MONDAY, "Your password has expired"), (TUESDAY, "Change your password today")],
)
async def test_the_password_warning_of_an_earlier_day_is_not_sent(practice, expires_on, subject):
    await set_password_expiry(practice, expires_on)
    await run_outage(practice, FRIDAY, SUNDAY, "password_expiry")
    assert await practice.deliver(MONDAY, 5) == []
    assert await practice.run_days(MONDAY, MONDAY, "password_expiry") == {MONDAY: [subject]}
    assert not await practice.has_mail_held_alert()


async def change_password(bench):
    return await bench.send(AccountPasswordSet(account_id="REG-1", password=bench.seal("Another-Horse")))


async def reset_password(bench):
    await bench.send(AccountPasswordResetRequested(address=ROBIN))
    reset_id, secret = secret_link(bench)
    message = AccountPasswordReset(reset_id=reset_id, token=bench.seal(secret), password=bench.seal("Another-Horse"))
    return await bench.send(message)


@pytest.mark.long
@pytest.mark.parametrize("set_new_password", [change_password, reset_password])
@pytest.mark.parametrize(("expires_on", "notice"), [(MONDAY, PASSWORD_WARNING), (FRIDAY, "account.password_expired")])
async def test_no_expiry_email_is_sent_after_the_password_has_changed(practice, set_new_password, expires_on, notice):
    practice.set_clock(FRIDAY - 80 * DAY, 12)
    await practice.bench.open_account()
    await set_password_expiry(practice, expires_on, "REG-1")
    await practice.run_jobs(FRIDAY, "password_expiry")
    assert isinstance(await set_new_password(practice.bench), Done)
    await discard_other_emails(practice, notice)
    assert await practice.deliver(FRIDAY) == []
    assert await practice.states(notice) == ["discarded"]


async def test_the_warning_of_a_sign_in_after_midnight_is_dropped_when_the_password_changes(practice):
    practice.set_clock(FRIDAY - 85 * DAY, 12)
    await practice.bench.open_account()
    practice.set_clock(FRIDAY, 1)
    await log_in(practice.bench)
    await change_password(practice.bench)
    await discard_other_emails(practice, PASSWORD_WARNING)
    assert await practice.deliver(FRIDAY) == []
    assert await practice.states(PASSWORD_WARNING) == ["discarded"]


@pytest.mark.parametrize(("delivered_on", "days_left"), [(FRIDAY, 14), (MONDAY, 11)])
async def test_a_combined_email_loses_only_its_outdated_parts(practice, delivered_on, days_left):
    await practice.treat("ROBIN", due_on=FRIDAY)
    await set_password_expiry(practice, TUESDAY)
    await set_credential_expiry(practice, FRIDAY + 14 * DAY)
    await practice.run_jobs(FRIDAY, "review_due", "password_expiry", "credential_expiry")
    facts = {"name": "Sam", "alert_count": 1}
    alert = OutgoingMessage("mail", "review.alert_digest", "dr-1@example.org", facts, key="alert")
    await practice.store.write(lambda tx: outbox.stage_all(tx, [alert], practice.bench.now))
    await practice.review("ROBIN")
    await set_password_expiry(practice, FRIDAY + 90 * DAY)
    await run_outage(practice, FRIDAY, delivered_on)
    assert await practice.deliver(delivered_on, 14) == ["You have 2 SPMP tasks to complete"]
    (email,) = practice.server.previews
    assert "1 new clinical alert to review" in email.text
    assert f"{days_left} days left" in email.text
    assert not await practice.has_mail_held_alert()


@pytest.mark.parametrize(("expires_on", "delivered_on"), [(date(2028, 2, 28), FRIDAY), (SATURDAY, SATURDAY)])
async def test_no_credential_warning_is_sent_after_a_renewal_or_the_expiration(practice, expires_on, delivered_on):
    await set_credential_expiry(practice, SATURDAY)
    await practice.run_jobs(FRIDAY, "credential_expiry")
    practice.set_clock(FRIDAY, 6, 10)
    await set_credential_expiry(practice, expires_on)
    assert await practice.deliver(delivered_on) == []
    assert await practice.states("credential.expiring") == ["discarded"]


@pytest.mark.parametrize(("is_confirmed", "state"), [(True, "discarded"), (False, "sent")])
async def test_a_supervisor_is_not_reminded_of_a_confirmed_list_of_delegates(practice, is_confirmed, state):
    await open_account(practice.store, "LEE", DELEGATE)
    await link(practice.store, "LEE", "DR-1")
    await practice.run_jobs(FRIDAY, "delegate_roster")
    if is_confirmed:
        await practice.store.write(lambda tx: delegates.confirm(tx, "DR-1", now=practice.bench.now))
    await practice.deliver(FRIDAY)
    assert await practice.states("delegate.roster_due") == [state]


@pytest.mark.parametrize(("is_completed", "last_state"), [(True, "discarded"), (False, "sent")])
async def test_an_applicant_gets_only_the_newest_reminder_and_none_after_completing(practice, is_completed, last_state):
    practice.set_clock(FRIDAY - 14 * DAY, 12)
    await practice.bench.register()
    await practice.bench.send(practice.bench.email_verified())
    await discard_other_emails(practice, "registration.reminder")
    await practice.run_jobs(FRIDAY - 7 * DAY, "registration_ageing")
    await practice.run_jobs(FRIDAY, "registration_ageing")
    if is_completed:
        for document in DOCUMENTS:
            await practice.bench.send(document_received("REG-1", document))
            await practice.bench.send(document_judged("REG-1", document))
    await practice.deliver(FRIDAY)
    assert await practice.states("registration.reminder") == ["discarded", last_state]


async def test_a_pharmacy_gets_only_the_current_reminder_of_open_errors(practice):
    notice = "submission.error_reminder"
    facts = example_renderer().template(notice).sample
    for day in (FRIDAY, SUNDAY, MONDAY):
        practice.set_clock(day, 7)
        reminder = OutgoingMessage("mail", notice, "files@example.org", facts, key=f"{notice}:{day}:files@example.org")
        await practice.store.write(partial(outbox.stage_all, staged=[reminder], now=practice.bench.now))
        if day == SUNDAY:
            assert await practice.deliver(MONDAY, 5) == []
    assert len(await practice.deliver(MONDAY, 7)) == 1
    assert await practice.states(notice) == ["discarded", "discarded", "sent"]
