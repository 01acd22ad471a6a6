"""A discard gives its sender a final answer, and following that answer undoes no later decision (rules 20, 46)."""

import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.accounts.digest import withdrawals_not_applied
from handlers.digest import DigestContext
from handlers.dispensing.intake import discarded
from handlers.program.publishers import Publishers
from handlers.secrets import Vault
from messages import account, dispensation
from messages.credential import CredentialChanged, CredentialRosterReceived, CspHolder
from messages.dispenser import DispenserRegistered
from messages.errors import Misconfigured
from messages.values.date_display import format_date
from store.contract import format_db_timestamp
from store.dispensing import failed_files, submissions
from store.messaging import dead_letters, inbox
from store.operations import overview, paused
from store.operations.audit import Operator
from tests.helpers import people
from tests.helpers.asap_writer import write_void
from tests.helpers.databases import change, rows
from tests.helpers.help_desk import opened
from tests.helpers.late_messages import ADMINISTRATOR, START, LateMessageOffice
from tests.helpers.pharmacy_files import CREATED, as_test, dispensing, file, json_record
from tests.helpers.queue_delays import sample_queues
from workers.consumer.answers import finalize_stored
from workers.operator_tools.discards import preview_discard

PAT, DEA = "pat@example.org", "AB1234563"
BODY = file("T1", dispensing())
FILE = dispensation.DispensationFileSubmitted(body=BODY)
UPLOAD = dispensation.DispensationFileUploaded(contact=PAT, content=BODY, file_name="monday.dat")
DOCTOR = {"account_id": "doctor", "administrator": ADMINISTRATOR}
REVOKE = account.AccountRevoked(**DOCTOR, ground="other")
OPEN_ERRORS = "SELECT dispenser FROM open_errors WHERE corrected_at IS NULL"
EMAILS = "SELECT facts FROM outbox WHERE name = 'submission.failed' ORDER BY no"


def record(number="1", **fields):
    return dispensation.DispensationRecordSubmitted.model_validate_json(json.dumps(json_record(number, **fields)))


def record_list(*numbers):
    body = {"transaction": "L1", "records": [json_record(number) for number in numbers]}
    return dispensation.DispensationRecordsSubmitted.model_validate_json(json.dumps(body))


def csp(status, **names):
    return CredentialChanged(credential="csp", status=status, **(names or {"account_id": "doctor"}))


@pytest.fixture
async def office(store):
    with ThreadPoolExecutor(1) as threads:
        await people.open_account(store, "doctor", people.PRESCRIBER)
        office = LateMessageOffice(store, threads)
        details = {"name": "EXAMPLE", "dispenser_kind": "pharmacy", "submitters": ("portal",)}
        await office.accept(DispenserRegistered(dea=DEA, contact_email=PAT, **details))
        await office.accept(csp("active", account_id="doctor", number="CSP.0012345"))
        yield office


@pytest.mark.long
@pytest.mark.parametrize(
    ("message", "advice"),
    [
        (FILE, "unchanged"),
        (UPLOAD, "unchanged"),
        (UPLOAD.model_copy(update={"is_from_form": True}), "current values"),
        (record(), "current values"),
        (record_list("1"), "current values"),
    ],
)
async def test_discarded_fills_are_awaited_until_they_are_sent_again(office, message, advice):
    violations = (await office.store.read(overview.reconcile)).offences
    message_id = await office.fail(message)
    preview = await preview_discard(office.store, office.processor.programme, [1], office.now)
    assert await rows(office.store, OPEN_ERRORS) == await rows(office.store, EMAILS) == []

    assert await office.discard_all() == preview
    reply = await office.reply(message_id)
    assert (reply.status, reply.code, preview.recipients) == ("refused", "discarded", {PAT})
    assert advice in reply.text
    assert await rows(office.store, OPEN_ERRORS) == [(DEA,)]
    assert (await office.store.read(overview.reconcile)).offences == violations

    await office.accept(message)
    assert await rows(office.store, OPEN_ERRORS) == []
    assert await rows(office.store, "SELECT state FROM dispensations") == [("active",)]


@pytest.mark.parametrize(
    ("created_at", "voided_at"),
    [(CREATED, START), (CREATED, CREATED), (START + timedelta(hours=2), START + timedelta(hours=3))],
    ids=["later", "same time", "fast clock"],
)
async def test_a_resent_file_undoes_no_later_void(office, created_at, voided_at):
    original = FILE.model_copy(update={"body": file("T1", dispensing("1"), dispensing("2"), created_at=created_at)})
    await office.fail(original)
    await office.send(FILE.model_copy(update={"body": file("T2", dispensing("1", "02"), created_at=voided_at)}))
    await office.discard_all()
    office.now += timedelta(days=1)
    await office.accept(original)
    assert await rows(office.store, "SELECT prescription_number FROM dispensations WHERE state = 'active'") == [("2",)]
    assert await rows(office.store, OPEN_ERRORS) == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("failed", "later"),
    [
        (record(), record(status="void")),
        (FILE, FILE),
        (account.AccountReinstated(**DOCTOR), REVOKE),
        (csp("active"), csp("revoked")),
    ],
)
async def test_a_superseded_message_is_not_requested_again(office, failed, later):
    message_id = await office.fail(failed)
    await office.send(later)
    assert not (await office.discard_all()).recipients
    reply = await office.reply(message_id)
    assert (reply.status, reply.code, "new message ID" in reply.text) == ("refused", "superseded", False)
    assert await rows(office.store, OPEN_ERRORS) == []


@pytest.mark.parametrize("is_discarded_first", [False, True])
async def test_a_resent_file_undoes_no_void_of_the_whole_file(office, is_discarded_first):
    await office.fail(FILE)
    if is_discarded_first:
        await office.discard_all()
    await office.send(FILE.model_copy(update={"body": write_void("4.2B", "T1", START)}))
    await office.discard_all()
    await office.send(FILE)
    assert ("active",) not in await rows(office.store, "SELECT state FROM dispensations")
    assert await rows(office.store, OPEN_ERRORS) == []


async def test_a_discard_of_an_earlier_release_is_final_but_makes_no_email(office):
    message_id = await office.fail(FILE)
    await office.store.write(lambda tx: dead_letters.discard(tx, 1, operator=Operator("kim"), reason="", now=START))
    entry = await office.store.read(lambda tx: inbox.find_message(tx, "portal", message_id))
    assert json.loads(finalize_stored(entry.answer, entry.state))["status"] == "refused"
    assert await rows(office.store, EMAILS) == []


async def test_a_series_of_discards_makes_one_email_and_a_later_one_another(office):
    for number, minutes in enumerate((0, 1.5, 1.5, 3)):
        office.now += timedelta(minutes=minutes)
        await office.fail(record(str(number)))
        await office.discard_all()
    assert [json.loads(facts)["faults_total"] for (facts,) in await rows(office.store, EMAILS)] == [3, 1]
    assert "Prescription 3, received" in (await rows(office.store, EMAILS))[1][0]


async def test_discards_that_share_an_email_are_not_reports_without_a_recipient(office):
    def count_unnotified(tx):
        return submissions.count_unnotified_files(tx, since=START, until=START + timedelta(days=1))

    for number in "12":
        await office.fail(record(number))
    await office.discard_all()
    assert await office.store.read(count_unnotified) == []


@pytest.mark.parametrize(
    ("message", "told"),
    [
        (dispensation.DispensationZeroReported(dispenser=DEA, from_on=START.date(), to_on=START.date()), {PAT}),
        (FILE.model_copy(update={"body": as_test(BODY)}), {PAT}),
        (UPLOAD.model_copy(update={"contact": "stranger@example.org"}), set()),
    ],
)
async def test_a_pharmacy_gets_no_error_unless_its_fills_are_missing(office, message, told):
    await office.fail(message)
    assert (await office.discard_all()).recipients == told
    assert (DEA,) not in await rows(office.store, OPEN_ERRORS)


async def test_a_discard_needs_the_keys_but_not_a_working_file_reader(office, monkeypatch):
    await office.fail(FILE)
    with pytest.raises(Misconfigured):
        await preview_discard(office.store, replace(office.processor.programme, vault=Vault({})), [1], office.now)
    monkeypatch.setattr(discarded, "FileReader", None)
    await office.discard_all()
    assert await rows(office.store, OPEN_ERRORS) == [(DEA,)]


@pytest.mark.parametrize(
    ("message", "statuses"),
    [(opened("T-1"), ["failed", "refused"]), (dispensation.DispensationListRequested(list="submissions"), ["failed"])],
)
async def test_the_reply_queue_gets_a_final_answer_unless_nobody_waits(office, message, statuses):
    office.reply_to = "portal.answers"
    await office.fail(message)
    await office.discard_all()
    replies = await rows(office.store, "SELECT facts FROM outbox WHERE channel = 'answer' ORDER BY no")
    assert [json.loads(reply)["status"] for (reply,) in replies] == statuses


async def list_urgent(office):
    programme = office.processor.programme
    midnight = programme.policy.day_begins(START.date())  # This is the time that the daily email sees.
    tasks = await office.store.read(
        lambda tx: withdrawals_not_applied(DigestContext(tx=tx, programme=programme, now=midnight))
    )
    return [task.identity for task in tasks.entries if task.is_urgent]


@pytest.mark.parametrize(
    ("message", "ending"),
    [
        (REVOKE, lambda office, message_id: office.run_again(message_id)),
        (account.AccountSuspended(**DOCTOR, ground="other"), lambda office, _: office.discard_all()),
        (csp("revoked"), lambda office, _: office.accept(REVOKE)),
        (csp("suspended", number="CSP.0012345"), lambda office, message_id: office.run_again(message_id)),
        (
            CredentialRosterReceived(
                as_of=START + timedelta(minutes=1),
                holders=(CspHolder(csp_number="CSP.0012345", name="Dr. Example", status="revoked"),),
            ),
            lambda office, _: office.discard_all(),
        ),
    ],
)
async def test_a_held_withdrawal_is_an_urgent_task_until_it_is_settled(office, message, ending):
    message_id = await office.fail(message)
    assert await list_urgent(office) == ["doctor"]
    await ending(office, message_id)
    assert await list_urgent(office) == []


async def test_a_renewal_or_an_unauthorized_withdrawal_is_no_task(office):
    await office.fail(csp("active"))
    await office.fail(csp("revoked", number="CSP.0099999"))
    await office.fail(REVOKE.model_copy(update={"administrator": "stranger@example.org"}))
    assert await list_urgent(office) == []
    await office.fail(csp("revoked"), is_retried=True)
    assert await list_urgent(office) == ["doctor"]
    office.processor.programme = replace(office.processor.programme, publishers=Publishers({}))
    assert await list_urgent(office) == []


@pytest.mark.parametrize(
    ("queue", "minutes", "is_paused", "is_task"),
    [
        ("pmp.account", 1, True, True),
        ("pmp.credential", 31, False, True),
        ("pmp.credential", 30, False, False),
        ("pmp.import", 600, False, False),
        ("pmp.import", 1, True, True),
        ("pmp.ticket", 600, True, False),
    ],
)
async def test_a_queue_that_may_hold_a_withdrawal_is_a_task_until_it_is_empty(
    office, queue, minutes, is_paused, is_task
):
    if is_paused:
        await office.store.write(lambda tx: paused.pause(tx, queue, operator=Operator("kim"), reason="", now=START))
    await sample_queues(office.store, START, {queue: START - timedelta(minutes=minutes)})
    assert await list_urgent(office) == ([queue] if is_task else [])
    await sample_queues(office.store, START)
    assert await list_urgent(office) == []


@pytest.mark.parametrize(("minutes", "expected"), [(30, []), (31, ["pmp.account"])])
async def test_a_queue_that_nobody_reads_is_a_task_although_it_was_empty(office, minutes, expected):
    await sample_queues(office.store, START)
    last_read_at = format_db_timestamp(START - timedelta(minutes=minutes))
    await change(office.store, f"UPDATE queue_samples SET sampled_at = '{last_read_at}' WHERE queue = 'pmp.account'")
    assert await list_urgent(office) == expected
    await sample_queues(office.store, START)
    assert await list_urgent(office) == []


async def test_a_preview_of_a_later_day_calls_no_queue_unread(office):
    await sample_queues(office.store, START - timedelta(days=7))
    assert await list_urgent(office) == []


async def list_emailed_tasks(office):
    query = f"SELECT facts FROM outbox WHERE name = 'administrators.discarded' AND destination = '{ADMINISTRATOR}'"
    return [json.loads(facts)["tasks"] for (facts,) in await rows(office.store, query)]


async def test_one_email_tells_the_administrators_what_nobody_else_will_follow_up(office):
    await people.open_account(office.store, "pat", "Pharmacist")
    for message in (UPLOAD, UPLOAD, REVOKE, csp("active"), opened("T-1")):
        await office.fail(message)
    await office.accept(REVOKE.model_copy(update={"account_id": "pat"}))
    assert (await office.discard_all()).recipients == {ADMINISTRATOR, "b@example.org"}
    ((access, fills),) = await list_emailed_tasks(office)
    assert access.startswith("Account doctor still has access, because a revocation")
    assert fills.startswith(f"Call EXAMPLE ({DEA})")


async def test_the_administrators_hear_of_an_unreadable_file_whose_sender_has_no_address(store):
    with ThreadPoolExecutor(1) as threads:
        office = LateMessageOffice(store, threads)
        await office.fail(FILE.model_copy(update={"body": BODY[:80]}))
        await office.discard_all()
    ((task,),) = await list_emailed_tasks(office)
    assert task.startswith("Call the data submitter portal")
    assert f"each discarded submission of {format_date(START.date())}" in task


async def test_a_discarded_withdrawal_needs_no_email_if_it_was_unauthorized_or_the_access_has_ended(office):
    await office.fail(REVOKE.model_copy(update={"administrator": "stranger@example.org"}))
    await office.discard_all()
    await office.fail(csp("revoked"))
    await office.accept(REVOKE)
    await office.discard_all()
    assert await list_emailed_tasks(office) == []


async def test_discarded_records_are_not_compared_with_each_other_but_one_resend_settles_all(office, monkeypatch):
    for _ in range(2):
        await office.fail(record())
    with monkeypatch.context() as patch:
        patch.setattr(failed_files, "load_open", None)
        await office.discard_all()
    assert (DEA,) in await rows(office.store, OPEN_ERRORS)
    await office.accept(record())
    assert await rows(office.store, OPEN_ERRORS) == []
