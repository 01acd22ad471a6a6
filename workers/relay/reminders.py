"""Make sure that a reminder is still true when it is sent (rules 12, 21, 23, 33, 35, 47, 55 and 97).

A reminder waits in the outbox until 6:30 AM, and for as long as the mail server is unavailable. Just before each attempt, it is
compared with the database, and then updated or discarded. Its deduplication key says whom it concerns, so reminders that an
earlier release stored are checked in the same way.

The reminders to one person about one subject form a series. Only the newest of a series is sent, and at most one a day.

Emails about a suspension and its end are checked too, as ``access_emails.py`` describes. So is the role of the
recipient of a clinical alert.

One email can combine several outbox rows, its *parts*.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from functools import lru_cache

from pydantic import JsonValue

from handlers.accounts import reminders as account_reminders
from handlers.history.reminders import is_report_retrievable
from handlers.program.policy import Policy
from handlers.program.roles import Roles, standard_roles
from handlers.registration.reminders import is_change_open, is_link_requested, is_registration_waiting
from handlers.reviews.reminders import has_lost_review_duty, refresh_review_reminder
from store.contract import Transaction
from store.messaging import outbox
from store.messaging.outbox import LeasedMessage, SendingOutcome, SeriesEntry
from workers.relay import access_emails

_ACCOUNT_AND_DAY = re.compile(r"[\w.]+:(?P<owner>.+):(?P<position>\d{4}-\d\d-\d\d)")
_DAY_AND_ADDRESS = re.compile(r"[\w.]+:(?P<position>\d{4}-\d\d-\d\d):(?P<owner>.+)")
_KEY_PATTERNS = {
    "account.change_incomplete": _ACCOUNT_AND_DAY,
    "account.password_expired": _ACCOUNT_AND_DAY,
    "account.password_expiring": _ACCOUNT_AND_DAY,
    "credential.expiring": re.compile(r"[\w.]+:(?P<owner>.+):(?P<kind>\w+):(?P<position>\d{4}-\d\d-\d\d)"),
    "delegate.link_asked": _ACCOUNT_AND_DAY,
    "delegate.link_pending": _ACCOUNT_AND_DAY,
    "delegate.roster_due": _ACCOUNT_AND_DAY,
    "history.decided": _ACCOUNT_AND_DAY,
    "registration.reminder": re.compile(r"[\w.]+:(?P<owner>.+):(?P<since>\d{4}-\d\d-\d\dT.+):(?P<position>\d+)"),
    "registration.supervisor_asked": _ACCOUNT_AND_DAY,
    "review.due_digest": _ACCOUNT_AND_DAY,
    "submission.error_reminder": _DAY_AND_ADDRESS,
    "ticket.awaiting": _DAY_AND_ADDRESS,
}
"""The key of each type of reminder. ``owner`` is an account, a request or an address. ``position`` orders the series.

The position is a date, except for a registration, where it is the number of days waited since the time ``since``.
"""

_PRESCRIBER_TEMPLATES = frozenset({"review.alert_digest", "review.due_digest"})
"""These are sent only while the recipient's role has a review duty."""

_SERIES_DAYS = 366
"""How far back a series is read. An older reminder can still be waiting only if the site was down for more than a year."""
_EARLIER_REMINDER_DELAY = timedelta(seconds=10)
"""How long a reminder waits for the result of an earlier one. A mail server usually answers within seconds."""


@dataclass(slots=True)
class CheckedEmail:
    """What becomes of the parts of one email."""

    to_send: list[LeasedMessage] = field(default_factory=list)
    """The parts that are sent now, with current facts."""
    changed: list[LeasedMessage] = field(default_factory=list)
    """Those parts in ``to_send`` whose facts differ from the stored ones."""
    withheld: list[SendingOutcome] = field(default_factory=list)
    """The results of the parts that are discarded or delayed."""


def is_reminder(mail: LeasedMessage) -> bool:
    """Return whether an email is checked against the database before it is sent."""
    return mail.name in access_emails.PAIRED_TEMPLATES or mail.name in _PRESCRIBER_TEMPLATES or bool(_parse_key(mail))


def _parse_key(mail: LeasedMessage) -> re.Match[str] | None:
    pattern = _KEY_PATTERNS.get(mail.name)
    return pattern.fullmatch(mail.key or "") if pattern else None


async def check_reminders(
    tx: Transaction,
    parts: Sequence[LeasedMessage],
    policy: Policy,
    now: datetime,
    *,
    leased_by: str,
    roles: Roles | None = None,
) -> CheckedEmail:
    """Check the parts of one email. Only reminders are updated. ``roles`` are the site's, by default the standard ones."""
    today = policy.local_date(now)
    midnight = policy.day_begins(today)
    checked = CheckedEmail()
    for part in parts:
        if outcome := await _check_access_email(tx, part, leased_by, now):
            checked.withheld.append(outcome)
            continue
        if await _is_for_former_prescriber(tx, part, roles):
            checked.withheld.append(_discard(part, "the recipient's role has changed", now))
            continue
        key = _parse_key(part)
        if key is None or not _has_readable_facts(part):
            checked.to_send.append(part)
            continue
        series = await outbox.load_series(tx, _list_series_keys(part, key, today, policy))
        if outcome := _check_series(part, series, leased_by, midnight, now):
            checked.withheld.append(outcome)
            continue
        facts = await _load_current_facts(tx, part, key, today, policy)
        if facts is None:
            checked.withheld.append(_discard(part, "the reminder no longer applies", now))
            continue
        current = replace(part, facts_json=json.dumps(facts))
        checked.to_send.append(current)
        if facts != part.facts:
            checked.changed.append(current)
    return checked


async def _check_access_email(
    tx: Transaction, mail: LeasedMessage, leased_by: str, now: datetime
) -> SendingOutcome | None:
    """Return the result of a suspension or reinstatement email that is not sent now, and None for any other email."""
    if mail.name not in access_emails.PAIRED_TEMPLATES:
        return None
    action = await access_emails.choose_action(tx, mail, leased_by)
    if action == "wait":
        return _delay(mail, now)
    return _discard(mail, access_emails.DISCARD_REASON, now) if action == "discard" else None


async def _is_for_former_prescriber(tx: Transaction, mail: LeasedMessage, roles: Roles | None) -> bool:
    key = _ACCOUNT_AND_DAY.fullmatch(mail.key or "") if mail.name in _PRESCRIBER_TEMPLATES else None
    return key is not None and await has_lost_review_duty(tx, key["owner"], roles or standard_roles())


def _has_readable_facts(mail: LeasedMessage) -> bool:
    """Return False for a damaged row, which rendering reports."""
    try:
        return isinstance(mail.facts, dict)
    except ValueError:
        return False


def _list_series_keys(reminder: LeasedMessage, key: re.Match[str], today: date, policy: Policy) -> list[str]:
    """Return the keys that the reminders of this series can have, oldest first."""
    positions: Sequence[str]
    if reminder.name == "registration.reminder":
        days_waited = {int(key["position"]), *policy.registration_reminder_days}
        positions = [str(days) for days in sorted(days_waited)]
    else:
        positions = _list_series_days(date.fromisoformat(key["position"]), today)
    prefix = key.string[: key.start("position")]
    suffix = key.string[key.end("position") :]
    return [f"{prefix}{position}{suffix}" for position in positions]


@lru_cache(maxsize=32)  # A morning's thousands of reminders have only a few different days.
def _list_series_days(own_day: date, today: date) -> tuple[str, ...]:
    days = range(own_day.toordinal() - _SERIES_DAYS, max(own_day, today).toordinal() + 1)
    return tuple(date.fromordinal(day).isoformat() for day in days)


def _check_series(
    reminder: LeasedMessage,
    series: Sequence[SeriesEntry],
    leased_by: str,
    midnight: datetime,
    now: datetime,
) -> SendingOutcome | None:
    """Return the result of a reminder that must give way to another of its series, or None if it may be sent."""
    if series[-1].no != reminder.no:
        return _discard(reminder, "replaced by a newer reminder", now)
    if any(entry.state == "sent" and entry.settled_at and entry.settled_at >= midnight for entry in series):
        return _discard(reminder, "the same reminder was already sent today", now)
    if any(entry.leased_by not in (None, leased_by) for entry in series):
        return _delay(reminder, now)
    return None


async def _load_current_facts(
    tx: Transaction, reminder: LeasedMessage, key: re.Match[str], today: date, policy: Policy
) -> Mapping[str, JsonValue] | None:
    """Return the facts that a reminder has today, or None if it is no longer true."""
    owner = key["owner"]
    facts = reminder.facts
    # The position is the reminder's date in all cases that use this comparison.
    is_from_earlier_day = key["position"] < today.isoformat()
    match reminder.name:
        # This lists a prescriber's patients whose prescription histories are due for review.
        case "review.due_digest":
            return await refresh_review_reminder(tx, owner, facts, today, policy)
        case "credential.expiring":
            return await account_reminders.refresh_credential_warning(tx, owner, key["kind"], facts, today)
        case "submission.error_reminder" | "ticket.awaiting":  # Each day's email lists all that is still open.
            is_true = not is_from_earlier_day
        case "account.password_expiring":  # A missed day is not made up later (rule 33).
            is_true = not is_from_earlier_day and await account_reminders.is_password_expiring(tx, owner, facts, today)
        case "account.password_expired":
            is_true = await account_reminders.is_password_expired(tx, owner, facts)
        # A supervisor must confirm the list of delegates who may act on their behalf.
        case "delegate.roster_due":
            is_true = await account_reminders.is_roster_unconfirmed(tx, owner, today, policy)
        case "registration.reminder":
            is_true = await is_registration_waiting(tx, owner, key["since"])
        case "registration.supervisor_asked" | "delegate.link_asked" | "delegate.link_pending":
            is_true = await is_link_requested(tx, owner)
        case "account.change_incomplete":
            is_true = await is_change_open(tx, owner)
        case "history.decided":
            is_true = await is_report_retrievable(tx, owner, today)
        case _:
            raise ValueError(f"{reminder.name} is not a type of reminder.")
    return facts if is_true else None


def _delay(reminder: LeasedMessage, now: datetime) -> SendingOutcome:
    reason = "delayed: another relay is working on an earlier reminder"
    return SendingOutcome(
        reminder.no, state="due", attempts=reminder.attempts, due_at=now + _EARLIER_REMINDER_DELAY, reply=reason
    )


def _discard(reminder: LeasedMessage, reason: str, now: datetime) -> SendingOutcome:
    return SendingOutcome(
        reminder.no, state="discarded", attempts=reminder.attempts, due_at=now, reply=f"not sent: {reason}"
    )
