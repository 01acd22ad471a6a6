"""Rule 20: a replayed message without a time of its own counts from its receipt."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from messages.account import AccountTermsPublished
from messages.mail import MailBounced
from store.accounts import terms
from store.messaging import bounces
from tests.helpers.late_messages import ADMINISTRATOR, START, LateMessageOffice


@pytest.fixture
def office(store):
    with ThreadPoolExecutor(1) as threads:
        yield LateMessageOffice(store, threads)


async def test_replayed_terms_do_not_replace_their_correction(office):
    publication = {"effective_on": START.date(), "administrator": ADMINISTRATOR}
    failed_id = await office.fail(AccountTermsPublished(version="2026-06", **publication))
    office.now += timedelta(minutes=1)
    await office.accept(AccountTermsPublished(version="2026-06b", **publication))
    assert (await office.run_again(failed_id)).status == "accepted"
    assert (await office.store.read(lambda tx: terms.get_current(tx, START.date()))).version == "2026-06b"


async def test_a_replayed_bounce_does_not_undo_an_operators_restoration(office):
    bounce = MailBounced(address="robin@example.org", permanence="permanent")
    failed_id = await office.fail(bounce)
    await office.accept(bounce)
    office.now += timedelta(minutes=1)
    await office.store.write(lambda tx: bounces.restore(tx, bounce.address, office.now))
    await office.run_again(failed_id)
    assert await office.store.read(lambda tx: bounces.find_suppression(tx, bounce.address)) is None
