"""Change the email address of an account (rule 22).

A new address takes effect when its owner opens the link that was sent to it. A user *requests* the change. If an administrator
*starts* it instead, it is a change request, which a second administrator must also approve (rule 125).
"""

from datetime import datetime, timedelta

from pydantic import JsonValue

from handlers.accounts.change_requests import describe_request, end_request, store_pending_request
from handlers.accounts.current_password import check_current_password, compare_current_password, read_password_state
from handlers.accounts.passwords import CheckedPassword, decrypt_secret
from handlers.accounts.profile import check_open
from handlers.accounts.suspensions import record_account_change
from handlers.context import Context, HandlerContext, PrepareContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.dates import format_local_datetime
from handlers.registry import handles
from handlers.rights.subjects import is_same_person
from handlers.rights.users import check_address_free, lock_account
from handlers.secrets.links import Link, matches_secret_hash, new_link
from messages.account import (
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountEmailChangeStarted,
)
from messages.message import normalize_address
from store.accounts import accounts, change_requests, logins, reset_links, sessions
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest
from store.accounts.reset_links import SentLink
from store.contract import Conflict, Transaction
from store.dispensing import contact_access
from store.help_desk import tickets
from store.messaging import bounces, mail_order

_MOVED_EMAILS = """
    account.change_decided account.change_incomplete account.corrected account.deactivated account.password_expired
    account.password_expiring account.reinstated account.revoked account.suspended account.terms_updated
    credential.expiring credential.lapsed history.decided
    delegate.access_rests delegate.access_resumed delegate.link_asked delegate.link_decided delegate.link_pending
    delegate.roster_due registration.approved registration.full_access registration.supervisor_asked
    review.alert_digest review.due_digest review.quarter_figures
    ticket.opened ticket.answered ticket.recategorised ticket.escalated ticket.resolved ticket.closed ticket.reopened
""".split()
"""The unsent emails that follow an account to its new address.

Secret links, a pharmacy's or the staff's emails, and the notices that could reveal a takeover stay with the old one.
"""
_LINK_NOT_VALID = Refuse(
    "link_not_valid",
    "This link is invalid, has expired, has already been used, or was replaced by a newer link. "
    "Please request a new link (rule 22).",
    field="token",
)
type _LinkAndPassword = tuple[Link, CheckedPassword | None]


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
    check_open(account)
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
    account = await accounts.get_for_update(context.tx, link.account_id)
    assert account is not None  # accounts are never deleted
    await _check_new_address(context.tx, account, link.new_email)
    if account.state != "active":  # It may be suspended because someone has taken it over, and requested this link.
        raise Refuse("account_not_active", "The email address of a suspended account cannot be changed (rule 20).")
    await _lift_bounce_suppression(context, link)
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
    await _lift_bounce_suppression(context, build_confirmation_link(request))
    return Done({"account_id": account.account_id, "needs_approval": True})


async def _lift_bounce_suppression(context: HandlerContext[AccountEmailChangeConfirmed, bool], link: SentLink) -> None:
    """Resume sending to the new address, because the opened link proves that email reaches it."""
    emailed_at = link.expires_at - timedelta(hours=context.policy.address_change_hours)
    await bounces.restore_if_reached(context.tx, link.new_email, emailed_at=emailed_at, now=context.now)


async def change_account_address(context: Context, account: Account, link: SentLink) -> None:
    """Consume the link and give the account its new address. End the old address's sessions and links, and notify it."""
    if not await reset_links.use_address_change(context.tx, link.link_id):
        raise Conflict("This link was just used or replaced by another request.")
    await accounts.set_email(context.tx, account.account_id, link.new_email)
    await _move_tickets(context, account.email, link.new_email)
    await mail_order.readdress(
        context.tx, _MOVED_EMAILS, old_address=account.email, new_address=link.new_email, now=context.now
    )
    await _end_access_of_old_address(context, account)
    template_vars: dict[str, JsonValue] = {"name": account.name, "changed_on": context.today.isoformat()}
    if await sessions.is_pharmacy_contact(context.tx, account.email):
        # The contact is not moved, because the user may have changed employers (rule 61).
        await contact_access.put_vacancy(context.tx, account.email, context.now)
        template_vars["is_pharmacy_contact"] = 1
    await contact_access.end_vacancy(context.tx, link.new_email)
    await contact_access.end_confirmation(context.tx, link.new_email, account.account_id)
    context.notify("account.email_changed", account.email, template_vars)
    context.publish("account.email_changed", {"account_id": account.account_id})


async def _move_tickets(context: Context, old_address: str, new_address: str) -> None:
    """Move the tickets that are open or can still be reopened to the new address (rule 75)."""
    reopenable_since = context.policy.day_begins(context.today - timedelta(days=context.policy.ticket_reopen_days))
    await tickets.change_requester(context.tx, old_address, new_address, ended_since=reopenable_since)


async def _end_access_of_old_address(context: Context, account: Account) -> None:
    """End the links, sessions, lockout and other address changes that date from the old address."""
    await reset_links.invalidate_all(context.tx, account.account_id)
    await sessions.end_all_for_holder(context.tx, account.account_id)
    await logins.clear(context.tx, account.email)
    for request in await change_requests.list_open(context.tx, account.account_id):
        if request.what == "address":
            await end_request(context, account, request, "replaced")
