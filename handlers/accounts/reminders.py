"""Check reminders about an account just before they are sent (rules 20, 21, 23, 33, 35 and 130).

The checks read the account's current state, so it does not matter how a password was changed or a credential was renewed.
They receive the template variables that were stored when the email was queued.
"""

from collections.abc import Mapping
from datetime import date, timedelta

from pydantic import JsonValue

from handlers.accounts import access_emails
from handlers.accounts.validity import ACTIVE_STATUSES, compute_expiration_date, describe_license_list
from handlers.program.policy import Policy
from handlers.reminders import AWAITS_OTHER_RELAY, DAY, NO_LONGER_TRUE, QueuedEmail, Variables, Withhold, reminder
from store.accounts import accounts, credentials, delegates
from store.contract import Transaction


@reminder("account.password_expiring")
async def _check_password_warning(email: QueuedEmail) -> Variables | Withhold:
    if not email.is_from_today:  # A missed day is not made up later (rule 33).
        return NO_LONGER_TRUE
    return email.keep_if(await is_password_expiring(email.tx, email.owner, email.variables, email.today))


@reminder("account.password_expired")
async def _check_expired_password(email: QueuedEmail) -> Variables | Withhold:
    return email.keep_if(await is_password_expired(email.tx, email.owner, email.variables))


@reminder("credential.expiring", key=rf"(?P<owner>.+):(?P<kind>\w+):(?P<position>{DAY})")
async def _check_credential_warning(email: QueuedEmail) -> Variables | Withhold:
    current = await refresh_credential_warning(email.tx, email.owner, email.key["kind"], email.variables, email.today)
    return current or NO_LONGER_TRUE


@reminder("delegate.roster_due")
async def _check_roster(email: QueuedEmail) -> Variables | Withhold:
    return email.keep_if(await is_roster_unconfirmed(email.tx, email.owner, email.today, email.policy))


@reminder("account.invited", key="(?P<owner>.+)")
async def _check_invitation(email: QueuedEmail) -> Variables | Withhold:
    """Keep the invitation of a suspended user, because each account gets only one."""
    account = await accounts.get(email.tx, email.owner)
    return email.keep_if(account is not None and account.is_open and not account.password_hash)


@reminder(*access_emails.PAIRED_TEMPLATES, key=None)
async def _check_suspension_or_its_end(email: QueuedEmail) -> Variables | Withhold:
    action = await access_emails.choose_action(email.tx, email.mail, email.leased_by)
    if action == "wait":
        return AWAITS_OTHER_RELAY
    return Withhold(access_emails.DISCARD_REASON) if action == "discard" else email.variables


async def is_password_expiring(
    tx: Transaction, account_id: str, template_vars: Mapping[str, JsonValue], today: date
) -> bool:
    """Return whether an active account still has the password that a warning is about, and the password still works."""
    expires_on = await _load_password_expiry(tx, account_id)
    return expires_on is not None and expires_on > today and expires_on.isoformat() == template_vars.get("expires_on")


async def is_password_expired(tx: Transaction, account_id: str, template_vars: Mapping[str, JsonValue]) -> bool:
    """Return whether an active account still has the expired password that an email is about."""
    expires_on = await _load_password_expiry(tx, account_id)
    return expires_on is not None and expires_on.isoformat() == template_vars.get("expired_on")


async def _load_password_expiry(tx: Transaction, account_id: str) -> date | None:
    """Return the expiration date of an account's password, or None if the account is not active."""
    account = await accounts.get(tx, account_id)
    if account is None or account.state != "active":
        return None
    return account.password_expires_on


async def refresh_credential_warning(
    tx: Transaction, account_id: str, kind: str, template_vars: Mapping[str, JsonValue], today: date
) -> Mapping[str, JsonValue] | None:
    """Return the variables of a credential warning with the days left today, or None after a renewal or the expiration.

    A credential is a state or DEA registration or a license, and ``kind`` says which.
    """
    account = await accounts.get(tx, account_id)
    if account is None or not account.is_open:
        return None
    for credential in await credentials.list_for_account(tx, account_id):
        expires_on = compute_expiration_date(credential.lapses_on, credential.source)
        is_unchanged = credential.kind == kind and expires_on.isoformat() == template_vars.get("expires_on")
        if is_unchanged and expires_on > today and credential.status in ACTIVE_STATUSES:
            return {**template_vars, "days_left": (expires_on - today).days, **describe_license_list(credential)}
    return None


async def is_roster_unconfirmed(tx: Transaction, account_id: str, today: date, policy: Policy) -> bool:
    """Return whether an active supervisor still has to confirm the list of delegates."""
    account = await accounts.get(tx, account_id)
    confirmed_at = await delegates.get_roster_period_start(tx, account_id)
    if account is None or account.state != "active" or confirmed_at is None:
        return False
    # ``roster_days`` is how often a supervisor must confirm the list.
    return policy.local_date(confirmed_at) + timedelta(days=policy.roster_days) <= today
