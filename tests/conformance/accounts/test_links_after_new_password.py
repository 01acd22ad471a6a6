"""Rules 22, 36 and 125: a new password cancels the links that would move the account to another address."""

from dataclasses import replace

import pytest

from handlers.outcomes import Done
from messages.account import (
    AccountChangeDecided,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountEmailChangeStarted,
    AccountPasswordReset,
    AccountPasswordResetRequested,
    AccountPasswordSet,
)
from store.accounts import change_requests
from tests.helpers.account_life import ROBIN, account, secret_link
from tests.unit.handlers.bench import HandlerBench, example_programme

NEW_ADDRESS = "lee@example.org"
BY_USER = AccountEmailChangeRequested(account_id="REG-1", new_email=NEW_ADDRESS)
BY_ADMINISTRATOR = AccountEmailChangeStarted(
    account_id="REG-1", change_id="C-1", new_email=NEW_ADDRESS, reason="Lost mailbox.", administrator="a@example.org"
)


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    await bench.open_account()
    return bench


async def change_password(bench, account_id="REG-1"):
    assert isinstance(
        await bench.send(AccountPasswordSet(account_id=account_id, password=bench.seal("Other-Horse"))), Done
    )


async def reset_password(bench):
    await bench.send(AccountPasswordResetRequested(address=ROBIN))
    reset_id, secret = secret_link(bench)
    reset = AccountPasswordReset(reset_id=reset_id, token=bench.seal(secret), password=bench.seal("Other-Horse"))
    assert isinstance(await bench.send(reset), Done)


async def request_link(bench, request):
    await bench.send(request)
    return secret_link(bench)


async def open_link(bench, link):
    change_id, secret = link
    return await bench.send(AccountEmailChangeConfirmed(change_id=change_id, token=bench.seal(secret)))


@pytest.mark.long
@pytest.mark.parametrize("replace_password", [change_password, reset_password])
@pytest.mark.parametrize("address_request", [BY_USER, BY_ADMINISTRATOR], ids=["user", "administrator"])
async def test_a_new_password_cancels_the_link_but_not_a_later_one(bench, address_request, replace_password):
    link = await request_link(bench, address_request)
    await replace_password(bench)
    assert (await open_link(bench, link)).code == "link_not_valid"
    assert (await account(bench)).email == ROBIN
    assert await bench.store.read(lambda tx: change_requests.list_open(tx, "REG-1")) == []

    await open_link(bench, await request_link(bench, BY_USER))
    assert (await account(bench)).email == NEW_ADDRESS


async def test_only_the_account_s_own_new_password_cancels_its_link(bench):
    await bench.open_account("REG-2", email="max@example.org")
    link = await request_link(bench, BY_USER)
    await change_password(bench, "REG-2")
    await bench.send(AccountPasswordResetRequested(address=ROBIN))  # Anyone can ask for this.
    await open_link(bench, link)
    assert (await account(bench)).email == NEW_ADDRESS


async def test_a_change_whose_link_was_opened_is_left_to_the_second_administrator(bench):
    bench.programme = replace(bench.programme, administrators=("a@example.org", "jo@example.org"))
    await open_link(bench, await request_link(bench, BY_ADMINISTRATOR))
    await change_password(bench)
    approval = AccountChangeDecided(
        account_id="REG-1", change_id="C-1", decision="approve", administrator="jo@example.org"
    )
    assert isinstance(await bench.send(approval), Done)
    assert (await account(bench)).email == NEW_ADDRESS
