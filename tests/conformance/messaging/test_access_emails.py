"""If a suspension ends before its email is sent, neither email is sent (rules 20, 21 and 23)."""

import pytest

from messages.account import AccountDeactivated, AccountReinstated
from store.accounts import credentials
from tests.helpers.account_life import csp, suspension
from tests.helpers.databases import change, rows
from tests.helpers.people import DELEGATE, link, open_account
from tests.helpers.reminders import DAY, UNREACHABLE, Practice
from tests.unit.handlers.bench import HandlerBench, example_programme

REINSTATED = AccountReinstated(account_id="DR-1", administrator="a@example.org")


@pytest.fixture
async def practice(store):
    await open_account(store, "DR-1")
    await store.write(lambda tx: credentials.set_number(tx, "DR-1", "csp", "CSP.1"))
    return Practice(HandlerBench(store, example_programme()))


async def send(practice, *messages):
    for message in messages:
        await practice.bench.send(message)


async def states(practice, name):
    query = f"SELECT state FROM outbox WHERE channel = 'mail' AND name = '{name}' ORDER BY no"
    return [state for (state,) in await rows(practice.store, query)]


async def deliver(practice):
    return await practice.deliver(practice.bench.today + DAY)


@pytest.mark.long
@pytest.mark.parametrize("is_sent", [False, True])
@pytest.mark.parametrize(("begin", "end"), [(csp(status="lapsed"), csp()), (suspension("DR-1"), REINSTATED)])
async def test_the_user_and_the_delegate_get_both_emails_or_neither(practice, begin, end, is_sent):
    await open_account(practice.store, "AIDE", DELEGATE)
    await link(practice.store, "AIDE", "DR-1")
    await send(practice, begin)
    practice.server.failure = None if is_sent else UNREACHABLE
    assert len(await deliver(practice)) == 2 * is_sent
    practice.server.failure = None
    await send(practice, end)
    assert len(await deliver(practice)) == 2 * is_sent
    assert await states(practice, "account.reinstated") == ["sent" if is_sent else "discarded"]
    assert not await practice.has_mail_held_alert()


async def test_only_the_suspension_that_still_lasts_is_sent(practice):
    await send(practice, csp(status="lapsed"), csp(), csp(status="lapsed"))
    assert len(await deliver(practice)) == 1
    assert await states(practice, "credential.lapsed") == ["discarded", "sent"]
    await send(practice, csp())
    await deliver(practice)
    assert await states(practice, "account.reinstated") == ["discarded", "sent"]


async def test_the_reinstatement_of_a_closed_account_is_sent(practice):
    closed = AccountDeactivated(account_id="DR-1", administrator="a@example.org", ground="on_request")
    await send(practice, suspension("DR-1"), closed, REINSTATED)
    await deliver(practice)
    assert await states(practice, "account.reinstated") == ["sent"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("columns", "state"),
    [
        ("unknowns = 1", "sent"),
        ("state = 'held'", "sent"),
        ("name = 'none', state = 'sent'", "sent"),  # An import before the go-live date sends no email.
        ("state = 'claimed', leased_by = 'other', leased_until = '2099'", "due"),
    ],
)
async def test_a_user_who_may_know_of_the_suspension_is_told_of_its_end(practice, columns, state):
    await send(practice, csp(status="lapsed"), csp())
    await change(practice.store, f"UPDATE outbox SET {columns} WHERE name = 'credential.lapsed'")
    await deliver(practice)
    assert await states(practice, "account.reinstated") == [state]
