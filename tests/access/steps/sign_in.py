"""Users change their password, their authenticator app and their email address (rules 22, 36 and 122)."""

from base64 import b32encode
from datetime import timedelta
from typing import Any

from messages.account import (
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountFactorAdded,
    AccountFactorRemoved,
    AccountPasswordReset,
    AccountPasswordResetRequested,
    AccountPasswordSet,
)
from messages.message import Message
from tests.access import exceptions
from tests.access.cast import Account, AddressLink, Password
from tests.access.steps.step import is_active, step
from tests.access.story import Story
from tests.helpers.authenticator import generate_code
from tests.simulation.story.script import CHIEF

_RECOVERY_CODES = " ".join(f"RECOVERYCODE000{digit}" for digit in range(10))
_RESETS_PER_HOUR = 3


async def _replace_password(story: Story, account: Account, verb: str, kind: type[Message], **fields: Any) -> None:
    def end_address_changes() -> None:
        account.requested_address.value = None
        _forget_started_change(account)

    password = Password(f"Made-up{story.new_number()}!", story.site.today)
    message = story.site.write(kind, password=password.text, **fields)
    decisions = {account.password: password, account.requested_address: None}
    await story.send(f"{account} {verb} the password.", message, decisions, then=end_address_changes)


def _forget_started_change(account: Account) -> None:
    if account.change.value and account.address in account.change.value.decisions:
        account.change.value = None


@step(AccountPasswordSet, when=is_active)
async def change_password(story: Story, account: Account) -> None:
    fields = {
        "account_id": account.account_id,
        "current_password": story.maybe(account.password.value and account.password.value.text),
        "set_at": story.maybe(story.site.clock.now),
    }
    await _replace_password(story, account, "changes", AccountPasswordSet, **fields)


def _can_reset(story: Story, account: Account) -> bool:
    requests = [
        letter
        for letter in story.letters.values()
        if letter.envelope.kind == AccountPasswordResetRequested.kind and letter.receipt.at.date() == story.site.today
    ]
    return (account.is_open or account.is_applicant) and len(requests) < _RESETS_PER_HOUR


@step(AccountPasswordResetRequested, AccountPasswordReset, when=_can_reset)
async def reset_password(story: Story, account: Account) -> None:
    await story.send("", story.site.write(AccountPasswordResetRequested, address=account.address.value), is_prompt=True)
    reset_id, token = await story.site.wait_for_link(account.address.value, "reset")
    await _replace_password(story, account, "resets", AccountPasswordReset, reset_id=reset_id, token=token)


@step(AccountFactorAdded, when=lambda _, account: account.is_active and account.password.value)
async def set_up_authenticator(story: Story, account: Account) -> None:
    seed = b32encode(b"%020d" % story.new_number()).decode()
    message = story.site.write(
        AccountFactorAdded, account_id=account.account_id, seed=seed, code=generate_code(seed, story.site.clock.now),
        recovery_codes=_RECOVERY_CODES, current_password=account.password.value.text,
    )  # fmt: skip
    await story.send(f"{account} sets up an authenticator app.", message, {account.authenticator: seed})


@step(AccountFactorRemoved, when=lambda _, account: account.authenticator.value)
async def remove_authenticator(story: Story, account: Account) -> None:
    message = story.site.write(AccountFactorRemoved, account_id=account.account_id, administrator=CHIEF)
    await story.send(f"An administrator resets {account}'s MFA.", message, {account.authenticator: None})


def make_address(story: Story, account: Account) -> str:
    return f"{account.name.lower()}.{story.new_number()}@example.org"


@step(AccountEmailChangeRequested, when=is_active, weight=2)
async def request_address(story: Story, account: Account) -> None:
    site, address = story.site, make_address(story, account)
    message = site.write(AccountEmailChangeRequested, account_id=account.account_id, new_email=address)

    def note_link() -> None:
        account.address_link = AddressLink(address, site.clock.now)

    await story.send(
        f"{account} asks to move to {address}.", message, {account.requested_address: address}, then=note_link
    )


def _has_address_link(story: Story, account: Account) -> bool:
    if not (account.is_active and account.requested_address.value):
        return False
    received_at = story.site.clock.now + timedelta(seconds=1)  # Each message takes a second to arrive.
    return not exceptions.has_link_expired(account.address_link.sent_at, received_at)


@step(AccountEmailChangeConfirmed, when=_has_address_link, weight=8)
async def confirm_address(story: Story, account: Account) -> None:
    address = account.requested_address.value
    change_id, token = story.site.find_link(address, "confirm-address")

    def use_link() -> None:
        account.requested_address.value = None
        _forget_started_change(account)

    message = story.site.write(AccountEmailChangeConfirmed, change_id=change_id, token=token)
    await story.send(f"{account} confirms the address {address}.", message, {account.address: address}, then=use_link)
