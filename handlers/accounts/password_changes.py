"""Change a password, or reset it through an emailed link (rules 30–32, 35, 36, 38).

The "owner" of a password is an account, or the registration of an applicant who has no account yet. Hashing is slow, so
it happens before the transaction: a ``read_first`` function supplies ``context.snapshot`` to the ``prepare`` function,
whose result the handler finds in ``context.prepared``.
"""

from dataclasses import dataclass
from datetime import date, timedelta

from handlers.accounts.current_password import check_current_password, compare_current_password, read_password_state
from handlers.accounts.passwords import (
    CheckedPassword,
    NewPassword,
    compute_password_expiry,
    decrypt_secret,
    hash_new_password,
)
from handlers.accounts.withdrawn_requests import withdraw_request
from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.dates import format_local_datetime
from handlers.registry import handles
from handlers.rights.users import lock_account
from handlers.secrets.links import Link, matches_secret_hash, new_link
from messages.account import AccountPasswordReset, AccountPasswordResetRequested, AccountPasswordSet
from store.accounts import accounts, applicants, change_requests, logins, reset_links, sessions
from store.accounts.accounts import Account
from store.accounts.reset_links import SentLink
from store.contract import Conflict, Transaction
from store.messaging import bounces
from store.registration import registrations
from store.registration.registrations import Registration

_LINK_NOT_VALID = Refuse(
    "link_not_valid",
    "This link is invalid, has expired, has already been used, or was replaced by a newer link. "
    "Please request a new link (rule 36).",
    field="token",
)


def make_reset_link(_: AccountPasswordResetRequested, context: PrepareContext) -> Link:
    """Make a link even if the address is unknown, so that the timing reveals nothing (rule 36)."""
    return new_link(context.programme.vault, page="/reset")


@handles(AccountPasswordResetRequested, prepare=make_reset_link)
async def request_reset(context: HandlerContext[AccountPasswordResetRequested, Link]) -> Done:
    """Email a password reset link, which invalidates earlier links (rule 36).

    An unknown address gets the same reply after the same SQL statements, but no email.
    """
    address = context.message.address
    policy = context.policy
    link = context.prepared
    recent_requests = await reset_links.count_requests(context.tx, address, context.now - timedelta(hours=1))
    if recent_requests >= policy.resets_per_hour:
        raise Refuse(
            "too_many_requests",
            "Too many password resets have been requested for this email address in the past hour. "
            "Please try again later (rule 36).",
            field="address",
        )
    account = await accounts.find_by_address(context.tx, address)
    applicant = await applicants.find_by_address(context.tx, address)
    account_id = account.account_id if account is not None else ""
    owner_id = account_id or (applicant.registration_id if applicant is not None else "")
    expires_at = context.now + timedelta(minutes=policy.reset_minutes)
    # The request is stored even without an owner, so that it counts toward the hourly limit.
    stored_link = SentLink(
        link_id=link.link_id, account_id=owner_id, secret_hash=link.secret_hash, state="open", expires_at=expires_at
    )
    await reset_links.insert(context.tx, address, stored_link, context.now)
    owner = account or applicant
    if owner is not None:
        context.notify(
            "account.password_reset",
            owner.email,
            {
                "name": _greeting_name(owner),
                "link": link.fact,
                "minutes_valid": policy.reset_minutes,
                "expires_at_text": format_local_datetime(expires_at, policy),
            },
        )
    context.publish("account.password_reset_requested", {"account_id": account_id or None})
    return DONE


def _greeting_name(owner: Account | Registration) -> str:
    if isinstance(owner, Account):
        return owner.name
    return owner.verified_name or "applicant"


async def read_reset(tx: Transaction, message: AccountPasswordReset) -> tuple[SentLink | None, str | None]:
    """Return the link, and the hash of the present password of the account or registration."""
    reset_link = await reset_links.get(tx, message.reset_id)
    if reset_link is None:
        return None, None
    owner = await accounts.get(tx, reset_link.account_id) or await registrations.get(tx, reset_link.account_id)
    return reset_link, owner.password_hash if owner is not None else None


def prepare_reset(message: AccountPasswordReset, context: PrepareContext) -> NewPassword:
    """Hash the new password (rules 30, 31).

    Check the link first. Otherwise anybody could find out the present password, or keep the processor busy.
    """
    token = decrypt_secret(message.token, field="token", context=context).secret
    reset_link: SentLink | None
    reset_link, current_hash = context.snapshot
    if (
        reset_link is None
        or not reset_link.is_open(context.now)
        or not matches_secret_hash(token, reset_link.secret_hash)
    ):
        raise _LINK_NOT_VALID
    return hash_new_password(message.password, current_hash, context)


@handles(AccountPasswordReset, prepare=prepare_reset, read_first=read_reset)
async def reset_password(context: HandlerContext[AccountPasswordReset, NewPassword]) -> Done:
    """Set the new password, use up the link and end a lock (rules 35–37)."""
    reset_link = await reset_links.get(context.tx, context.message.reset_id)
    if reset_link is None or not reset_link.is_open(context.now):
        raise _LINK_NOT_VALID
    applicant = await applicants.get_for_update(context.tx, reset_link.account_id)
    account = await accounts.get_for_update(context.tx, reset_link.account_id)
    owner = account if account is not None and account.is_open else applicant
    if owner is None:
        raise _LINK_NOT_VALID
    _check_unchanged(owner, context.prepared)
    if not await reset_links.use(context.tx, reset_link.link_id):
        raise Conflict("This link was just used or replaced by another request.")
    emailed_at = reset_link.expires_at - timedelta(minutes=context.policy.reset_minutes)
    await bounces.restore_if_reached(context.tx, owner.email, emailed_at=emailed_at, now=context.now)
    if isinstance(owner, Account):
        return await _store_for_account(context, owner, context.prepared, context.today)
    return await _store_for_applicant(context, owner, context.prepared)


async def _store_for_applicant(context: AnyContext, applicant: Registration, password: NewPassword) -> Done:
    """Store an applicant's password. Its lifetime starts at approval, so the reply has the earliest possible expiry (rule 32)."""
    await applicants.set_password(
        context.tx, applicant.registration_id, password_hash=password.password_hash, replaces=password.compared_with
    )
    await logins.clear(context.tx, applicant.email)
    template_vars = {"name": _greeting_name(applicant), "changed_on": context.today.isoformat()}
    context.notify("account.password_changed", applicant.email, template_vars)
    return Done({"expires_on": compute_password_expiry(context.today, context.policy).isoformat()})


@dataclass(frozen=True, slots=True)
class PasswordChange:
    """The result of checking the current password, and the new password or why it is refused."""

    current: CheckedPassword | None
    new: NewPassword | Refuse


def prepare_change(message: AccountPasswordSet, context: PrepareContext) -> PasswordChange:
    """Compare the current password, and hash the new one.

    A refusal of the new password is held back until the current one is verified, because a refusal for being the same
    as the current password would reveal that password.
    """
    current = compare_current_password(message.current_password, context)
    try:
        return PasswordChange(current, hash_new_password(message.password, context.snapshot.password_hash, context))
    except Refuse as refusal:
        if current is None:
            raise
        return PasswordChange(current, refusal.with_traceback(None))


@handles(AccountPasswordSet, prepare=prepare_change, read_first=read_password_state)
async def set_password(context: HandlerContext[AccountPasswordSet, PasswordChange]) -> Done:
    """Set a new password. It expires after 90 days (rule 32)."""
    account = await lock_account(context, context.message.account_id)
    if account.state in ("revoked", "deactivated"):
        raise Refuse("account_closed", f"This account is {account.state} (rule 20).", field="account_id")
    await check_current_password(context, account, context.prepared.current)
    new_password = context.prepared.new
    if isinstance(new_password, Refuse):
        raise new_password
    _check_unchanged(account, new_password)
    set_at = min(context.message.set_at or context.received_at, context.received_at)
    set_on = context.policy.local_date(set_at)
    if set_on < account.password_set_on:
        raise Refuse("superseded", "A newer password has already been set.", field="set_at")
    return await _store_for_account(context, account, new_password, set_on)


def _check_unchanged(owner: Account | Registration, new_password: NewPassword) -> None:
    if owner.password_hash != new_password.compared_with:
        raise Conflict("The password was changed by another request while the new password was being saved.")


async def _store_for_account(context: AnyContext, account: Account, password: NewPassword, set_on: date) -> Done:
    """Store the password, end all sessions, links and lockouts, and email the user."""
    expiry = compute_password_expiry(set_on, context.policy)
    await accounts.set_password(
        context.tx,
        account.account_id,
        password_hash=password.password_hash,
        replaces=account.password_hash,
        set_on=set_on,
        expires_on=expiry,
    )
    await logins.clear(context.tx, account.email)
    await reset_links.invalidate_all(context.tx, account.account_id)
    await _cancel_unconfirmed_address_change(context, account)
    await sessions.end_all_for_holder(context.tx, account.account_id)
    template_vars = {"name": account.name, "changed_on": set_on.isoformat()}
    if not account.password_hash:  # an imported account starts without a password
        template_vars["which"] = "first"
    context.notify("account.password_changed", account.email, template_vars)
    context.publish("account.password_set", {"account_id": account.account_id, "expires_on": expiry.isoformat()})
    return Done({"expires_on": expiry.isoformat()})


async def _cancel_unconfirmed_address_change(context: AnyContext, account: Account) -> None:
    """End a change of address that an administrator started, if its link still works (rule 125).

    Once the link has been opened, the change is the second administrator's to decide.
    """
    for request in await change_requests.list_open(context.tx, account.account_id):
        if request.has_open_link(context.now):
            await withdraw_request(context, account, request, "A new password canceled the link.")
