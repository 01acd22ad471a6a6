"""Decide whether a credential is valid, given who reported its status and when (rule 21).

A license list describes one day. A list from February 10 that says "expires February 28" cannot tell whether the holder
renewed on February 20. From March 1 on, that registration is *unconfirmed*, which neither suspends nor reinstates an account.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace
from datetime import date, datetime, timedelta
from typing import Final, Literal

from pydantic import JsonValue

from handlers.accounts.states import compute_lapse_date
from handlers.context import Context, HandlerContext
from handlers.program.policy import Policy
from handlers.program.roles import Role
from messages.credential import IN_RENEWAL
from store.accounts.credentials import UNDATED, CredentialHolder, CredentialStatus, HeldCredential, Kind, Source

Validity = Literal["valid", "lapsed", "unconfirmed"]
ACTIVE_STATUSES: Final = ("active", IN_RENEWAL)
_DAY: Final = timedelta(days=1)


def assess_validity(context: Context, credential: HeldCredential | CredentialStatus) -> Validity:
    """Return whether a credential is valid today. A list's row that is on hold counts as unconfirmed."""
    return _assess(credential, context.today, context.policy)


def _assess(credential: HeldCredential | CredentialStatus, today: date, policy: Policy) -> Validity:
    if isinstance(credential, HeldCredential) and credential.hold and credential.source == "list":
        return "unconfirmed"
    if credential.lapses_on > today or credential.status == IN_RENEWAL:
        return "valid"
    return "unconfirmed" if _may_have_been_renewed(credential, policy) else "lapsed"


def _may_have_been_renewed(expired: HeldCredential | CredentialStatus, policy: Policy) -> bool:
    """Return whether a credential that is past its expiration date may have been renewed without our knowledge."""
    would_hear_of_renewal = expired.source == "message" or policy.renewals_by_message
    is_listed_after_expiration = expired.listed_on is not None and expired.listed_on >= expired.lapses_on
    return expired.status == "active" and not would_hear_of_renewal and not is_listed_after_expiration


def find_blocking_credentials(
    role: Role, held: Iterable[HeldCredential], suspension_causes: Collection[str], today: date, policy: Policy
) -> set[Kind]:
    """Return which credentials block an account. Without a confirmed status, an open cause of suspension stays as it is."""
    validities = {credential.kind: _assess(credential, today, policy) for credential in held}
    lapsed = {kind for kind in role.credentials if validities.get(kind) == "lapsed"}
    suspended = {kind for kind in role.credentials if f"credential:{kind}" in suspension_causes}
    return lapsed | {kind for kind in suspended if validities.get(kind) != "valid"}


def compute_day_after(expires_on: date) -> date:
    """Return the first invalid day of a registration that is valid through its expiration date."""
    return min(expires_on, date.max - _DAY) + _DAY


def compute_expiration_date(lapses_on: date, source: Source) -> date:
    """Return the expiration date as it was reported: a message gives the first invalid day, and all others the last valid one."""
    return lapses_on if source == "message" else lapses_on - _DAY


def build_listed_status(
    context: Context, number: str, status: str, *, expires_on: date | None, as_of: datetime | None
) -> CredentialStatus:
    """Return the status of a CSP registration in a license list. A list with a future date counts as undated."""
    # A list that is retried or replayed must not become newer than what was reported in the meantime.
    received_at = context.received_at if isinstance(context, HandlerContext) else context.now
    received_on = context.policy.local_date(received_at)
    if as_of is not None and UNDATED < as_of < context.policy.day_begins(received_on + _DAY):
        listed_on, as_of = context.policy.local_date(as_of), min(as_of, received_at)
    else:
        listed_on, as_of = None, UNDATED
    lapses_on = _compute_listed_lapse_date(status, expires_on, reported_on=listed_on or received_on)
    listed = CredentialStatus("csp", number, status, lapses_on, as_of, source="list", listed_on=listed_on)
    return add_expiration(listed, expires_on and compute_day_after(expires_on))


def _compute_listed_lapse_date(status: str, last_valid_on: date | None, *, reported_on: date) -> date:
    """Return the first invalid day of a registration in a license list."""
    if status not in ACTIVE_STATUSES:
        return compute_lapse_date(status, last_valid_on, reported_on=reported_on)
    return date.max if last_valid_on is None else compute_day_after(last_valid_on)


def add_expiration(status: CredentialStatus, expiration: date | None) -> CredentialStatus:
    """Return the status with ``expiration`` as the first day after its term, unless its term is already known."""
    return status if status.expiration else replace(status, term_ends_on=expiration)


def describe_license_list(credential: HeldCredential | CredentialHolder) -> dict[str, JsonValue]:
    """Return the template variables that tell on which list an email is based. There are none for another source."""
    if credential.source != "list":
        return {}
    return {"source": "list", "listed_on": credential.listed_on.isoformat() if credential.listed_on else None}
