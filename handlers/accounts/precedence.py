"""Decide whether a reported credential status replaces the stored one (rule 21).

The newer status wins, but the sources differ in delay and in detail. A license list can be days behind a message, and may call a
revoked registration merely inactive. So weaker information never ends a sanction, in whichever order the reports arrive.
For example, a message revokes a license on Monday, and Wednesday's list still calls it active. The license stays revoked.

The order of arrival matters in these cases, which the next current list corrects:

- An undated lapse replaces an undated active row that was loaded earlier, unless it concerns an earlier term.
- A row without an expiration date keeps the date that is on file when it arrives. Older reports do not change that date.
- A row that was ignored in the week after a message stays ignored. A renewal that arrives after a newer row is superseded.
- If the stored status is a lapse, an older sanction that arrives late counts, even if a list in between had ended it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from typing import Final, Literal

from handlers.accounts.validity import ACTIVE_STATUSES, add_expiration
from handlers.context import AnyContext
from messages.credential import IN_RENEWAL, SANCTIONS
from store.accounts import credentials
from store.accounts.credentials import UNDATED, CredentialStatus, Source, StoredStatus

_LIST_DELAY_MAX: Final = timedelta(days=7)
"""A state that makes its list every week can take this long to show a sanction or a renewal."""

_Rejection = Literal["older", "outranked", "sanctioned", "renewed", "no_expiration"]
"""The status is older than the stored one, gives way to another row of the same time, is too weak to end a sanction, does not
show a recent renewal yet, or is an active row that lacks the expiration date which is on file."""
_Verdict = Literal["stored", "unchanged", _Rejection]


class _RejectedError(Exception):
    """A report does not count, so the stored status remains."""

    def __init__(self, reason: _Rejection) -> None:
        super().__init__(reason)
        self.reason: _Rejection = reason


@dataclass(frozen=True, slots=True)
class Report:
    """A reported status, and what became of it."""

    status: CredentialStatus
    verdict: _Verdict
    previous: CredentialStatus | None
    """The status that was on file."""
    overtaken_by: int | None = None
    """The inbox number of that status, if it was received after this one, which was retried, replayed or woken."""

    @property
    def is_accepted(self) -> bool:
        """Return whether the status is now on file."""
        return self.verdict in ("stored", "unchanged")


async def store_reports(context: AnyContext, statuses: Sequence[CredentialStatus]) -> list[Report]:
    """Store those statuses of one message that take precedence, and return a report for each. All share a kind and scope."""
    positions_by_key = defaultdict[str, list[int]](list)
    for position, status in enumerate(statuses):
        positions_by_key[status.key].append(position)
    stored_by_key = await _lock_stored(context, statuses[0], list(positions_by_key))
    reports = dict[int, Report]()
    newer_statuses = []
    statuses_with_new_details = []
    for key, positions in positions_by_key.items():
        stored = stored_by_key.get(key)
        previous = stored.status if stored else None
        overtaken_by = stored.seq if stored and stored.seq > context.seq else None
        rows = [statuses[position] for position in positions]
        winner, verdicts = _choose(rows, stored, context.today, is_overtaken=overtaken_by is not None)
        for position, verdict in zip(positions, verdicts, strict=True):
            reports[position] = Report(statuses[position], verdict, previous, overtaken_by)
        if winner is None:
            continue
        winner = replace(winner, scope=rows[0].scope)
        if previous and winner.as_of < previous.as_of:
            await credentials.overrule(context.tx, winner, context.seq)
        else:
            newer_statuses.append(winner)
        if _has_new_details(winner, stored):
            statuses_with_new_details.append(winner)
    await credentials.store_all(context.tx, newer_statuses, context.seq)
    await credentials.store_details(context.tx, statuses_with_new_details, context.seq)
    await credentials.note_listed(context.tx, [report.status for report in reports.values() if _only_confirms(report)])
    return [reports[position] for position in range(len(statuses))]


async def predict_status(
    context: AnyContext, status: CredentialStatus
) -> tuple[CredentialStatus | None, CredentialStatus | None]:
    """Return the status on file, and the one with which ``store_reports`` would replace it, if any. This only reads."""
    stored = await credentials.load_stored(context.tx, status.kind, status.key, status.scope)
    if stored is None:
        return None, status
    winner, _ = _choose([status], stored, context.today, is_overtaken=stored.seq > context.seq)
    return stored.status, winner


def _only_confirms(report: Report) -> bool:
    """Return whether an active row leaves the stored status in place, but must still count against an older sanction."""
    row = report.status
    stored = report.previous
    if report.verdict == "older" and stored and stored.source == "administrator" and row.source == "list":
        return row.as_of > stored.as_of and row.status in ACTIVE_STATUSES and not is_lapse(row)
    return report.verdict == "no_expiration"


async def _lock_stored(context: AnyContext, first: CredentialStatus, keys: Sequence[str]) -> dict[str, StoredStatus]:
    """Return the statuses in force. A holder without a status of their own has the one that all holders of the number share."""
    shared = await credentials.lock_all(context.tx, first.kind, keys)
    return shared | await credentials.lock_all(context.tx, first.kind, keys, first.scope) if first.scope else shared


def _has_new_details(new: CredentialStatus, stored: StoredStatus | None) -> bool:
    """Return whether ``credentials.store_details`` may have something to write."""
    details = (new.term_ends_on, new.active_as_of)
    if stored is None or stored.status.scope != new.scope:
        return any(details)
    return stored.is_on_hold or details != (stored.status.term_ends_on, stored.status.active_as_of)


def _choose(
    rows: Sequence[CredentialStatus], stored: StoredStatus | None, today: date, *, is_overtaken: bool
) -> tuple[CredentialStatus | None, list[_Verdict]]:
    """Return the status to write for one number, if any, and the verdict on each of its rows.

    Of the rows with the same time, only the one with the highest rank is applied.
    """
    ascending = sorted(range(len(rows)), key=lambda index: (rows[index].as_of, _rank(rows[index])))
    best_index_by_time = {rows[index].as_of: index for index in ascending}
    best_rows = [rows[index] for index in best_index_by_time.values()]
    winner, verdict_by_time = _apply_in_order(best_rows, stored, today, is_overtaken=is_overtaken)
    verdicts: list[_Verdict] = []
    for index, row in enumerate(rows):
        best_index = best_index_by_time[row.as_of]
        verdict = verdict_by_time[row.as_of]
        verdicts.append(verdict if index == best_index else _judge_rival(row, rows[best_index], verdict))
    return winner, verdicts


def _apply_in_order(
    rows: Sequence[CredentialStatus], stored: StoredStatus | None, today: date, *, is_overtaken: bool
) -> tuple[CredentialStatus | None, dict[datetime, _Verdict]]:
    """Apply rows of different times to the stored status. Return the status to write, if any, and each time's verdict."""
    current = stored.status if stored else None
    last_message_at = (stored and stored.message_as_of) or UNDATED
    is_on_hold = stored is not None and stored.is_on_hold
    winner = None
    verdict_by_time = dict[datetime, _Verdict]()
    for row in rows:
        try:
            result = _merge(current, row, last_message_at, today, is_overtaken=is_overtaken) if current else row
        except _RejectedError as rejection:
            verdict_by_time[row.as_of] = rejection.reason
            continue
        is_unchanged = current is not None and _adds_nothing(result, current)
        verdict_by_time[row.as_of] = "unchanged" if is_unchanged else "stored"
        # A row on hold that another list repeats is written again, so that it is judged together with that list.
        if not is_unchanged or is_on_hold:
            current = winner = result
    return winner, verdict_by_time


def _judge_rival(row: CredentialStatus, applied_row: CredentialStatus, applied_verdict: _Verdict) -> _Verdict:
    """Return the verdict on a row that was not applied, because another one has the same time and at least its rank."""
    if _rank(row) < _rank(applied_row):
        return "outranked"
    return "unchanged" if applied_verdict == "stored" else applied_verdict


def _merge(
    stored: CredentialStatus, new: CredentialStatus, last_message_at: datetime, today: date, *, is_overtaken: bool
) -> CredentialStatus:
    """Return the status that results from a new report. What the report omits is kept.

    Raises:
        _RejectedError: the stored status remains.
    """
    is_sanction = new.status in SANCTIONS
    is_earlier_sanction = is_sanction and new.as_of < stored.as_of
    current = _disregard_unconfirmed_renewal(stored, last_message_at) if is_earlier_sanction else stored
    rival = _date_by_last_statement(current, new)
    is_older = new.as_of < rival.as_of or (is_overtaken and _goes_by_order_of_receipt(current, new))
    can_count_late = is_sanction and new.as_of != UNDATED and current.status not in SANCTIONS
    if not is_older:
        merged = _decide(rival, _complete_row(current, new, today), today)
    elif can_count_late:
        newest_message_at = current.as_of if current.source == "message" else last_message_at
        merged = _decide_late_sanction(rival, new, newest_message_at)
    else:
        raise _RejectedError("older")
    if merged.status == "active":
        return merged
    return add_expiration(replace(merged, active_as_of=None), current.expiration)


def _disregard_unconfirmed_renewal(stored: CredentialStatus, last_message_at: datetime) -> CredentialStatus:
    """Return the lapse that a recorded renewal has replaced, because only the licensing office can end a sanction."""
    if stored.source != "administrator" or stored.active_as_of != UNDATED:
        return stored
    source: Source = "message" if stored.as_of == last_message_at else "list"
    return replace(stored, status="lapsed", source=source, active_as_of=None, term_ends_on=stored.expiration)


def _date_by_last_statement(stored: CredentialStatus, new: CredentialStatus) -> CredentialStatus:
    """Return the stored status with the time that a sanction or lapse must beat, if a list's row has omitted a value."""
    if stored.active_as_of is None or stored.status not in ACTIVE_STATUSES or new.status in ACTIVE_STATUSES:
        return stored
    if stored.is_status_omitted and new.status not in SANCTIONS:
        return stored
    return replace(stored, as_of=stored.active_as_of, source="list" if stored.source == "message" else stored.source)


def _goes_by_order_of_receipt(stored: CredentialStatus, new: CredentialStatus) -> bool:
    """Return whether the times of two statuses cannot tell which is newer, so that the one received later counts."""
    is_sanction = new.status in SANCTIONS
    if stored.source == "administrator":
        return new.source == "message" and not is_sanction
    return new.as_of == stored.as_of and (new.source == "message" or (new.as_of == UNDATED and not is_sanction))


def _complete_row(stored: CredentialStatus, row: CredentialStatus, today: date) -> CredentialStatus:
    """Fill in what a list's row omits from the stored status. Reject the row if it needs its own value."""
    if row.source != "list" or row.status != "active":
        return row
    if row.is_status_omitted:
        if stored.status in SANCTIONS:
            raise _RejectedError("sanctioned")
        if stored.status in ACTIVE_STATUSES:
            row = replace(row, active_as_of=stored.active_as_of or stored.as_of)
    if row.expiration is not None or stored.expiration is None or stored.expiration == date.max:
        return row
    if stored.status == "active" or stored.expiration <= today:
        raise _RejectedError("no_expiration")
    return replace(row, lapses_on=stored.expiration)


def _decide(stored: CredentialStatus, new: CredentialStatus, today: date) -> CredentialStatus:
    """Return the status that results from a report that is not older than the stored one, or reject the report."""
    if new.source == "list" and (rejection := _find_rejection(stored, new, today)):
        raise _RejectedError(rejection)
    if stored.status in SANCTIONS and is_lapse(new):
        return _keep_sanction(stored, new)
    if new.source == "list" and new.status == stored.status and new.status not in ACTIVE_STATUSES:
        # An inactive registration lapsed on the day of the first list that reported it.
        return replace(new, lapses_on=min(new.lapses_on, stored.lapses_on))
    return new


def _decide_late_sanction(
    stored: CredentialStatus, sanction: CredentialStatus, last_message_at: datetime
) -> CredentialStatus:
    """Return what would be on file if a sanction had arrived before the newer status. Reject it if it would have ended."""
    if stored.source != "message":
        if sanction.as_of < last_message_at:
            raise _RejectedError("older")
        if sanction.source == "message" and stored.as_of < sanction.as_of + _LIST_DELAY_MAX:
            return sanction
    if not is_lapse(stored):
        raise _RejectedError("older")
    return _keep_sanction(sanction, stored)


def _find_rejection(stored: CredentialStatus, row: CredentialStatus, today: date) -> _Rejection | None:
    """Return why a list's row does not count, although it is not older than the stored status."""
    is_sanctioned = stored.status in SANCTIONS
    if stored.source == "message":
        return _find_lag(stored, row) if row.as_of < stored.as_of + _LIST_DELAY_MAX else None
    if stored.source == "administrator":
        is_later = (row.listed_on or date.min) > (stored.listed_on or date.min)
        return None if is_later or row.status in SANCTIONS else "older"
    if row.as_of > stored.as_of or _rank(row) >= _rank(stored):
        return None
    if is_sanctioned:
        return "sanctioned"
    # An undated row may be from a later list. Its lapse counts, unless it is that of an earlier term.
    is_current_lapse = row.status == "lapsed" and row.lapses_on >= min(stored.lapses_on - timedelta(days=1), today)
    return None if row.as_of == UNDATED and is_current_lapse else "outranked"


def _find_lag(message: CredentialStatus, row: CredentialStatus) -> _Rejection | None:
    """Return what a row of the week after a message does not show yet: its sanction, or its renewal."""
    if message.status in SANCTIONS:
        return "sanctioned"
    if message.status != "active" or row.status in SANCTIONS or row.expiration is None:
        return None
    # If the renewal has no date, only a term that has ended is known to be an earlier one.
    is_earlier = (
        row.expiration < message.expiration if message.expiration else row.expiration <= (row.listed_on or date.min)
    )
    return "renewed" if is_earlier else None


def _rank(status: CredentialStatus) -> tuple[int, date, str]:
    """Order rows of the same time: a sanction wins, then a valid registration, and then the later expiration date."""
    if status.status in SANCTIONS:
        return 3 + SANCTIONS.index(status.status), date.min, ""
    if status.status == "lapsed":
        return 0, date.min, ""
    if status.status == "active" and status.expiration is None:  # Any row with an expiration date says more.
        return 1, date.min, ""
    return (1 if is_lapse(status) else 2), status.lapses_on, status.status


def is_lapse(status: CredentialStatus) -> bool:
    """Return whether a status says only that the credential has ended, and not why."""
    if status.status in (*SANCTIONS, IN_RENEWAL):
        return False
    return status.status == "lapsed" or (status.listed_on is not None and status.listed_on >= status.lapses_on)


def _keep_sanction(sanction: CredentialStatus, lapse: CredentialStatus) -> CredentialStatus:
    """Return the sanction with the time of a later lapse, which shows that the credential was still not valid then."""
    return replace(lapse, status=sanction.status, lapses_on=sanction.lapses_on, term_ends_on=lapse.expiration)


def _adds_nothing(new: CredentialStatus, stored: CredentialStatus) -> bool:
    """Return whether a list's row only repeats the stored status, without a later date. An empty cell is no difference."""
    return (
        new.source == "list"
        and stored.source != "administrator"
        and (new.as_of, new.lapses_on, new.status) == (stored.as_of, stored.lapses_on, stored.status)
        and (new.is_status_omitted or not stored.is_status_omitted)
        and new.holder_name in ("", stored.holder_name)
        and new.holder_email in ("", stored.holder_email)
        and new.npi in ("", stored.npi)
    )
