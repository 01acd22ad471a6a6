"""Handle the changes that a user reports: name, workplace, employment and email address (rule 22).

"Address" always means email address. A new address takes effect when its owner opens the link that was sent to it. If
an administrator starts the change for a user, it is a change request, which a second administrator must also approve
(rule 125).
"""

from __future__ import annotations

from datetime import datetime, timedelta

from pydantic import JsonValue

from handlers.accounts.change_requests import describe_request, end_request, store_pending_request
from handlers.accounts.current_password import check_current_password, compare_current_password, read_password_state
from handlers.accounts.passwords import CheckedPassword, decrypt_secret
from handlers.accounts.suspensions import record_account_change
from handlers.context import Context, HandlerContext, PrepareContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.dates import format_local_datetime
from handlers.registry import handles
from handlers.rights.subjects import is_same_person
from handlers.rights.users import check_address_free, lock_account
from handlers.secrets.links import Link, matches_secret_hash, new_link
from messages.account import (
    AccountEligibilityKept,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountEmailChangeStarted,
    AccountProfileChanged,
)
from messages.message import normalize_address
from store.accounts import accounts, change_requests, logins, reset_links, sessions, suspensions
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest
from store.accounts.reset_links import SentLink
from store.contract import Conflict, Transaction
from store.dispensing import contact_access
from store.help_desk import tickets
from store.messaging import bounces, mail_order
from store.registration import agencies

_REQUESTER_EMAILS = tuple(
    f"ticket.{step}" for step in ("opened", "answered", "recategorised", "escalated", "resolved", "closed", "reopened")
)
_LINK_NOT_VALID = Refuse(
    "link_not_valid",
    "This link is invalid, has expired, has already been used, or was replaced by a newer link. "
    "Please request a new link (rule 22).",
    field="token",
)


def _check_open(account: Account) -> None:
    if not account.is_open:
        raise Refuse("account_closed", "This account has been revoked or deactivated (rule 20).", field="account_id")


_STATUS_FIELDS = ("employment", "role")
"""The fields whose new value is recorded in the account's history. For all others, only the name is recorded."""
_STATUS_TEXTS = {
    "employed": "is employed", "self_employed": "is self-employed", "on_leave": "is on leave",
    "ended": "is no longer employed", "retired": "has retired", "given_up": "no longer works in this role",
    "kept": "still works in this role",
}  # fmt: skip


def _summarize_change(message: AccountProfileChanged) -> str:
    """Return the entry for the account's history, such as ``employment: is on leave, phone``."""
    values = message.model_dump(exclude_none=True, exclude={"account_id"})
    phrases = []
    for name in sorted(values):
        if name in _STATUS_FIELDS:
            phrases.append(f"{name}: {_STATUS_TEXTS[values[name]]}")
        else:
            phrases.append(name)
    return ", ".join(phrases)


@handles(AccountProfileChanged)
async def change_profile(context: HandlerContext[AccountProfileChanged]) -> Done:
    """Store the reported profile. Ask administrators to check a change that ends eligibility (rule 22)."""
    message = context.message
    account = await lock_account(context, message.account_id)
    _check_open(account)
    # Only the fields that the message sets are changed.
    await accounts.set_profile(context.tx, account, message)
    await record_account_change(
        context,
        account.account_id,
        change_type="profile",
        ground="reported",
        actor="user",
        reason=_summarize_change(message),
    )
    ineligibility_reason = None
    if message.employment in ("ended", "retired"):
        ineligibility_reason = f"employment_{message.employment}"
    elif message.role == "given_up":
        ineligibility_reason = "role_given_up"
    if ineligibility_reason is not None:
        # This suspends nothing. It asks the administrators to check whether the user is still eligible.
        await suspensions.report_eligibility(context.tx, account.account_id, ineligibility_reason, context.now)
        context.publish(
            "account.eligibility_in_question", {"account_id": account.account_id, "why": ineligibility_reason}
        )
    context.publish("account.profile_changed", {"account_id": account.account_id})
    # The reply says whether the change was referred to the administrators.
    return Done({"before_administrators": ineligibility_reason is not None})


@handles(AccountEligibilityKept)
async def keep_eligibility(context: HandlerContext[AccountEligibilityKept]) -> Done:
    """Record an administrator's decision to keep an account whose eligibility was in question (rules 8, 22).

    Either the user reported a change such as retirement, or their law enforcement agency dropped them from its staff
    list.
    """
    account = await lock_account(context, context.message.account_id)
    administrator = context.message.administrator
    was_reported = await suspensions.decide_eligibility(
        context.tx, account.account_id, state="kept", by=administrator, now=context.now
    )
    was_delisted = await _keep_if_delisted(context, account)
    if not was_delisted and not was_reported:
        raise Refuse(
            "nothing_to_look_at", "This account has no changes pending administrator review.", field="account_id"
        )
    await record_account_change(
        context,
        account.account_id,
        change_type="eligibility_kept",
        ground="reported" if was_reported else "delisted",
        actor=administrator,
    )
    return DONE


async def _keep_if_delisted(context: Context, account: Account) -> bool:
    """End the task about a user who is not on the agency's list. Return False if there is none."""
    if not account.is_open:  # A closed account's address may be another account's now.
        return False
    listed_roles = context.programme.roles.needing_agency_list()
    return await agencies.keep_account_open(context.tx, account.email, context.today, listed_roles=listed_roles)


_LinkAndPassword = tuple[Link, CheckedPassword | None]


def prepare_address_change(message: AccountEmailChangeRequested, context: PrepareContext) -> _LinkAndPassword:
    """Make the link, and compare the current password if the message has one."""
    return new_link(context.programme.vault, page="/confirm-address"), compare_current_password(
        message.current_password, context
    )


@handles(AccountEmailChangeRequested, prepare=prepare_address_change, read_first=read_password_state)
async def request_new_address(context: HandlerContext[AccountEmailChangeRequested, _LinkAndPassword]) -> Done:
    """Send a link to the new address. The address changes when the user opens it (rule 22)."""
    message = context.message
    link, password = context.prepared
    account = await lock_account(context, message.account_id)
    await check_current_password(context, account, password)
    await _check_new_address(context.tx, account, message.new_email)
    _send_link(context, link, message.new_email)
    expires_at = _compute_link_expiry(context)
    stored_link = SentLink(
        link_id=link.link_id,
        account_id=account.account_id,
        secret_hash=link.secret_hash,
        state="open",
        expires_at=expires_at,
        new_email=message.new_email,
    )
    await reset_links.insert_address_change(context.tx, stored_link, context.now)
    return DONE


def _make_link(message: AccountEmailChangeStarted, context: PrepareContext) -> Link:
    return new_link(context.programme.vault, page="/confirm-address", link_id=message.change_id)


@handles(AccountEmailChangeStarted, prepare=_make_link)
async def start_new_address(context: HandlerContext[AccountEmailChangeStarted, Link]) -> Done:
    """Send a link to the new address, and warn the present one. A second administrator decides (rule 125)."""
    message = context.message
    link = context.prepared
    account = await lock_account(context, message.account_id)
    await check_address_set_by_administrator(context, account, message.new_email, message.administrator)
    request = ChangeRequest(
        change_id=message.change_id,
        account_id=account.account_id,
        what="address",
        value=message.new_email,
        asked_at=context.now,
        started_by=message.administrator,
        reason=message.reason,
        secret_hash=link.secret_hash,
        expires_at=_compute_link_expiry(context),
    )
    # This stores the request as pending. The address changes only after the link is opened and the request is approved.
    await store_pending_request(context, account, request)
    _send_link(context, link, message.new_email)
    text = f"{describe_request(request)}\n{message.reason}"
    await record_account_change(
        context,
        account.account_id,
        change_type="change_asked",
        ground="administrator",
        actor=message.administrator,
        reason=text,
    )
    context.notify("account.email_change_started", account.email, {"name": account.name})
    return DONE


async def check_address_set_by_administrator(
    context: Context, account: Account, address: str, administrator: str
) -> None:
    """Refuse a new address that the account cannot get, or that is or was the administrator's own."""
    await _check_new_address(context.tx, account, address)
    if await is_same_person(context, administrator, account_id=None, account_email=address):
        raise Refuse(
            "own_account",
            "You cannot change another user's account to your own email address (rule 125).",
            field="new_email",
        )


def _compute_link_expiry(context: Context) -> datetime:
    return context.now + timedelta(hours=context.policy.address_change_hours)


def _send_link(context: Context, link: Link, address: str) -> None:
    expiry_text = format_local_datetime(_compute_link_expiry(context), context.policy)
    context.notify("account.email_change_confirm", address, {"link": link.fact, "expires_at_text": expiry_text})


async def _check_new_address(tx: Transaction, account: Account, address: str) -> None:
    _check_open(account)
    if normalize_address(address) == normalize_address(account.email):
        raise Refuse("address_unchanged", "The new email address is the same as the current one.", field="new_email")
    await check_address_free(tx, address, field="new_email")


async def read_address_change(tx: Transaction, message: AccountEmailChangeConfirmed) -> SentLink | None:
    """Return the requested change."""
    if link := await reset_links.get_address_change(tx, message.change_id):
        return link
    request = await change_requests.get(tx, message.change_id)
    return build_confirmation_link(request) if request is not None and request.what == "address" else None


def build_confirmation_link(request: ChangeRequest) -> SentLink:
    """Return the link of a change of address that an administrator started."""
    assert request.secret_hash is not None
    assert request.expires_at is not None
    return SentLink(
        link_id=request.change_id,
        account_id=request.account_id,
        secret_hash=request.secret_hash,
        state="open",
        expires_at=request.expires_at,
        new_email=request.value,
    )


def check_token(message: AccountEmailChangeConfirmed, context: PrepareContext) -> bool:
    """Return whether the token belongs to the link."""
    token = decrypt_secret(message.token, field="token", context=context).secret
    link: SentLink | None = context.snapshot
    return link is not None and matches_secret_hash(token, link.secret_hash)


@handles(AccountEmailChangeConfirmed, prepare=check_token, read_first=read_address_change)
async def confirm_new_address(context: HandlerContext[AccountEmailChangeConfirmed, bool]) -> Done:
    """Change the address, and email the old one. Links sent to the old address no longer work (rule 22)."""
    link = await reset_links.get_address_change(context.tx, context.message.change_id)
    if not context.prepared or (link is not None and not link.is_open(context.now)):
        raise _LINK_NOT_VALID
    if link is None:
        return await _confirm_started_change(context)
    await _restore_confirmed_address(context, link)
    account = await accounts.get_for_update(context.tx, link.account_id)
    assert account is not None  # accounts are never deleted
    await _check_new_address(context.tx, account, link.new_email)
    if account.state != "active":  # It may be suspended because someone has taken it over, and requested this link.
        raise Refuse("account_not_active", "The email address of a suspended account cannot be changed (rule 20).")
    await change_account_address(context, account, link)
    await record_account_change(context, account.account_id, change_type="email", ground="reported", actor="user")
    return Done({"account_id": account.account_id})


async def _confirm_started_change(context: HandlerContext[AccountEmailChangeConfirmed, bool]) -> Done:
    """Record that the link of a change started by an administrator was opened. The change still needs approval."""
    unlocked_request = await change_requests.get(context.tx, context.message.change_id)
    assert unlocked_request is not None, "its token was right"
    account = await lock_account(context, unlocked_request.account_id)
    # It may have ended while we waited for the account.
    request = await change_requests.get(context.tx, unlocked_request.change_id)
    if request is None or not request.has_open_link(context.now):
        raise _LINK_NOT_VALID
    await _check_new_address(context.tx, account, request.value)
    await change_requests.confirm(context.tx, request, now=context.now)
    await _restore_confirmed_address(context, build_confirmation_link(request))
    return Done({"account_id": account.account_id, "needs_approval": True})


async def _restore_confirmed_address(
    context: HandlerContext[AccountEmailChangeConfirmed, bool], link: SentLink
) -> None:
    emailed_at = link.expires_at - timedelta(hours=context.policy.address_change_hours)
    await bounces.restore_if_reached(context.tx, link.new_email, emailed_at=emailed_at, now=context.now)


async def change_account_address(context: Context, account: Account, link: SentLink) -> None:
    """Consume the link and give the account its new address. End the old address's sessions and links, and notify it."""
    if not await reset_links.use_address_change(context.tx, link.link_id):
        raise Conflict("This link was just used or replaced by another request.")
    await accounts.set_email(context.tx, account.account_id, link.new_email)
    # Tickets belong to an address. Those that are open, or can still be reopened, follow the account (rule 75).
    reopenable_since = context.policy.day_begins(context.today - timedelta(days=context.policy.ticket_reopen_days))
    await tickets.change_requester(context.tx, account.email, link.new_email, ended_since=reopenable_since)
    await mail_order.readdress(context.tx, _REQUESTER_EMAILS, old_address=account.email, new_address=link.new_email)
    await reset_links.invalidate_all(context.tx, account.account_id)
    await sessions.end_all_for_holder(context.tx, account.account_id)
    # This deletes the old address's failed logins and any lockout.
    await logins.clear(context.tx, account.email)
    for request in await change_requests.list_open(context.tx, account.account_id):
        if request.what == "address":
            await end_request(context, account, request, "replaced")
    template_vars: dict[str, JsonValue] = {"name": account.name, "changed_on": context.today.isoformat()}
    if await sessions.is_pharmacy_contact(context.tx, account.email):
        # The contact is not moved, because the user may have changed employers (rule 61).
        await contact_access.put_vacancy(context.tx, account.email, context.now)
        template_vars["is_pharmacy_contact"] = 1
    await contact_access.end_vacancy(context.tx, link.new_email)
    await contact_access.end_confirmation(context.tx, link.new_email, account.account_id)
    context.notify("account.email_changed", account.email, template_vars)
    context.publish("account.email_changed", {"account_id": account.account_id})
