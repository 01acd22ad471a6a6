"""Changes that a user reports: name, workplace, employment and e-mail address (rule 22)."""

from __future__ import annotations

from datetime import timedelta

from handlers.accounts.current_password import check_current, compare_current, read_current
from handlers.accounts.passwords import CheckedPassword, open_sealed
from handlers.accounts.suspensions import record
from handlers.context import HandlerContext, PrepareContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.dates import moment_text
from handlers.registry import handles
from handlers.rights.users import check_address_free, held_account
from handlers.secrets.links import Link, is_secret_of, new_link
from messages.account import (
    AccountEligibilityKept,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountProfileChanged,
)
from messages.message import normalise_address
from store.accounts import accounts, logins, reset_links, sessions, suspensions
from store.accounts.accounts import Account
from store.accounts.reset_links import SentLink
from store.contract import Conflict, Transaction


def _check_open(account: Account) -> None:
    if account.state not in ("active", "suspended"):
        raise Refuse("account_closed", "The account is revoked or deactivated (rule 20).", field="account_id")


_WITH_STATE = ("employment", "role")
_STATES = {
    "employed": "is employed", "self_employed": "is self-employed", "on_leave": "is on leave",
    "ended": "is no longer employed", "retired": "has retired", "given_up": "no longer works in this role",
    "kept": "still works in this role",
}  # fmt: skip


@handles(AccountProfileChanged)
async def change_profile(context: HandlerContext[AccountProfileChanged]) -> Done:
    """Store the reported profile. Ask administrators to check a change that ends eligibility (rule 22)."""
    message = context.message
    account = await held_account(context, message.account_id)
    _check_open(account)
    await accounts.set_profile(context.tx, account, message)
    given = message.model_dump(exclude_none=True, exclude={"account_id"})
    changed = [f"{name}: {_STATES[given[name]]}" if name in _WITH_STATE else name for name in sorted(given)]
    await record(context, account.account_id, "profile", "reported", "user", ", ".join(changed))
    why = None
    if message.employment in ("ended", "retired"):
        why = f"employment_{message.employment}"
    elif message.role == "given_up":
        why = "role_given_up"
    if why is not None:
        await suspensions.report_eligibility(context.tx, account.account_id, why, context.now)
        context.publish("account.eligibility_in_question", {"account_id": account.account_id, "why": why})
    context.publish("account.profile_changed", {"account_id": account.account_id})
    return Done({"before_administrators": why is not None})


@handles(AccountEligibilityKept)
async def keep_eligibility(context: HandlerContext[AccountEligibilityKept]) -> Done:
    """Store that an administrator checked the reported change and kept the account (rule 22)."""
    account = await held_account(context, context.message.account_id)
    by = context.message.administrator
    if not await suspensions.decide_eligibility(context.tx, account.account_id, "kept", by=by, now=context.now):
        raise Refuse("nothing_to_look_at", "No change of this account waits for an administrator.", field="account_id")
    await record(context, account.account_id, "eligibility_kept", "reported", by)
    return DONE


_LinkAndPassword = tuple[Link, CheckedPassword | None]


def prepare_address_change(message: AccountEmailChangeRequested, context: PrepareContext) -> _LinkAndPassword:
    """Make the link, and compare the current password if the message has one."""
    return new_link(context.programme.vault, "/confirm-address"), compare_current(message.current_password, context)


@handles(AccountEmailChangeRequested, prepare=prepare_address_change, read_first=read_current)
async def request_new_address(context: HandlerContext[AccountEmailChangeRequested, _LinkAndPassword]) -> Done:
    """Send a link to the new address. The address changes when the user opens it (rule 22)."""
    message, (link, password) = context.message, context.prepared
    account = await held_account(context, message.account_id)
    await check_current(context, account, password)
    await _check_new_address(context.tx, account, message.new_email)
    until = context.now + timedelta(hours=context.policy.address_change_hours)
    sent = SentLink(link.link_id, account.account_id, link.secret_hash, "open", until, message.new_email)
    await reset_links.insert_address_change(context.tx, sent, context.now)
    context.notify(
        "account.email_change_confirm",
        message.new_email,
        {"link": link.fact, "expires_at_text": moment_text(until, context.policy)},
    )
    return DONE


async def _check_new_address(tx: Transaction, account: Account, address: str) -> None:
    _check_open(account)
    if normalise_address(address) == normalise_address(account.email):
        raise Refuse("address_unchanged", "The new address is the present one.", field="new_email")
    await check_address_free(tx, address, field="new_email")


async def read_address_change(tx: Transaction, message: AccountEmailChangeConfirmed) -> SentLink | None:
    """Return the requested change."""
    return await reset_links.get_address_change(tx, message.change_id)


def check_token(message: AccountEmailChangeConfirmed, context: PrepareContext) -> bool:
    """Return whether the token belongs to the link."""
    token = open_sealed(message.token, "token", context).secret
    change: SentLink | None = context.snapshot
    return change is not None and is_secret_of(token, change.secret_hash)


@handles(AccountEmailChangeConfirmed, prepare=check_token, read_first=read_address_change)
async def confirm_new_address(context: HandlerContext[AccountEmailChangeConfirmed, bool]) -> Done:
    """Change the address, and e-mail the old one. Links sent to the old address no longer work (rule 22)."""
    change = await reset_links.get_address_change(context.tx, context.message.change_id)
    if change is None or not context.prepared or not change.is_open(context.now):
        raise Refuse("link_not_valid", "The link is unknown, used, replaced or too old (rule 22).", field="token")
    account = await accounts.get_for_update(context.tx, change.account_id)
    assert account is not None  # accounts are never deleted
    await _check_new_address(context.tx, account, change.new_email)
    if not await reset_links.use_address_change(context.tx, change.link_id):
        raise Conflict("The link was used or replaced at the same time.")
    await accounts.set_email(context.tx, account.account_id, change.new_email)
    await reset_links.invalidate_all(context.tx, account.account_id)
    await sessions.end_all_of(context.tx, account.account_id)
    await logins.forget(context.tx, account.email)
    await record(context, account.account_id, "email", "reported", "user")
    facts = {"name": account.name, "changed_on": context.today.isoformat()}
    context.notify("account.email_changed", account.email, facts)
    context.publish("account.email_changed", {"account_id": account.account_id})
    return Done({"account_id": account.account_id})
