"""Using a link that was emailed to a suppressed address after its last failure restores the address."""

from datetime import timedelta

import pytest

from handlers.outcomes import Done
from messages.account import (
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountPasswordReset,
    AccountPasswordResetRequested,
)
from messages.mail import MailBounced
from messages.session import SessionLinkOpened, SessionLinkRequested
from store.messaging import bounces
from tests.helpers.account_life import secret_link
from tests.unit.handlers.bench import HandlerBench, example_programme

KIM = "b@example.org"  # The site's settings list this address, so it gets one-time links.
MINUTE = timedelta(minutes=1)


async def request_reset(bench):
    await bench.open_account(email=KIM)
    await bench.send(AccountPasswordResetRequested(address=KIM))
    link_id, token = secret_link(bench)
    return AccountPasswordReset(reset_id=link_id, token=bench.seal(token), password=bench.seal("Other-Horse"))


async def request_entry(bench):
    await bench.send(SessionLinkRequested(address=KIM))
    link_id, token = secret_link(bench)
    return SessionLinkOpened(link_id=link_id, token=bench.seal(token), session="ab" * 32)


async def request_address(bench):
    await bench.open_account()
    await bench.send(AccountEmailChangeRequested(account_id="REG-1", new_email=KIM))
    link_id, token = secret_link(bench)
    return AccountEmailChangeConfirmed(change_id=link_id, token=bench.seal(token))


async def register(bench):
    await bench.register(email=KIM)
    return bench.email_verified()


@pytest.mark.long
@pytest.mark.parametrize("request_link", [request_reset, request_entry, request_address, register])
@pytest.mark.parametrize(("failed_after", "suppressed_count"), [(-MINUTE, 0), (MINUTE, 1)], ids=["newer", "older"])
async def test_only_a_link_that_is_newer_than_the_failure_restores(store, request_link, failed_after, suppressed_count):
    bench = HandlerBench(store, example_programme())
    use_link = await request_link(bench)
    bounced_at = bench.now + failed_after
    bench.now += 2 * MINUTE
    await bench.send(MailBounced(address=KIM, permanence="permanent", bounced_at=bounced_at))
    assert await store.read(bounces.count_suppressed) == 1
    assert isinstance(await bench.send(use_link), Done)
    assert await store.read(bounces.count_suppressed) == suppressed_count
