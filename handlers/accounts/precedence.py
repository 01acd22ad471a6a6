"""Decide whether a reported credential status replaces the stored one (rule 21).

The newer status wins, but the sources differ in delay and in detail. A license list can be days behind a message, and may call a
revoked registration merely inactive. So weaker information never ends a sanction, in whichever order the reports arrive.
For example, a message revokes a license on Monday, and Wednesday's list still calls it active. The license stays revoked.
``_status_merge.py`` decides this for two statuses. This module applies it to all rows of a message, and stores the result.

The order of arrival matters in these cases, which the next current list corrects:

- An undated lapse replaces an undated active row that was loaded earlier, unless it concerns an earlier term.
- A row without an expiration date keeps the date that is on file when it arrives. Older reports do not change that date.
- A row that was ignored in the week after a message stays ignored. A renewal that arrives after a newer row is superseded.
- If the stored status is a lapse, an older sanction that arrives late counts, even if a list in between had ended it.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import date, datetime
from typing import Literal

from handlers.accounts._status_merge import Rejection, is_lapse, merge_status, rank_status
from handlers.accounts.validity import ACTIVE_STATUSES
from handlers.context import AnyContext
from store.accounts import credentials
from store.accounts.credentials import UNDATED, CredentialStatus, Kind, StoredStatus

_Verdict = Literal["stored", "unchanged", Rejection]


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


@dataclass(slots=True)
class _Writes:
    """What one message changes in the stored statuses."""

    late_sanctions: list[CredentialStatus] = field(default_factory=list)
    """These replace a newer status."""
    newer: list[CredentialStatus] = field(default_factory=list)
    with_new_details: list[CredentialStatus] = field(default_factory=list)
    """Those of both lists that also change the seldom written columns."""

    def add(self, winner: CredentialStatus, stored: StoredStatus | None) -> None:
        if stored and winner.as_of < stored.status.as_of:
            self.late_sanctions.append(winner)
        else:
            self.newer.append(winner)
        if _has_new_details(winner, stored):
            self.with_new_details.append(winner)

    async def apply(self, context: AnyContext) -> None:
        for sanction in self.late_sanctions:
            await credentials.overrule(context.tx, sanction, context.seq)
        await credentials.store_all(context.tx, self.newer, context.seq)
        await credentials.store_details(context.tx, self.with_new_details, context.seq)


async def store_reports(context: AnyContext, statuses: Sequence[CredentialStatus]) -> list[Report]:
    """Store those statuses of one message that take precedence, and return a report for each. All share a kind and scope."""
    kind, scope = statuses[0].kind, statuses[0].scope
    positions_by_key = defaultdict[str, list[int]](list)
    for position, status in enumerate(statuses):
        positions_by_key[status.key].append(position)
    stored_by_key = await _lock_stored(context, kind, scope, list(positions_by_key))

    reports = dict[int, Report]()
    writes = _Writes()
    for key, positions in positions_by_key.items():
        stored = stored_by_key.get(key)
        rows = [statuses[position] for position in positions]
        winner, row_reports = _judge_number(context, rows, stored)
        reports.update(zip(positions, row_reports, strict=True))
        if winner is not None:
            writes.add(replace(winner, scope=scope), stored)

    await writes.apply(context)
    await credentials.note_listed(context.tx, [report.status for report in reports.values() if _only_confirms(report)])
    return [reports[position] for position in range(len(statuses))]


def _judge_number(
    context: AnyContext, rows: Sequence[CredentialStatus], stored: StoredStatus | None
) -> tuple[CredentialStatus | None, list[Report]]:
    """Return the status to write for one number, if any, and a report for each of its rows."""
    previous = stored.status if stored else None
    overtaken_by = stored.seq if stored and stored.seq > context.seq else None
    winner, verdicts = _choose(rows, stored, context.today, is_overtaken=overtaken_by is not None)
    return winner, [Report(row, verdict, previous, overtaken_by) for row, verdict in zip(rows, verdicts, strict=True)]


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


async def _lock_stored(context: AnyContext, kind: Kind, scope: str, keys: Sequence[str]) -> dict[str, StoredStatus]:
    """Return the statuses in force. A holder without a status of their own has the one that all holders of the number share."""
    shared = await credentials.lock_all(context.tx, kind, keys)
    if not scope:
        return shared
    return shared | await credentials.lock_all(context.tx, kind, keys, scope)


def _has_new_details(new: CredentialStatus, stored: StoredStatus | None) -> bool:
    """Return whether ``credentials.store_details`` may have something to write."""
    details = (new.term_ends_on, new.active_as_of)
    if stored is None or stored.status.scope != new.scope:
        return any(details)
    return stored.is_on_hold or details != (stored.status.term_ends_on, stored.status.active_as_of)


def _choose(
    rows: Sequence[CredentialStatus], stored: StoredStatus | None, today: date, *, is_overtaken: bool
) -> tuple[CredentialStatus | None, list[_Verdict]]:
    """Apply the row with the highest rank of each time. Return the status to write, if any, and each row's verdict."""
    ascending = sorted(range(len(rows)), key=lambda index: (rows[index].as_of, rank_status(rows[index])))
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
        result = merge_status(current, row, last_message_at, today, is_overtaken=is_overtaken) if current else row
        if not isinstance(result, CredentialStatus):
            verdict_by_time[row.as_of] = result
            continue
        is_unchanged = current is not None and _adds_nothing(result, current)
        verdict_by_time[row.as_of] = "unchanged" if is_unchanged else "stored"
        # A row on hold that another list repeats is written again, so that it is judged together with that list.
        if not is_unchanged or is_on_hold:
            current = winner = result
    return winner, verdict_by_time


def _judge_rival(row: CredentialStatus, applied_row: CredentialStatus, applied_verdict: _Verdict) -> _Verdict:
    """Return the verdict on a row that was not applied, because another one has the same time and at least its rank."""
    if rank_status(row) < rank_status(applied_row):
        return "outranked"
    return "unchanged" if applied_verdict == "stored" else applied_verdict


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
