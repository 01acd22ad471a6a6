"""Scheduled jobs learn whose messages we hold, and since when."""

from concurrent.futures import ThreadPoolExecutor
from datetime import date, timedelta

import pytest

from handlers.secrets.held_messages import load_held_registrations, load_held_submissions
from messages.delegate import DelegateDecided
from messages.dispensation import DispensationFileUploaded, DispensationUploadsDelayed, DispensationZeroReported
from messages.registration import RegistrationInformationSupplied
from store.messaging import dead_letters
from store.operations.audit import Operator
from tests.helpers.contexts import quick_vault
from tests.helpers.late_messages import LateMessageOffice

ANSWER = RegistrationInformationSupplied(registration_id="r1", answer="Yes")
ZERO_REPORT = DispensationZeroReported(dispenser="AB1234563", from_on=date(2026, 6, 1), to_on=date(2026, 6, 1))
KIM = Operator("kim")


@pytest.fixture
def office(store):
    with ThreadPoolExecutor(1) as threads:
        yield LateMessageOffice(store, threads)


async def _load(office, load, vault=None):
    return await office.store.read(lambda tx: load(tx, vault or office.processor.programme.vault))


async def _times_of_r1(office, vault=None):
    return (await _load(office, load_held_registrations, vault)).of_registration("r1", "robin@example.org")


@pytest.mark.parametrize("is_retried", [False, True])
async def test_a_failed_message_belongs_only_to_its_registration(office, is_retried):
    await office.fail(ANSWER, is_retried=is_retried)

    held = await _load(office, load_held_registrations)

    assert held.of_registration("r1", "robin@example.org") == [office.now]
    assert held.of_registration("r2", "sam@example.org") == []


async def test_a_supervisors_failed_decision_belongs_to_the_applicant(office):
    await office.fail(DelegateDecided(delegate="Robin@example.org", supervisor="lee@example.org", decision="approve"))

    assert await _times_of_r1(office) == [office.now]


async def test_a_message_that_waits_for_its_prerequisite_is_not_held(office):
    assert (await office.reply(await office.send(ANSWER))).status == "waiting"

    assert await _times_of_r1(office) == []


async def test_a_replayed_message_is_held_since_its_first_receipt(office):
    await office.fail(ANSWER)
    later = office.now + timedelta(days=2)
    await office.store.write(
        lambda tx: dead_letters.replay(tx, 1, operator=KIM, reason="", now=later, gives_up_at=later)
    )

    assert await _times_of_r1(office) == [office.now]


async def test_a_discarded_message_is_not_held(office):
    await office.fail(ANSWER)
    await office.store.write(lambda tx: dead_letters.discard(tx, 1, operator=KIM, reason="", now=office.now))

    assert await _times_of_r1(office) == []


async def test_a_body_that_cannot_be_decrypted_names_no_registration(office):
    await office.fail(ANSWER)

    assert await _times_of_r1(office, quick_vault()) == []


async def test_a_submission_belongs_to_its_contact_or_else_to_its_sender(office):
    await office.fail(ZERO_REPORT)
    reported_at = office.now
    await office.fail(DispensationFileUploaded(contact="Pat@example.org", content=b"TH"))
    uploaded_at = office.now
    await office.fail(DispensationUploadsDelayed(server="sftp-1", complete_files=1, unfinished_files=0))

    held = await _load(office, load_held_submissions)

    assert held.of_submitters(["portal"]) == [reported_at]
    assert held.of_submitters(["vendor"], ["pat@example.org"]) == [uploaded_at]
    assert held.of_submitters(["vendor"], ["lee@example.org"]) == []
