"""Today's code finishes the work that each release left in its store, on both engines."""

import json
import re
from datetime import timedelta
from functools import partial

import aio_pika
import pytest

from handlers.operations import status_snapshot
from handlers.reviews.index_check import IndexResult, check_index
from handlers.secrets.links import decrypt_links
from messages.answer import Answer
from notifier.folder import FolderTransport
from store.messaging import dead_letters
from store.messaging.recipients import RecipientRules
from store.operations import audit, overview
from tests.helpers import mail_parser
from tests.helpers.people import example_renderer
from tests.releases.stores import story
from tests.releases.stores.copies import STORES, upgraded
from workers import factory
from workers.broker.topology import EVENTS
from workers.operator_tools.write_probe import WriteProbe
from workers.relay.mail import MailSender
from workers.relay.publish import OutboxPublisher

CHANGED_NOTICES = {
    "administrators.digest", "credential.lapsed", "registration.information_wanted", "registration.received",
    "registration.email_verification", "submission.error_reminder", "submission.failed", "submission.status_report",
    "ticket.critical", "ticket.opened", "ticket.opened_administrators",
}  # fmt: skip


@pytest.mark.release_except("sqlite", "format1$", f"{STORES[-1]}$")
@pytest.mark.parametrize("name", STORES)
async def test_the_unfinished_work_of_a_release_is_finished(name, empty_store_url, amqp_url, tmp_path):
    # Release 0.17.0 itself refuses the old sealing, and a reply queue that RabbitMQ named.
    allows_old_forms = name in STORES[:17]
    async with upgraded(name, empty_store_url, tmp_path) as site:
        await _assert_intact(site)
        await _events_and_answers_leave(site, amqp_url, allows_old_forms)
        await _mails_leave(site)
        await _links_work(site)
        await _dead_letters_and_waiting_messages_take_effect(site, allows_old_forms)
        await site.project()
        assert await site.store.read(check_index) == IndexResult()
        await _patients_are_as_they_were(site)
        await _reports_reopen(site, expected=0 if name == "format1" else 5)
        await _assert_intact(site)
        await _assert_no_false_alert(site)


async def _assert_no_false_alert(site):
    """No process runs here, so sweeps and the nightly proof are late. The drugs are those of the release."""
    stored = await site.store.read(
        lambda tx: status_snapshot.take_snapshot(tx, site.settings.programme, site.clock.now)
    )
    raised = {need.name for need in (await WriteProbe(site.store).complete(stored)).alerts}
    assert raised <= {"nobody_consumes", "sweep_missed", "proof_failed", "drugs_stale"}


async def _assert_intact(site):
    keys = site.settings.keys_of_audit()

    async def verify(tx):
        return [page async for page in audit.verify(tx, keys=keys)][-1]

    trail = await site.store.read(verify)
    assert trail.rows > 100
    assert not trail.breaks
    found = await site.store.read(lambda tx: overview.reconcile(tx, keys))
    assert (found.offences, found.sums_agree) == ((), True)
    assert (await site.store.read(check_index)).problem_count == 0


async def _events_and_answers_leave(site, amqp_url, allows_old_forms):
    """Each arrives as it was stored. One answer may go to a queue that RabbitMQ named."""
    due = await site.rows("SELECT channel, facts FROM outbox WHERE channel <> 'mail' AND state = 'due'")
    assert {channel for channel, _ in due} == {"event", "answer"}
    for channel, body in due:
        assert channel == "event" or Answer.model_validate_json(body).message_id
    async with await aio_pika.connect(amqp_url) as connection:
        channel = await connection.channel()
        events = await channel.declare_queue(exclusive=True)
        await events.bind(await channel.declare_exchange(EVENTS, "topic"), "#")
        names = [f"{user}.answers" for user in ("portal", "gateway", "clerk")]
        queues = [events, *[await channel.declare_queue(name, exclusive=True) for name in names]]
        destination = events.name if allows_old_forms else "portal.answers"
        await site.rows(f"UPDATE outbox SET destination = '{destination}' WHERE destination = 'amq.gen-kept'")
        publisher = OutboxPublisher(site.store, amqp_url, site.clock, leased_by="test", lease_seconds=60)
        try:
            while await publisher.run_once():
                pass
        finally:
            await publisher.close()
        arrived = []
        for queue in queues:
            while message := await queue.get(no_ack=True, fail=False):
                arrived.append(message.body.decode())
    assert await site.rows("SELECT name, reply FROM outbox WHERE channel <> 'mail' AND state <> 'sent'") == []
    assert sorted(arrived) == sorted(body for _, body in due)


async def _mails_leave(site):
    due = await site.rows("SELECT name, destination FROM outbox WHERE channel = 'mail' AND state = 'due'")
    assert {notice for notice, _ in due} >= CHANGED_NOTICES
    folder, links = site.settings.mail_folder, partial(decrypt_links, vault=site.processor.programme.vault)
    rules = RecipientRules(1000, frozenset())
    sender = MailSender(site.store, example_renderer(), FolderTransport(folder), site.clock, "test", 60, rules, links)
    while await sender.run_once():
        pass
    # One user was suspended and reinstated while both emails were queued, so neither is sent (rule 21).
    overtaken = [(name, recipient) for name, recipient in due if name in ("account.suspended", "account.reinstated")]
    unsent = await site.rows("SELECT name, destination, state FROM outbox WHERE channel = 'mail' AND state <> 'sent'")
    assert sorted(unsent) == sorted((name, recipient, "discarded") for name, recipient in overtaken)
    mails = [mail_parser.parsed(file.read_bytes()) for file in folder.glob("*.eml")]
    assert {mail["To"] for mail in mails} == {
        recipient for name, recipient in due if (name, recipient) not in overtaken
    }
    text = "\n".join(f"{mail['Subject']}\n{mail.get_body(('plain',)).get_content()}" for mail in mails)
    assert not re.search(r"\bNone\b|No new tasks today", text)
    assert "Action needed: 1 of 2 records rejected" in text
    for link_id, secret in site.told["links"].values():
        assert f"/{link_id}#{secret}" in text


async def _links_work(site):
    links = site.told["links"]
    for kind, field, link, more in (
        ("registration.email_verified", "registration_id", "registration", {}),
        ("account.password_reset", "reset_id", "reset", {"password": story.NEW_PASSWORD}),
        ("account.email_change_confirmed", "change_id", "address", {}),
    ):
        answer = await site.send(kind, {field: links[link][0], "token": links[link][1]} | more)
        assert answer["status"] == "accepted", answer
    assert await _can_log_in(site, "forgetful@example.org", story.NEW_PASSWORD)
    assert await _can_log_in(site, "mover@example.net", story.PASSWORD)


async def _dead_letters_and_waiting_messages_take_effect(site, allows_old_forms):
    unfinished = "SELECT message_id, state FROM inbox WHERE message_id NOT LIKE 'm-%' AND message_id NOT LIKE 'new-%'"
    before = dict(await site.rows(unfinished))
    assert sorted(before.values()) == ["dead"] * 3 + ["waiting"] * 2
    now, operator = site.clock.now, factory.build_operator(site.settings)
    replay = partial(
        dead_letters.replay, operator=operator, reason="Allowed.", now=now, gives_up_at=now + timedelta(days=1)
    )
    for (no,) in await site.rows("SELECT no FROM dead_letters WHERE state = 'open'"):
        assert await site.store.write(partial(replay, row_number=no))
    approval = {"registration_id": "undecided", "decision": "approve"} | story.ADMIN
    assert (await site.send("approval.administrator_decided", approval))["status"] == "accepted"
    await site.run_waiting()
    refused = {} if allows_old_forms else {"dead-old-sealing": "refused"}
    assert dict(await site.rows(unfinished)) == dict.fromkeys(before, "done") | refused
    assert await _can_log_in(site, "changer@example.org", story.NEW_PASSWORD) is allows_old_forms
    assert await _can_log_in(site, "undecided@example.org", story.NEW_PASSWORD)
    assert not await _can_log_in(site, "undecided@example.org", story.PASSWORD)


async def _can_log_in(site, address, password):
    answer = await site.send("account.login_attempted", {"address": address, "password": password})
    return answer.get("code") == "factor_required"  # Only the right password gets this far.


async def _patients_are_as_they_were(site):
    """The merge holds, the two persons stay apart, and the drugs are known."""
    merged = await _history(site, "RX11")
    assert merged["outcome"] == "complete"
    assert re.findall(r'"(RX\d+)"', json.dumps(merged["report"]["fills"])) in (["RX11", "RX12"], ["RX12", "RX11"])
    assert "oxycodone" in json.dumps(merged["report"]["fills"]).lower()
    apart = await _history(site, "RX13")
    assert (apart["outcome"], len(apart["persons"])) == ("choose", 2)


async def _history(site, number):
    person = {name: story.FILLS[number][0][name] for name in ("last_name", "first_name", "date_of_birth")}
    question = {"request_id": f"new-{number}", "requester": "doctor", "is_current_patient": True, "patient": person}
    return json.loads(await site.ask("history.requested", question))


async def _reports_reopen(site, expected):
    assert len(site.told["reports"]) == expected
    for request_id, report in site.told["reports"].items():
        question = {"request_id": request_id, "requester": "doctor", "reason": "A court asks for it."}
        assert await site.ask("history.report_reopened", question) == report
