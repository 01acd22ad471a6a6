"""Handle logins, and the MFA codes that complete them (rules 34–37, 122).

A login is accepted, or refused as ``wrong``, ``locked``, ``expired``, ``not_active`` or ``registration_closed``. Only
someone who knows the password gets the last three replies or is asked for MFA. Unknown email addresses are counted and locked
like known ones, so that a reply does not reveal who has an account.

The "owner" of an address is an account, or the registration of an applicant who has no account yet. Hashing is slow, so
the password is compared before the transaction, and the handler finds the result in ``context.prepared``.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import timedelta

from pydantic import JsonValue

from handlers.accounts._terms import announce_new_terms
from handlers.accounts.current_password import PasswordState, compare_unless_locked
from handlers.accounts.lockout import check_not_locked, count_login_failure, lockout_refusal
from handlers.accounts.mfa import consume_mfa_code, decrypt_code
from handlers.accounts.passwords import CheckedPassword, warn_of_expiring_password
from handlers.accounts.sessions import (
    SESSION_OVER,
    check_session_still_active,
    check_session_unused,
    describe_new_session_user,
    load_active_session,
    start_session,
)
from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.outcomes import Done, Refuse
from handlers.registry import handles
from messages.account import (
    AccountLoginAttempted,
    AccountLoginFailed,
    AccountLoginSucceeded,
)
from messages.session import LoginResult, SessionCodeEntered
from store.accounts import accounts, addresses, applicants, factors, last_uses, logins, sessions
from store.accounts.accounts import Account
from store.accounts.sessions import Session
from store.contract import Conflict, Transaction
from store.registration.registrations import Registration

_WRONG_LOGIN = Refuse("wrong", "The email address or password is incorrect.")
_WHY_CLOSED = {
    "rejected": "it was not approved. Please see the email we sent you for the reason",
    "withdrawn": "it was withdrawn. You can register again",
    "expired": "it expired before it was completed. You can register again",
}
_CODE_REQUIRED = Refuse(
    "code_required",
    "This account uses multi-factor authentication (MFA), so a verification code is required (rule 122).",
    field="code",
    keeps_writes=True,
)


@dataclass(frozen=True, slots=True)
class LoginCredentials:
    """The credentials of a login: the result of the password comparison, and the decrypted MFA code if there is one."""

    password: CheckedPassword
    code: str | None = field(repr=False)


async def _find_owner(tx: Transaction, message: AccountLoginAttempted) -> Account | Registration | None:
    """Return the account or registration that has the address.

    If the message has no ``session``, the portal manages its own sessions and may treat any accepted login as an approved
    user's. So only open accounts are found then.
    """
    account = await accounts.find_by_address(tx, message.address)
    if message.session is None:
        return account
    applicant = await applicants.find_by_address(tx, message.address)
    # The owner of a closed registration or account is told that it is closed.
    closed_registration = await applicants.find_closed(tx, message.address)
    closed_account = await accounts.get(tx, await addresses.find_last_closed_id(tx, message.address))
    return account or applicant or closed_registration or closed_account


async def read_login_state(tx: Transaction, message: AccountLoginAttempted) -> PasswordState:
    """Return the present password and lock of the address."""
    locked_until = await logins.locked_until(tx, message.address)
    owner = await _find_owner(tx, message)
    return PasswordState(owner.password_hash if owner is not None else None, locked_until)


def prepare_login(message: AccountLoginAttempted, context: PrepareContext) -> LoginCredentials:
    """Compare the password and decrypt the MFA code. This takes just as long for an unknown address (rule 36).

    A login to a locked address is refused right away, because the lock is not a secret.
    """
    return LoginCredentials(
        compare_unless_locked(message.password, context, field="password"), decrypt_code(message.code, context)
    )


async def check_repeated_login(context: AnyContext, first_result: Mapping[str, JsonValue]) -> None:
    """Refuse a duplicate of an accepted login message if a new login would be refused now.

    No failure is counted, because the credentials were correct when the message was first sent.

    ``first_result`` is the reply to the original message. ``context.prepared`` holds the refusal if the ``prepare`` function
    raised one.
    """
    message = context.message
    prepared = context.prepared
    locked_until = await logins.locked_until(context.tx, message.address)
    if locked_until is not None and locked_until > context.now:
        raise lockout_refusal(locked_until)
    if isinstance(prepared, Refuse):  # For example, the password could not be decrypted.
        raise prepared
    if isinstance(prepared, LoginCredentials) and not prepared.password.is_right:
        raise _WRONG_LOGIN
    account_id = first_result.get("account_id")
    if account_id is not None:  # an applicant has none
        await _check_account_still_admitted(context, account_id)
    if isinstance(message, AccountLoginAttempted) and message.session is not None:
        await check_session_still_active(context, first_result)


async def _check_account_still_admitted(context: AnyContext, account_id: JsonValue) -> None:
    """Refuse a duplicate if its account has since lost the address, become unusable, or gained or lost its MFA."""
    account = await accounts.find_by_address(context.tx, context.message.address)
    if account is None or account.account_id != account_id:
        raise _WRONG_LOGIN
    _check_usable(context, account)
    if await factors.get(context.tx, account.account_id) is None:
        _check_mfa_not_bypassed(context, account)
    elif context.message.code is None:
        raise _CODE_REQUIRED


@handles(AccountLoginAttempted, prepare=prepare_login, read_first=read_login_state, check_repeat=check_repeated_login)
async def log_in(context: HandlerContext[AccountLoginAttempted, LoginCredentials]) -> Done:
    """Accept or refuse a login. The fourth wrong password locks the address for some time (rules 34, 35, 37)."""
    message = context.message
    password = context.prepared.password
    owner = await _find_owner(context.tx, message)
    owner = await _lock_owner(context.tx, owner)
    current_hash = owner.password_hash if owner is not None else None
    # ``compared_with`` is the hash that was read before the transaction. ``Conflict`` makes the worker retry the message.
    if password.compared_with != current_hash:
        raise Conflict("The password was changed while it was being verified.")
    if message.session is not None:
        await check_session_unused(context, message.session)
    await check_not_locked(context, message.address)
    if owner is None or not password.is_right:
        owner_to_notify = owner if owner is not None and _has_proven_address(owner) else None
        # This returns the refusal to raise: the one that is passed, or a lockout after too many failures.
        raise await count_login_failure(context, message.address, owner_to_notify, _WRONG_LOGIN)
    if isinstance(owner, Account):
        return await _check_account_and_code(context, owner, context.prepared.code, message.session)
    return await _log_in_applicant(context, owner)


async def _log_in_applicant(
    context: HandlerContext[AccountLoginAttempted, LoginCredentials], applicant: Registration
) -> Done:
    message = context.message
    assert message.session is not None, "applicants are found only for a message with a session"
    if applicant.is_closed:
        text = f"Your registration is closed because {_WHY_CLOSED[applicant.state]}."
        raise Refuse("registration_closed", text, keeps_writes=True)
    await logins.clear(context.tx, message.address)
    session = await start_session(
        context, message.session, holder="applicant", holder_id=applicant.registration_id, address=applicant.email
    )
    return Done({"user": (await describe_new_session_user(context, session)).as_json()})


def _has_proven_address(owner: Account | Registration) -> bool:
    """Return whether the address is known to be the owner's. A closed owner's, or an unverified one, may be a stranger's."""
    if isinstance(owner, Account):
        return owner.is_open
    return owner.verified_at is not None and not owner.is_closed


async def _lock_owner(tx: Transaction, owner: Account | Registration | None) -> Account | Registration | None:
    """Read the owner again with a row lock, so that a new password or a suspension cannot miss a session that is starting."""
    if not isinstance(owner, Registration):
        return await _lock_account(tx, owner)
    if not owner.is_closed:
        return await applicants.get_for_update(tx, owner.registration_id)
    await _lock_account(tx, None)  # A closed registration needs no lock, but must take as long as an unknown address.
    return owner


async def _lock_account(tx: Transaction, found: Account | None) -> Account | None:
    """Lock the account that was found by its address. Return None if it has just left that address."""
    # The query also runs for an unknown address, so that the timing does not reveal who has an account (rule 36).
    account = await accounts.get_for_update(tx, found.account_id if found else "")
    return account if account and found and account.email == found.email else None


def prepare_code(message: AccountLoginSucceeded | SessionCodeEntered, context: PrepareContext) -> str | None:
    """Decrypt the MFA code, if the message has one."""
    return decrypt_code(message.code, context)


@handles(AccountLoginSucceeded, prepare=prepare_code, check_repeat=check_repeated_login)
async def accept_portal_login(context: HandlerContext[AccountLoginSucceeded, str | None]) -> Done:
    """Accept a login that a portal has checked, unless the address is locked or the password expired (rules 34, 37)."""
    address = context.message.address
    account = await _lock_account(context.tx, await accounts.find_by_address(context.tx, address))
    await check_not_locked(context, address)
    if account is None:
        raise await count_login_failure(context, address, None, _WRONG_LOGIN)
    return await _check_account_and_code(context, account, code=context.prepared, session_hash=None)


@handles(AccountLoginFailed)
async def count_portal_failure(context: HandlerContext[AccountLoginFailed]) -> Done:
    """Count a failed login that a portal has checked. The fourth one locks the address (rule 37)."""
    address = context.message.address
    await check_not_locked(context, address)
    raise await count_login_failure(context, address, await accounts.find_by_address(context.tx, address), _WRONG_LOGIN)


def _check_usable(context: AnyContext, account: Account) -> None:
    """Refuse an account that is not active, or whose password has expired."""
    if account.state != "active":
        raise Refuse("not_active", "This account is not active (rule 20).", keeps_writes=True)
    if context.today >= account.password_expires_on:
        text = "The password has expired. Please reset it to sign in (rule 35)."
        raise Refuse("expired", text, keeps_writes=True, result={"expired_on": account.password_expires_on.isoformat()})


def _check_mfa_not_bypassed(context: AnyContext, account: Account) -> None:
    """Refuse the login of an account without MFA, unless it starts a session, which has no permissions until MFA is set up."""
    has_session = isinstance(context.message, AccountLoginAttempted) and context.message.session is not None
    if context.policy.second_factor_required and not has_session:
        text = (
            "Multi-factor authentication (MFA) must be set up first (rule 122). "
            "Send account.factor_added with this account_id, and then sign in with a code."
        )
        raise Refuse(
            "factor_required", text, field="code", keeps_writes=True, result={"account_id": account.account_id}
        )


async def _check_account_and_code(
    context: AnyContext, account: Account, code: str | None, session_hash: str | None
) -> Done:
    """Decide on a login whose password is correct. Earlier failures still count until the MFA code is correct, too."""
    _check_usable(context, account)
    if (factor := await factors.get(context.tx, account.account_id)) is not None:
        if code is None:
            if session_hash is not None:
                # This session can do nothing but wait for the code.
                await start_session(
                    context, session_hash, holder="code", holder_id=account.account_id, address=account.email
                )
            raise _CODE_REQUIRED
        await consume_mfa_code(context, account, factor, code)
    else:
        _check_mfa_not_bypassed(context, account)
    if session_hash is None:
        return await _complete_login(context, account, session=None)
    session = await start_session(
        context, session_hash, holder="account", holder_id=account.account_id, address=account.email
    )
    return await _complete_login(context, account, session)


@handles(SessionCodeEntered, prepare=prepare_code, check_repeat=check_session_still_active)
async def enter_code(context: HandlerContext[SessionCodeEntered, str]) -> Done:
    """Check the MFA code of a login whose password was correct, and upgrade its session to a full one (rule 122)."""
    session_hash = context.message.session
    pending_session = await load_active_session(context, session_hash)
    account = await accounts.get_for_update(context.tx, pending_session.holder_id)
    # Read the session again, because it may have ended while we waited for the lock on the account.
    pending_session = await load_active_session(context, session_hash)
    factor = await factors.get(context.tx, pending_session.holder_id)
    if pending_session.holder != "code" or account is None or account.state != "active" or factor is None:
        raise SESSION_OVER
    await check_not_locked(context, account.email)
    await consume_mfa_code(context, account, factor, context.prepared)
    ends_at = context.now + timedelta(hours=context.policy.session_hours)
    session = replace(pending_session, holder="account", seen_at=context.now, ends_at=ends_at)
    if not await sessions.save(context.tx, session):
        raise Conflict("The session ended while this request was being processed.")
    outcome = await _complete_login(context, account, session)
    return replace(outcome, record=account.account_id)  # ``record`` names the account in the audit trail


async def _complete_login(context: AnyContext, account: Account, session: Session | None) -> Done:
    """Clear the failed attempts, send any reminders that are due, and return the reply to a successful login."""
    await logins.clear(context.tx, account.email)
    await last_uses.record(context.tx, account.account_id, context.today)
    expires_on = account.password_expires_on
    days_left = (expires_on - context.today).days
    must_remind = days_left <= context.policy.password_warning_days
    if must_remind:
        warn_of_expiring_password(context, account.account_id, account.email, account.name, expires_on)
    result = LoginResult(
        account_id=account.account_id,
        role=account.role,
        password_expires_on=expires_on,
        days_left=days_left,
        remind=must_remind,
        terms_to_accept=await announce_new_terms(context, account),
        user=session and await describe_new_session_user(context, session),
    )
    return Done(result.model_dump(mode="json", exclude=None if session else {"user"}))
