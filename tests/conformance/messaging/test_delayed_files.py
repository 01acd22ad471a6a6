"""A file that we fail to process is reported to its sender once, and costs other users nothing."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.context import Context
from handlers.operations.sweeps import dead_letter_owners
from handlers.program.publishers import Publishers
from handlers.secrets.held_messages import load_held_submissions
from handlers.sweeps import run_in_pages
from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded
from messages.dispenser import DispenserRegistered
from store.messaging import dead_letters, deferred, held_messages
from store.operations import effects
from store.operations.audit import Operator
from tests.helpers.databases import change, rows
from tests.helpers.late_messages import LateMessageOffice
from tests.helpers.pharmacy_files import dispensing, file
from workers.consumer.deferred import DeferredProcessor, select_bulk_kinds
from workers.consumer.processor import Processor
from workers.operator_tools.rehearsal import rehearse
from workers.projection.projection import TreatmentsProjection

BODY = file("T1", dispensing())
FILE = DispensationFileSubmitted(body=BODY)
PAT, LEE = "pat@example.org", "lee@example.org"
PHARMACIES = {PAT: "AB1234563", LEE: "AS1234563"}
CRASHED = {"number": 4, "is_counted": True}


def upload(contact):
    return DispensationFileUploaded(contact=contact, content=BODY, file_name="monday.dat")


@pytest.fixture
async def office(store):
    with ThreadPoolExecutor(1) as threads:
        office = LateMessageOffice(store, threads)
        for contact, dea in PHARMACIES.items():
            details = {"name": "EXAMPLE", "dispenser_kind": "pharmacy", "submitters": ("portal",)}
            await office.accept(DispenserRegistered(dea=dea, contact_email=contact, **details))
        office.processor.programme = replace(office.processor.programme, submitters={"portal": "files@example.org"})
        yield office


async def list_told(office):
    return [
        address
        for (address,) in await rows(office.store, "SELECT destination FROM outbox WHERE name = 'submission.delayed'")
    ]


async def replay(office, number=1):
    until = office.now + timedelta(days=1)
    await office.store.write(
        lambda tx: dead_letters.replay(
            tx, number, operator=Operator("kim"), reason="", now=office.now, gives_up_at=until
        )
    )


@pytest.mark.parametrize(
    ("message", "told"), [(FILE, ["files@example.org"]), (upload(PAT), [PAT]), (upload("stranger@example.org"), [])]
)
async def test_only_an_authorized_sender_learns_of_our_failure(office, message, told):
    await office.fail(message)
    assert await list_told(office) == told


async def test_nobody_is_told_of_a_retry_or_of_a_file_that_its_sender_may_not_send(office):
    await office.fail(FILE, is_retried=True)
    office.processor.programme = replace(office.processor.programme, publishers=Publishers({}))
    await office.send(FILE, **CRASHED)
    assert await rows(office.store, "SELECT code FROM dead_letters") == [("ends_the_process",)]
    assert await list_told(office) == []


async def test_a_slow_file_names_the_limit_and_its_failed_replay_sends_no_second_email(office):
    office.processor.limit_seconds = 300.0
    reply = await office.reply(await office.send(FILE, **CRASHED))
    assert "300 seconds (PMP_HANDLER_SECONDS)" in reply.text
    await replay(office)
    await change(office.store, "UPDATE deferred SET lost_turns = 3")
    await DeferredProcessor(office.processor, 120).run_once()
    assert await rows(office.store, "SELECT state FROM dead_letters ORDER BY no") == [("replayed",), ("open",)]
    assert await list_told(office) == ["files@example.org"]

    async def list_missing(tx):
        return [missing async for missing in effects.find_missing_rows(tx, office.processor.programme.audit_keys)]

    assert await office.store.read(list_missing) == []


async def test_a_dry_run_fails_over_the_time_limit_and_counts_what_it_has_not_tried(office):
    await office.fail(FILE)
    in_time = await rehearse(office.processor, [1])
    assert (in_time.done, in_time.mails, in_time.untried) == (1, 1, 0)
    assert (await rehearse(office.processor, [1], seconds=-1)).untried == 1
    office.processor.limit_seconds = 0.0
    too_slow = await rehearse(office.processor, [1])
    assert (too_slow.done, too_slow.failed.total()) == (0, 1)


async def test_a_dry_run_names_a_file_that_would_be_only_partly_accepted(office):
    await office.fail(DispensationFileSubmitted(body=file("T1", dispensing(), dispensing("2", DSP09="many"))))
    outcome = await rehearse(office.processor, [1])
    assert (outcome.has_success, outcome.is_full_success) == (True, False)
    assert outcome.partly_accepted == {"partly_stored": 1}


async def test_files_and_other_messages_are_retried_apart(office):
    await office.fail(FILE, is_retried=True)
    await office.fail(
        DispenserRegistered(dea="BB5851197", name="NEW", dispenser_kind="pharmacy", contact_email=PAT), is_retried=True
    )
    office.now += timedelta(hours=1)
    for is_bulk, remaining in ((False, [(FILE.kind,)]), (True, [])):
        assert (
            await DeferredProcessor(office.processor, 120, kinds=select_bulk_kinds(is_wanted=is_bulk)).run_once() == 1
        )
        assert await rows(office.store, "SELECT kind FROM deferred") == remaining


async def lease(office):
    until = office.now + timedelta(minutes=2)
    return await office.store.write(lambda tx: deferred.lease(tx, now=office.now, leased_until=until, limit=1))


async def test_no_other_worker_takes_a_replayed_file_whose_parsing_outlasts_the_lease(office, monkeypatch):
    await office.fail(FILE)
    await replay(office)
    prepare = Processor.prepare
    taken = []

    async def prepare_slowly(processor, attempt):
        first_lease = await rows(office.store, "SELECT leased_until FROM deferred")
        office.now += timedelta(minutes=3)
        async with asyncio.timeout(30):
            while await rows(office.store, "SELECT leased_until FROM deferred") == first_lease:
                await asyncio.sleep(0)
        taken.extend(await lease(office))
        return await prepare(processor, attempt)

    monkeypatch.setattr(Processor, "prepare", prepare_slowly)
    await DeferredProcessor(office.processor, lease_seconds=0.1, messages_max=1).run_once()
    assert taken == []
    assert await rows(office.store, "SELECT count(*) FROM dispensations") == [(1,)]


@pytest.mark.parametrize("ending", ["attempts = attempts + 1", "leased_until = NULL"])
async def test_an_attempt_that_is_over_renews_no_lease(office, ending):
    await office.fail(FILE)
    await replay(office)
    (message,) = await lease(office)
    await change(office.store, f"UPDATE deferred SET {ending}")
    await office.store.write(lambda tx: deferred.renew(tx, message, office.now + timedelta(hours=1)))
    office.now += timedelta(minutes=3)
    assert len(await lease(office)) == 1


async def count_held(office, contact):
    vault = office.processor.programme.vault
    held = await office.store.read(lambda tx: load_held_submissions(tx, vault, [PHARMACIES[contact]]))
    return len(held.of_submitters([], [contact]))


@pytest.mark.parametrize("is_from_earlier_release", [False, True])
async def test_a_page_reads_no_other_pharmacys_failures(office, monkeypatch, is_from_earlier_release):
    await office.fail(upload(PAT))
    await office.fail(upload(PAT), is_retried=True)
    if is_from_earlier_release:
        await change(office.store, "UPDATE inbox SET owner_key = NULL")
        assert await count_held(office, PAT) == 2

        async def run_job(tx):
            context = Context(tx=tx, programme=office.processor.programme, now=office.now)
            return [page async for page in run_in_pages(dead_letter_owners, context)]

        await office.store.write(run_job)
    monkeypatch.delattr(held_messages, "load_envelope")
    assert await office.store.read(lambda tx: held_messages.list_submissions(tx, ["another owner"])) == []
    assert (await count_held(office, PAT), await count_held(office, LEE)) == (2, 0)


async def test_reports_skip_a_late_message_only_until_it_takes_effect(office):
    async def describe_late():
        (progress,) = await office.store.read(lambda tx: tx.rows("fills.unread_messages"))
        return await rows(office.store, "SELECT is_parked FROM projection_late"), progress["late_seq"] is not None

    await office.fail(FILE)
    projection = TreatmentsProjection(office.store, office.processor.programme, lambda: office.now, "one")
    while not await projection.is_done():
        await projection.run_once()
    assert await describe_late() == ([(1,)], False)
    await replay(office)
    await change(office.store, "UPDATE deferred SET lost_turns = 3")
    await DeferredProcessor(office.processor, 120).run_once()
    assert await describe_late() == ([(1,)], False)
    await replay(office, 2)
    await DeferredProcessor(office.processor, 120).run_once()
    assert await describe_late() == ([(0,)], True)
