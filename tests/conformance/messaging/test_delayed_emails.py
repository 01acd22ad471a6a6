"""An email that meets a quota, an outage, a limit or a closed mailbox still reaches its reader, and is still true."""

import asyncio
from datetime import date, timedelta

import pytest
from structlog.testing import capture_logs

from messages.account import AccountEmailChangeConfirmed, AccountEmailChangeRequested, AccountPasswordResetRequested
from messages.approval import ApprovalSupervisorDecided
from notifier.transport import Accepted, Refused, Temporary
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from tests.helpers.account_life import secret_link
from tests.helpers.databases import change, rows
from tests.helpers.mail_site import UNKNOWN, MailSite, people
from tests.helpers.people import DELEGATE, example_renderer, open_account
from tests.helpers.records import know_drugs
from tests.helpers.reminders import DAY, UNREACHABLE, Practice
from tests.helpers.site import until
from tests.unit.handlers.bench import HandlerBench, example_programme

pytestmark = pytest.mark.concurrent

MONDAY = date(2026, 6, 15)
NEW_ADDRESS = "new@example.org"
QUOTA = "5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException"


@pytest.fixture
def site(store):
    return MailSite(store)


@pytest.fixture
async def practice(store):
    await know_drugs(store)
    await open_account(store, "DR-1", dea="AS1234563")
    practice = Practice(HandlerBench(store, example_programme()))
    practice.set_clock(MONDAY - 3 * DAY, 12)
    return practice


async def read_address(practice):
    [(address,)] = await rows(practice.store, "SELECT email FROM accounts")
    return address


@pytest.mark.parametrize(
    ("reply", "is_after_recipient", "state"),
    [
        (QUOTA, True, "sent"),
        ("5.4.5 Daily user sending limit exceeded", True, "sent"),
        ("5.1.90 Your message can't be sent", False, "sent"),
        ("5.7.1 Daily quota exceeded", True, "sent"),
        ("5.2.0 STOREDRV.Submission.Exception:OutboundSpamException", True, "refused"),
        ("5.3.4 The message exceeds the sending size limit", True, "refused"),
        ("5.2.2 The mailbox is over its quota", False, "refused"),
    ],
)
async def test_a_single_rejection_for_a_quota_is_retried(site, reply, is_after_recipient, state):
    site.server.results = [Refused(554, reply, is_after_recipient)]
    for address in people(3):
        await site.send(address)
        site.now += timedelta(minutes=2)
    assert await rows(site.store, "SELECT state FROM outbox ORDER BY no") == [(state,), ("sent",), ("sent",)]


async def test_a_rolling_quota_refuses_no_email(site, monkeypatch):
    """Places become free one by one, as fast as new emails come."""
    monkeypatch.setattr("workers.relay.throttling._BACKOFF_MAX_SECONDS", 0.0)
    free_places = 0

    def choose_result(_mail):
        nonlocal free_places
        if not free_places:
            return Refused(554, QUOTA, is_after_recipient=True)
        free_places -= 1
        return Accepted("250 queued")

    site.server._choose_result = choose_result
    await site.send(*people(4, "first.example.org"))
    for address in people(20):
        await site.send(address)
        free_places += 1
        site.now += timedelta(minutes=3)
    free_places += 4
    await site.send()
    assert await site.states() == {"sent": 24}


async def test_an_outage_is_logged_once_with_its_reason(site):
    site.server.results = [UNREACHABLE, UNREACHABLE, Temporary(421, "4.3.2 bo@example.org must wait")]
    with capture_logs() as lines:
        await site.send(*people(5))
    assert [(line["event"], line["log_level"], line.get("reason")) for line in lines if "server" in line["event"]] == [
        ("mail_server_away", "warning", UNREACHABLE.reply),
        ("mail_server_back", "info", None),
    ]
    assert {line["state"] for line in lines if line["event"] == "mail_settled"} == {"sent"}


async def test_a_limit_on_connections_is_not_logged_as_an_outage(site):
    site.server.results = [Accepted("250 queued"), Temporary(421, "4.7.0 Too many connections")]
    site.server.gate = asyncio.Event()
    with capture_logs() as lines:
        sending = asyncio.create_task(site.send(*people(2)))
        await until(lambda: not site.server.results, "the second email is turned away")
        site.server.gate.set()
        await sending
    assert [line["event"] for line in lines if "server" in line["event"]] == []


@pytest.mark.parametrize(
    ("notice", "states"), [("submission.status_report", {"sent": 100}), ("submission.delayed", {"sent": 90, "due": 10})]
)
async def test_rule_47_a_routine_report_waits_at_most_a_week_for_the_hourly_limit(site, notice, states):
    facts = example_renderer().template(notice).sample
    routine = {**facts, "status": "accepted"} if "status" in facts else facts
    await site.send(*["gateway@example.org"] * 100, notice=notice, facts=routine)
    site.now += timedelta(days=6)
    await site.send()
    assert await site.states() == {"sent": 60, "due": 40}
    site.now += timedelta(days=1)
    await site.send()
    assert await site.states() == states


@pytest.mark.parametrize(
    ("facts", "state"), [({}, "due"), ({"needs_review": 1}, "sent"), ({"status": "partly_accepted"}, "sent")]
)
async def test_rule_47_a_report_of_a_problem_passes_the_hourly_limit(site, facts, state):
    routine = {**example_renderer().template("submission.status_report").sample, "status": "accepted"}
    await site.send(*["gateway@example.org"] * 31, notice="submission.status_report", facts=routine)
    await site.send("gateway@example.org", notice="submission.status_report", facts=routine | facts)
    assert await rows(site.store, "SELECT state FROM outbox WHERE no > 30 ORDER BY no") == [("due",), (state,)]


async def test_rule_55_an_undeliverable_reminder_replaces_no_earlier_one(practice):
    await practice.treat("ALEX", due_on=MONDAY + DAY)
    practice.server.replies = {await read_address(practice): UNKNOWN}
    await practice.run_jobs(MONDAY, "review_due")
    await practice.deliver(MONDAY)
    await practice.run_jobs(MONDAY + DAY, "review_due")
    await change(
        practice.store, "UPDATE outbox SET state = 'refused', reply = 'undeliverable: paused' WHERE state = 'due'"
    )
    practice.server.replies = {}

    assert len(await practice.deliver(MONDAY + 2 * DAY)) == 1
    assert await practice.states("review.due_digest") == ["sent", "refused"]


@pytest.mark.parametrize("is_approved", [True, False])
async def test_rule_12_a_delayed_reminder_names_no_supervisor_who_has_approved(practice, is_approved):
    bench, supervisor = practice.bench, await read_address(practice)
    practice.set_clock(MONDAY - 7 * DAY, 12)
    await bench.register(role=DELEGATE, supervisors=(supervisor,))
    await bench.send(bench.email_verified())
    await practice.run_jobs(MONDAY, "registration_ageing")
    if is_approved:
        await bench.send(ApprovalSupervisorDecided(registration_id="REG-1", supervisor=supervisor, decision="approve"))
    await change(practice.store, "UPDATE outbox SET state = 'discarded' WHERE name <> 'registration.reminder'")

    await practice.deliver(MONDAY)

    (email,) = practice.server.previews
    assert ("to approve you as a delegate" in " ".join(email.text.split())) != is_approved


async def test_rule_22_unsent_emails_follow_an_account_to_its_new_address(practice):
    bench, old_address = practice.bench, await read_address(practice)

    async def stage(*names):
        emails = [
            OutgoingMessage("mail", name, old_address, example_renderer().template(name).sample) for name in names
        ]
        await practice.store.write(lambda tx: outbox.stage_all(tx, emails, bench.now))

    practice.server.replies = {old_address: UNKNOWN}
    practice.set_clock(MONDAY, 8)
    await stage("credential.expiring")
    await practice.deliver(MONDAY, 8)
    await stage("ticket.answered", "account.password_changed", "submission.zero_report")
    await practice.deliver(MONDAY, 9)
    await stage("review.quarter_figures", "account.password_reset")
    await bench.send(AccountEmailChangeRequested(account_id="DR-1", new_email=NEW_ADDRESS))
    change_id, secret = secret_link(bench)
    await bench.send(AccountEmailChangeConfirmed(change_id=change_id, token=bench.seal(secret)))
    await practice.deliver(MONDAY, 9, 35)

    sent = await rows(practice.store, f"SELECT name FROM outbox WHERE destination = '{NEW_ADDRESS}' AND state = 'sent'")
    moved = {name for (name,) in sent} - {"account.email_change_confirm"}
    assert moved == {"credential.expiring", "ticket.answered", "review.quarter_figures"}
    assert await MailSite(practice.store).suppressed() == {old_address}


async def test_rule_36_a_reset_email_states_when_its_link_expires(practice):
    practice.set_clock(MONDAY, 9)
    await practice.bench.send(AccountPasswordResetRequested(address=await read_address(practice)))
    (email,) = practice.bench.mails
    assert email.facts["expires_at_text"] == "Monday, June 15, 2026, 9:20 AM EDT"
    assert "will expire on January 2, 2026, 10:20 AM EST" in " ".join(
        example_renderer().preview(email.name).content.decode().replace("=\r\n", "").split()
    )
