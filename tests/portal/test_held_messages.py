"""Users see that we hold their message, and learn how the wait ends."""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import patch

import pytest

from handlers import registry
from messages.errors import Unanswered
from store.operations.audit import Operator
from tests.helpers.queue_delays import sample_queues
from tests.portal.in_process import portal_in
from tests.portal.people import ADMIN
from tests.portal.pharmacies import pharmacy, upload
from workers.operator_tools.discards import Discarder
from workers.operator_tools.operator_actions import Decision

pytestmark = pytest.mark.long


@pytest.fixture
async def portal(tmp_path):
    async with portal_in(tmp_path, programme={"retry_attempts_max": 1}) as portal:
        yield portal


def failing(kind):
    return patch.dict(registry.registered, {kind: replace(registry.handlers()[kind], handle_all=None)})


async def discard(portal, *numbers):
    discarder = Discarder(portal.store, portal.processor.programme)
    decision = Decision(Operator("kim", audit_keys=portal.processor.programme.audit_keys), "A test.", portal.clock)
    assert [result async for result in discarder.perform(numbers, decision)] == [(number, True) for number in numbers]
    portal.clock.later(minutes=3)


async def test_a_pharmacy_sees_its_held_files_and_gets_one_email_about_their_discard(portal):
    person = await portal.person("Pharmacist")
    own, browser = await pharmacy(portal, email=person.email), await portal.browser(person)
    files = [own.file(number, own.record(number)) for number in "12"]
    with failing("dispensation.file_uploaded"):
        for file in files:
            await upload(browser, file)
    assert (browser.title, browser.errors) == ("Submission received, validation pending", [])
    assert (await browser.open("/reports")).text.count("Received, not yet processed") == 2

    await discard(portal, 1, 2)
    email = await portal.mail(person.email, "could not process 2 of your submissions")
    assert email.text.count("unchanged") == 2
    await browser.open("/reports")
    assert "have discarded it" in browser.text and "not yet processed" not in browser.text

    for file in files:
        await upload(browser, file)
    assert "There are no records to correct" in (await browser.open("/reports")).text


async def open_revocation(portal, author=None):
    doctor, admin = await portal.person(), await portal.browser(author or await portal.person(ADMIN))
    await admin.open(f"/admin/accounts/{doctor.id}")
    return doctor, await admin.follow("Revoke access")


async def test_a_failed_revocation_leads_the_dashboard_and_its_author_learns_of_a_discard(portal):
    author = await portal.person(ADMIN)
    doctor, admin = await open_revocation(portal, author)
    with failing("account.revoked"):
        await admin.press("Revoke access", {"Reason": "Other"})
    assert "Your request is waiting" in admin.text and "try again" not in admin.text
    await admin.open("/admin/today")
    task = admin.main.all("section")[0].text
    assert f"{doctor.name}: still has access, because a revocation" in task and "Urgent" in task

    await discard(portal, 1)
    assert f"Account {doctor.id} still has access" in (await portal.mail(author.email, "discarded messages")).text


async def test_a_queued_revocation_is_waiting(portal, monkeypatch):
    _, admin = await open_revocation(portal)
    ask = portal.broker.ask

    async def ask_paused_queue(message, **options):
        if message.kind == "account.revoked":
            raise Unanswered("The queue is paused.")
        return await ask(message, **options)

    monkeypatch.setattr(portal.broker, "ask", ask_paused_queue)
    await admin.press("Revoke access", {"Reason": "Other"})
    assert admin.status == 202
    assert "has not taken effect yet" in admin.text and "try again" not in admin.text

    await sample_queues(portal.store, portal.clock(), {"pmp.account": portal.clock() - timedelta(hours=1)})
    await admin.open("/admin/today")
    task = admin.main.all("section")[0].text
    assert "a suspension or revocation may be waiting" in task and "Urgent" in task
