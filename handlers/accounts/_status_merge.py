"""Combine a credential's stored status with one new report (rule 21).

Each report takes one of three paths:

* An *older* report is rejected, unless it is a sanction that would still be in force had it arrived in time.
* A newer *row of a list* counts, unless it lacks a value or may not show a recent message or renewal yet.
* A newer *message* counts.

On every path, a lapse does not end a sanction. If a revoked license is reported as lapsed, it stays revoked.
"""

from dataclasses import replace
from datetime import date, datetime, timedelta
from typing import Final, Literal

from handlers.accounts.validity import ACTIVE_STATUSES, add_expiration
from messages.credential import IN_RENEWAL, SANCTIONS
from store.accounts.credentials import UNDATED, CredentialStatus, Source

_LIST_DELAY_MAX: Final = timedelta(days=7)
"""A state that makes its list every week can take this long to show a sanction or a renewal."""

Rejection = Literal["older", "outranked", "sanctioned", "renewed", "no_expiration"]
"""The status is older than the stored one, gives way to another row of the same time, is too weak to end a sanction, does not
show a recent renewal yet, or is an active row that lacks the expiration date which is on file."""

# The ranks of rows with the same time, from the weakest to the strongest.
_LAPSED, _EXPIRED_OR_WITHOUT_DATE, _VALID, _SANCTIONED = range(4)


def merge_status(
    stored: CredentialStatus, new: CredentialStatus, last_message_at: datetime, today: date, *, is_overtaken: bool
) -> CredentialStatus | Rejection:
    """Return the status that results from a report, or why the stored one remains. What the report omits is kept.

    ``last_message_at`` is the time of the last message that a list or an administrator has replaced. ``is_overtaken`` says
    that the stored status was received after this report.
    """
    is_earlier_sanction = new.status in SANCTIONS and new.as_of < stored.as_of
    if is_earlier_sanction and _is_unconfirmed_renewal(stored):
        stored = _restore_lapse(stored, last_message_at)
    if stored.source == "message":
        last_message_at = stored.as_of
    loses_by_receipt = is_overtaken and _goes_by_order_of_receipt(stored, new)
    if _must_beat_last_statement(stored, new):
        stored = _date_by_last_statement(stored)

    if new.as_of < stored.as_of or loses_by_receipt:
        merged = _merge_older(stored, new, last_message_at)
    elif new.source == "list":
        merged = _merge_row(stored, new, today)
    else:
        merged = _merge_newer(stored, new)
    if not isinstance(merged, CredentialStatus) or merged.status == "active":
        return merged
    return add_expiration(replace(merged, active_as_of=None), stored.expiration)


def _is_unconfirmed_renewal(stored: CredentialStatus) -> bool:
    """Return whether an administrator's entry has replaced a lapse, and no source has called the credential active since."""
    return stored.source == "administrator" and stored.active_as_of == UNDATED


def _restore_lapse(renewal: CredentialStatus, last_message_at: datetime) -> CredentialStatus:
    """Return the lapse that a recorded renewal has replaced, because only the licensing office can end a sanction."""
    source: Source = "message" if renewal.as_of == last_message_at else "list"
    return replace(renewal, status="lapsed", source=source, active_as_of=None, term_ends_on=renewal.expiration)


def _goes_by_order_of_receipt(stored: CredentialStatus, new: CredentialStatus) -> bool:
    """Return whether the times of two statuses cannot tell which is newer, so that the one received later counts."""
    is_sanction = new.status in SANCTIONS
    if stored.source == "administrator":
        return new.source == "message" and not is_sanction
    return new.as_of == stored.as_of and (new.source == "message" or (new.as_of == UNDATED and not is_sanction))


def _must_beat_last_statement(stored: CredentialStatus, new: CredentialStatus) -> bool:
    """Return whether a sanction or lapse is compared with the time at which a source last called the credential active."""
    ends_validity = stored.status in ACTIVE_STATUSES and new.status not in ACTIVE_STATUSES
    return ends_validity and (new.status in SANCTIONS or not stored.is_status_omitted)


def _date_by_last_statement(stored: CredentialStatus) -> CredentialStatus:
    """Return the status as of that time. It differs from ``as_of`` only if a list's row has omitted a value."""
    if stored.active_as_of is None:
        return stored
    return replace(stored, as_of=stored.active_as_of, source="list" if stored.source == "message" else stored.source)


def _merge_older(
    stored: CredentialStatus, older: CredentialStatus, last_message_at: datetime
) -> CredentialStatus | Rejection:
    """Return what would be on file if a sanction had arrived in time. Reject it if it would have ended, and any other status."""
    is_dated_sanction = older.status in SANCTIONS and older.as_of != UNDATED
    if not is_dated_sanction or stored.status in SANCTIONS:
        return "older"
    if stored.source != "message":
        if older.as_of < last_message_at:  # A message in between has ended the sanction.
            return "older"
        if older.source == "message" and _may_lag_behind(stored, older):
            return older
    return _keep_sanction(older, stored) if is_lapse(stored) else "older"


def _merge_newer(stored: CredentialStatus, new: CredentialStatus) -> CredentialStatus:
    return _keep_sanction(stored, new) if stored.status in SANCTIONS and is_lapse(new) else new


def _merge_row(stored: CredentialStatus, row: CredentialStatus, today: date) -> CredentialStatus | Rejection:
    """Return the status that results from a list's row that is not older than the stored one, or reject the row."""
    completed = _complete_active_row(stored, row, today) if row.status == "active" else row
    if not isinstance(completed, CredentialStatus):
        return completed
    if rejection := _find_rejection(stored, completed, today):
        return rejection
    if row.status == stored.status and row.status not in ACTIVE_STATUSES:
        # An inactive registration lapsed on the day of the first list that reported it.
        return replace(row, lapses_on=min(row.lapses_on, stored.lapses_on))
    return _merge_newer(stored, completed)


def _complete_active_row(stored: CredentialStatus, row: CredentialStatus, today: date) -> CredentialStatus | Rejection:
    """Fill in what the row omits from the stored status. Reject the row if it needs its own value."""
    if row.is_status_omitted and stored.status in SANCTIONS:
        return "sanctioned"
    if row.is_status_omitted and stored.status in ACTIVE_STATUSES:
        row = replace(row, active_as_of=stored.active_as_of or stored.as_of)
    if row.expiration is not None or stored.expiration is None or stored.expiration == date.max:
        return row
    if stored.status == "active" or stored.expiration <= today:
        return "no_expiration"
    return replace(row, lapses_on=stored.expiration)


def _find_rejection(stored: CredentialStatus, row: CredentialStatus, today: date) -> Rejection | None:
    """Return why a list's row does not count, although it is not older than the stored status."""
    match stored.source:
        case "message":
            return _find_lag(stored, row) if _may_lag_behind(row, stored) else None
        case "administrator":
            is_later = (row.listed_on or date.min) > (stored.listed_on or date.min)
            return None if is_later or row.status in SANCTIONS else "older"
        case "list":
            return _compare_rows(stored, row, today)


def _may_lag_behind(row: CredentialStatus, message: CredentialStatus) -> bool:
    return row.as_of < message.as_of + _LIST_DELAY_MAX


def _find_lag(message: CredentialStatus, row: CredentialStatus) -> Rejection | None:
    """Return what a row of the week after a message does not show yet: its sanction, or its renewal."""
    if message.status in SANCTIONS:
        return "sanctioned"
    if message.status != "active" or row.status in SANCTIONS or row.expiration is None:
        return None
    if message.expiration:
        return "renewed" if row.expiration < message.expiration else None
    # If the renewal has no date, only a term that has ended is known to be an earlier one.
    return "renewed" if row.expiration <= (row.listed_on or date.min) else None


def _compare_rows(stored: CredentialStatus, row: CredentialStatus, today: date) -> Rejection | None:
    """Return why a row gives way to the stored row of the same time, if it does."""
    if row.as_of > stored.as_of or rank_status(row) >= rank_status(stored):
        return None
    if stored.status in SANCTIONS:
        return "sanctioned"
    # An undated row may be from a later list. Its lapse counts, unless it is that of an earlier term.
    is_current_lapse = row.status == "lapsed" and row.lapses_on >= min(stored.lapses_on - timedelta(days=1), today)
    return None if row.as_of == UNDATED and is_current_lapse else "outranked"


def rank_status(status: CredentialStatus) -> tuple[int, date, str]:
    """Return the sort key of rows with the same time: a sanction wins, then a valid row, and then the later expiration."""
    if status.status in SANCTIONS:
        return _SANCTIONED + SANCTIONS.index(status.status), date.min, ""
    if status.status == "lapsed":
        return _LAPSED, date.min, ""
    if status.status == "active" and status.expiration is None:  # Any row with an expiration date says more.
        return _EXPIRED_OR_WITHOUT_DATE, date.min, ""
    return (_EXPIRED_OR_WITHOUT_DATE if is_lapse(status) else _VALID), status.lapses_on, status.status


def is_lapse(status: CredentialStatus) -> bool:
    """Return whether a status says only that the credential has ended, and not why."""
    if status.status in (*SANCTIONS, IN_RENEWAL):
        return False
    return status.status == "lapsed" or (status.listed_on is not None and status.listed_on >= status.lapses_on)


def _keep_sanction(sanction: CredentialStatus, lapse: CredentialStatus) -> CredentialStatus:
    """Return the sanction with the time of a later lapse, which shows that the credential was still not valid then."""
    return replace(lapse, status=sanction.status, lapses_on=sanction.lapses_on, term_ends_on=lapse.expiration)
