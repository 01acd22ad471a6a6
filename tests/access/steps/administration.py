"""Administrators decide about accounts and their eligibility (rules 8, 20 and 22)."""

from datetime import date, timedelta
from typing import Any

from messages.account import (
    AccountDeactivated,
    AccountEligibilityKept,
    AccountProfileChanged,
    AccountReinstated,
    AccountRevoked,
    AccountSuspended,
)
from messages.approval import ApprovalFollowedUp
from messages.message import Message
from tests.access.bans import ACCESS_TASKS, list_bans
from tests.access.cast import Account
from tests.access.steps.step import is_open, step
from tests.access.story import Story
from tests.access.values import ACTIVE, Standing
from tests.simulation.story.script import CHIEF


async def _withdraw_access(
    story: Story, account: Account, text: str, kind: type[Message], standing: Standing, **fields: Any
) -> None:
    def end_task() -> None:
        account.has_reported_leaving.value &= standing.until != date.max  # A short suspension decides nothing.

    message = story.site.write(kind, account_id=account.account_id, administrator=CHIEF, ground="other", **fields)
    await story.send(text, message, {account.standing: standing}, then=end_task)


@step(AccountSuspended, when=lambda _, account: account.is_open or account.is_applicant, weight=2)
async def suspend(story: Story, account: Account) -> None:
    days = story.choose(None, 2, 5, 20)
    until = story.site.today + timedelta(days=days) if days else None
    text = f"An administrator suspends {account}" + (f" for {days} days." if days else ".")
    standing = Standing("suspended", until or date.max)
    await _withdraw_access(story, account, text, AccountSuspended, standing, until=until)


@step(AccountRevoked, when=lambda _, account: account.exists and account.standing.value.state != "revoked")
async def revoke(story: Story, account: Account) -> None:
    await _withdraw_access(story, account, f"An administrator revokes {account}.", AccountRevoked, Standing("revoked"))


@step(AccountDeactivated, when=is_open)
async def deactivate(story: Story, account: Account) -> None:
    text = f"An administrator deactivates {account}."
    await _withdraw_access(story, account, text, AccountDeactivated, Standing("deactivated"))


def _can_be_reinstated(story: Story, account: Account) -> bool:
    is_replaced = any(other.is_open or other.is_applicant for other in story.cast.list_namesakes(account))
    return account.exists and account.standing.value != ACTIVE and not is_replaced


@step(AccountReinstated, when=_can_be_reinstated, weight=6)
async def reinstate(story: Story, account: Account) -> None:
    message = story.site.write(AccountReinstated, account_id=account.account_id, administrator=CHIEF)
    await story.send(f"An administrator reinstates {account}.", message, {account.standing: ACTIVE})


@step(AccountProfileChanged, when=is_open)
async def change_profile(story: Story, account: Account) -> None:
    name, value = story.choose(("employment", "retired"), ("role", "given_up"), ("phone", "860-555-0199"))
    message = story.site.write(AccountProfileChanged, account_id=account.account_id, **{name: value})
    decisions = {account.phone: value} if name == "phone" else {account.has_reported_leaving: True}
    await story.send(f"{account} changes the profile's {name} to {value}.", message, decisions)


def _is_in_question(story: Story, account: Account) -> bool:
    return account.has_reported_leaving.value or story.cast.has_left_roster(account)


@step(AccountEligibilityKept, when=_is_in_question)
async def keep_eligible(story: Story, account: Account) -> None:
    """The message names no reason, so it answers every doubt that was raised before it arrives."""
    message = story.site.write(AccountEligibilityKept, account_id=account.account_id, administrator=CHIEF)
    decisions = {account.has_reported_leaving: False, account.is_kept_without_roster: True}
    await story.send(f"An administrator confirms that {account} is still eligible.", message, decisions)


def _is_unverified(story: Story, account: Account) -> bool:
    return account.is_active and bool(list_bans(story, account) - account.verified_bans)


@step(when=_is_unverified, weight=3)
async def verify_access(story: Story, account: Account) -> None:
    entries = [entry for entry in await story.site.list_entries(ACCESS_TASKS) if entry.reference == account.account_id]
    if entries:
        tasks = tuple({"key": entry.task, "newest": entry.newest} for entry in entries)
        message = story.site.write(ApprovalFollowedUp, section=ACCESS_TASKS, tasks=tasks, administrator=CHIEF)
        await story.send(f"An administrator lets {account} keep the access.", message, is_prompt=True)
        account.verified_bans = list_bans(story, account)
