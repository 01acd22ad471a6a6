"""Find the active accounts whose controlled substance practitioner (CSP) registration the license lists do not settle (rule 21).

No revocation can reach an account that the lists lack. Its absence proves nothing either, so a person must check it.
"""

from collections.abc import Container, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from typing import Final, NamedTuple

from handlers.program.expiration_limits import HELD_ACCOUNTS_MIN
from handlers.program.policy import Policy
from handlers.program.roles import Roles
from messages.credential import IN_RENEWAL
from messages.values.date_display import format_date
from store.accounts import license_holds, license_lists
from store.accounts.credentials import UNDATED
from store.accounts.license_lists import AccountRegistration, AwaitingFilter, LicenseList
from store.contract import Transaction
from store.operations import follow_ups

FOLLOW_UP: Final = "unverified-registrations"
ABSENT_AFTER: Final = timedelta(days=30)
"""This spans four weekly lists, so one short file causes no task."""
_RENEWAL_MAX: Final = timedelta(days=90)
"""A licensing office may need some weeks for the renewals that arrive just before a common expiration date."""


@dataclass(frozen=True, slots=True)
class UnverifiedAccount:
    """An account that an administrator must check."""

    account_id: str
    reason: str
    is_absent: bool = False
    """Whether the reason is that the lists lack its registration."""
    task: str = ""
    """The key of its task, if that is more than the account's ID."""
    is_rejected: bool = False
    """Whether the reason is a list's row with an unknown status."""


class _Criteria(NamedTuple):
    """What each registration is judged by."""

    policy: Policy
    today: date
    absent_since: date | None
    required_roles: Container[str]
    overdue: AwaitingFilter | None
    are_few_held: bool
    """Many held rows are the operators' alert, and not tasks. A few remain if the corrected list lacks them."""
    done_tasks: Container[str]
    """An administrator's check counts for as long as a list does."""


async def find_accounts(
    tx: Transaction,
    policy: Policy,
    roles: Roles,
    now: datetime,
    *,
    overdue: AwaitingFilter | None,
    among: Sequence[str] | None = None,
) -> list[UnverifiedAccount]:
    """Return the accounts to check, except those that are marked as done, and the ``overdue`` ones, which have their own task.

    ``among`` limits the search to the accounts with these IDs.
    """
    newest = await license_lists.get_newest(tx)
    if newest is None:
        return []
    today = policy.local_date(now)
    since = _choose_absence_start(newest, policy, today)
    if among is None:
        registrations = await license_lists.list_doubtful(tx, unreported_since=since)
    else:
        registrations = await license_lists.list_for_accounts(tx, among)
    if not registrations:
        return []
    held_count = (await license_holds.count_accounts(tx))["held"]
    criteria = _Criteria(
        policy=policy,
        today=today,
        absent_since=since,
        required_roles=roles.needing("csp"),
        overdue=overdue,
        are_few_held=held_count < HELD_ACCOUNTS_MIN,
        done_tasks=await follow_ups.list_done(tx, FOLLOW_UP, since=now - ABSENT_AFTER),
    )
    return [account for registration in registrations if (account := _classify(registration, criteria))]


def _classify(registration: AccountRegistration, criteria: _Criteria) -> UnverifiedAccount | None:
    """Return why a registration is an open task, or None if it is not."""
    account_id = registration.account_id
    if registration.rejected_status is not None:  # The row may hide a sanction, so nothing else excuses the account.
        rejection = _describe_rejection(account_id, registration.rejected_status)
        return None if rejection.task in criteria.done_tasks else rejection
    is_required = registration.role in criteria.required_roles
    if not is_required or account_id in criteria.done_tasks or _is_overdue(registration, criteria.overdue):
        return None
    if registration.hold == "held" and criteria.are_few_held:
        return UnverifiedAccount(account_id, "inactive or expired on a license list that may be wrong")
    if criteria.absent_since and (absence := _describe_absence(registration, criteria.policy, criteria.absent_since)):
        return UnverifiedAccount(account_id, absence, is_absent=True)
    if (began_on := _find_renewal_start(registration)) and began_on <= criteria.today - _RENEWAL_MAX:
        return UnverifiedAccount(account_id, f"in renewal since {format_date(began_on)}")
    return None


def _describe_rejection(account_id: str, status: str) -> UnverifiedAccount:
    """Return a task that has the status in its key, so that a check of ``PENDING`` does not hide a later sanction."""
    finding = f"the unknown status “{status}”" if status else "no status"
    return UnverifiedAccount(
        account_id, f"has {finding} on a license list", task=f"{account_id} status {status}".strip(), is_rejected=True
    )


def _choose_absence_start(newest: LicenseList, policy: Policy, today: date) -> date | None:
    """Return the day since which a registration must have been reported, or None if the lists cannot show an absence.

    When the lists stop, the accounts that the last one lacks remain tasks, unless the site needs no further lists.
    """
    since = today - ABSENT_AFTER
    if newest.listed_on is None or (policy.renewals_by_message and newest.listed_on < since):
        return None
    return min(since, newest.listed_on)


def _is_overdue(registration: AccountRegistration, overdue: AwaitingFilter | None) -> bool:
    """Return whether the filter selects a registration."""
    if overdue is None or registration.lapses_on is None or registration.source == "message":
        return False
    listed_on = registration.listed_on or date.min
    is_unconfirmed = registration.status == IN_RENEWAL or (
        registration.status == "active" and listed_on < registration.lapses_on
    )
    return is_unconfirmed and listed_on < overdue.listed_before and registration.lapses_on <= overdue.lapses_by


def _describe_absence(registration: AccountRegistration, policy: Policy, since: date) -> str | None:
    """Return how long the lists have lacked a registration, or None if it was reported since a day, or its account is new."""
    if policy.local_date(registration.approved_at) >= since:
        return None
    if registration.as_of is None:
        return "on no license list"
    reported_on = _find_last_report(registration, policy)
    if reported_on is None:
        return "on no dated license list"
    return f"on no license list since {format_date(reported_on)}" if reported_on < since else None


def _find_last_report(registration: AccountRegistration, policy: Policy) -> date | None:
    """Return the latest day on which a dated list or a message had the registration."""
    status_at = registration.as_of
    status_on = policy.local_date(status_at) if status_at and status_at != UNDATED else None
    return max(filter(None, (status_on, registration.listed_on, registration.last_listed_on)), default=None)


def _find_renewal_start(registration: AccountRegistration) -> date | None:
    """Return the day after the expiration date of a registration in renewal, or else the date of its first such list."""
    if registration.status != IN_RENEWAL:
        return None
    has_no_expiration = registration.lapses_on == date.max
    if has_no_expiration:
        return registration.first_listed_on or registration.listed_on
    return registration.lapses_on
