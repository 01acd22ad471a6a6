"""A patient report warns of fills that our own failure holds, and the operator is told why (rule 90)."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import date, timedelta

import pytest

from handlers.context import Context
from handlers.history.contents.completeness import assess_completeness
from handlers.history.contents.report import ReportRequest, build_report
from handlers.operations.status_snapshot import take_snapshot
from handlers.operations.sweeps import dead_letter_owners
from handlers.secrets import Vault, new_private_key
from handlers.sweeps import run_in_pages
from messages.codec import encode
from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded, DispensationZeroReported
from messages.dispenser import DispenserRegistered
from messages.envelope import Envelope
from store.messaging import dead_letters
from store.operations.audit import Operator
from tests.helpers.asap_writer import write_zero_report
from tests.helpers.databases import change, rows
from tests.helpers.late_messages import LateMessageOffice
from tests.helpers.pharmacy_files import CREATED, PHARMACY, as_test, dispensing, file
from workers.consumer.attempt import Attempt, Dead
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor

MARIA = ("Maria", "Example", "1980-01-02")
PAT, LEE, DEA = "pat@example.org", "lee@example.org", "AB1234563"
DAY = date(2026, 6, 12)
BODY = file("T1", dispensing())
FILE = DispensationFileSubmitted(body=BODY)


def pharmacy(dea, contact, **fields):
    return DispenserRegistered(
        dea=dea, contact_email=contact, name="ELM", dispenser_kind="pharmacy", submitters=("portal",), **fields
    )


@pytest.fixture
async def worker(office):
    await office.fills(*MARIA, number=2)
    await office.read_all()
    with ThreadPoolExecutor(1) as threads:
        worker = LateMessageOffice(office.store, threads, office.now)
        await worker.accept(pharmacy(DEA, PAT), pharmacy("BB5851197", LEE))
        yield worker


async def request_report(office, worker):
    office.now = worker.now + timedelta(seconds=1)
    return (await office.ask("ADA", *MARIA)).report


async def count_warnings(office, worker):
    """Return the numbers of cautions and of operator alerts about held fills."""
    report = await request_report(office, worker)
    snapshot = await office.store.read(lambda tx: take_snapshot(tx, office.programme.policy, office.now))
    alerts = [
        alert for alert in snapshot.alerts if "reports warn that fills" in alert.detail and alert.urgency == "now"
    ]
    return [caution.code for caution in report.cautions].count("records_held"), len(alerts)


@pytest.mark.parametrize("message", [FILE, DispensationFileUploaded(contact=PAT, content=BODY)])
async def test_a_dead_letter_is_a_caution_until_its_replay_succeeds(office, worker, message, monkeypatch):
    message_id = await worker.fail(message)
    assert await count_warnings(office, worker) == (1, 1)
    times = {"now": worker.now, "gives_up_at": worker.now + timedelta(days=1)}
    await office.store.write(lambda tx: dead_letters.replay(tx, 1, operator=Operator("kim"), reason="", **times))
    with monkeypatch.context() as broken:
        broken.setattr(Processor, "prepare", None)
        assert await DeferredProcessor(worker.processor, 120).run_once() == 1
    assert await count_warnings(office, worker) == (1, 1)
    await worker.run_again(message_id)
    assert await count_warnings(office, worker) == (0, 0)


@pytest.mark.parametrize("message", [FILE, DispensationFileUploaded(contact=PAT, content=BODY)])
async def test_a_replay_without_the_key_keeps_the_caution_and_can_be_repeated(office, worker, message):
    message_id = await worker.fail(message)
    programme = worker.processor.programme
    worker.processor.programme = replace(programme, vault=Vault({"new": new_private_key()}))
    reply = await worker.run_again(message_id)
    assert (reply.status, reply.code) == ("failed", "body_sealed")
    assert await count_warnings(office, worker) == (1, 1)
    worker.processor.programme = programme
    assert (await worker.run_again(message_id)).status == "accepted"
    assert await count_warnings(office, worker) == (0, 0)


async def test_an_expired_file_is_a_caution_and_its_sender_is_told(office, worker):
    upload = DispensationFileUploaded(contact=PAT, content=BODY)
    attempt = Attempt([Envelope("late", upload.kind, "portal", *encode(upload))], worker.now)
    await worker.processor.store_decision(attempt, Dead(dead_letters.Reason("removed_from_queue", ""), origin="broker"))
    assert await count_warnings(office, worker) == (1, 1)
    assert await rows(office.store, "SELECT no FROM outbox WHERE name = 'submission.delayed'")


async def test_a_retry_is_a_caution_after_30_minutes(office, worker):
    await worker.fail(FILE, is_retried=True)
    for minutes, warnings in ((29, (0, 0)), (2, (1, 1))):
        worker.now += timedelta(minutes=minutes)
        assert await count_warnings(office, worker) == warnings


async def test_the_caution_changes_no_indicator_and_hides_no_other(office, worker):
    start = worker.now
    worker.now += timedelta(days=7)
    before = await request_report(office, worker)
    worker.now = start
    await worker.fail(FILE)
    received_at = worker.now
    worker.now += timedelta(days=7)
    after = await request_report(office, worker)
    assert [caution.code for caution in after.cautions] == ["missing_days", "records_held"]
    assert after.complete_to == received_at
    assert (after.indicators, after.assessments, after.summary) == (
        before.indicators,
        before.assessments,
        before.summary,
    )
    assert await office.store.read(lambda tx: assess_completeness(tx, None, office.now)) == (office.now, False)


async def test_an_open_error_takes_over_after_a_discard(office, worker):
    await worker.fail(FILE)
    await worker.discard_all()
    assert await count_warnings(office, worker) == (0, 0)
    (caution,) = (await request_report(office, worker)).cautions
    assert "June 12, 2026 could not be processed" in caution.text


async def test_only_our_failure_with_this_pharmacys_fills_counts(office, worker):
    zero_file = write_zero_report("4.2B", "Z1", CREATED, PHARMACY, begins_on=DAY, ends_on=DAY)
    for body in (zero_file, as_test(BODY), b"%PDF-1.7"):
        await worker.fail(DispensationFileSubmitted(body=body))
    await worker.fail(DispensationZeroReported(dispenser=DEA, from_on=DAY, to_on=DAY))
    for code, kind, sender, content_type in (
        ("dispenser_unknown", FILE.kind, "portal", FILE.content_type),
        ("delivery_limit", FILE.kind, "stranger", FILE.content_type),
        ("not_routed", "dispensation.record_submitted", "portal", "application/json"),
    ):
        attempt = Attempt([Envelope(code, kind, sender, BODY, content_type)], worker.now)
        await worker.processor.store_decision(attempt, Dead(dead_letters.Reason(code, "")))
    assert await count_warnings(office, worker) == (0, 0)
    await worker.fail(DispensationFileUploaded(contact=LEE, content=BODY))
    assert await count_warnings(office, worker) == (0, 1)


@pytest.mark.parametrize(("audience", "is_warned"), [("treating", True), ("investigator", False)])
async def test_a_held_file_reveals_no_treatment_program(office, worker, audience, is_warned):
    await worker.accept(pharmacy(DEA, PAT, facility="treatment_programme"))
    await worker.fail(FILE)
    period = (await request_report(office, worker)).period
    people = [
        patient_id for (patient_id,) in await rows(office.store, "SELECT DISTINCT patient_key FROM patient_records")
    ]
    request = ReportRequest(report_id="R", people=people, period=period, audience=audience, made_for="Bo", role="Any")
    report = await office.store.read(lambda tx: build_report(tx, request, office.programme.policy, now=office.now))
    assert ("records_held" in report.model_dump_json(), report.complete_to < office.now) == (is_warned, is_warned)


async def test_a_job_finds_the_held_fills_of_an_earlier_release(office, worker):
    await worker.fail(FILE)
    await change(office.store, "UPDATE inbox SET hold = '', owner_key = NULL")

    async def run_job(tx):
        context = Context(tx=tx, programme=worker.processor.programme, now=worker.now)
        return [page async for page in run_in_pages(dead_letter_owners, context)]

    await office.store.write(run_job)
    assert await count_warnings(office, worker) == (1, 1)
