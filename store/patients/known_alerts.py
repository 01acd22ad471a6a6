"""Find what prescribers already know of a patient's clinical alerts, whichever patient ID those had then (rules 29, 119).

An alert's state is stored with the patient key of the record that raised it, which no merge, undo or separation changes. So
those decisions only ask for a recount, which finds the state here.

An alert that has ended is kept too. For example, a pharmacy corrects Jon Smith to John Smith. Jon's alert ends, and John's has
the same day and fills, so it is no news. A record that is voided and resent is news, because the prescriber may have opened the
report in between, and seen no risk.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Mapping, Set
from datetime import date, timedelta
from itertools import product
from typing import NamedTuple

from store.accounts import prescriber_numbers
from store.contract import Transaction
from store.patients import patients
from store.patients.alert_notices import NotificationState, Risk, StoredAlert
from store.reviews import corrections


class Series(NamedTuple):
    """All clinical alerts of one patient, type and prescriber."""

    patient_id: str
    rule: str
    prescriber: str


class _Row(NamedTuple):
    """A listed or ended alert, under the IDs with which it was stored."""

    series: Series
    raised_on: date
    state: NotificationState
    is_ended: bool


async def take(
    tx: Transaction, risks_by_series: Mapping[Series, Mapping[date, Risk]], since: Mapping[str, str], *, today: date
) -> dict[Series, list[StoredAlert]]:
    """Return the stored alerts whose states these risks can inherit, from each patient's day in ``since`` on.

    An ended alert is deleted once it has returned, or would be too old to be listed.
    """
    rows_by_owner = await _load_rows(tx, risks_by_series)
    known = {}
    for series, risks in risks_by_series.items():
        any_risk = next(iter(risks.values()))
        keys = any_risk.patient_keys
        found = {row for key in keys for row in rows_by_owner[key, series.rule, series.prescriber]}
        rows = sorted(row for row in found if row.raised_on.isoformat() >= since[series.patient_id])
        listed = [row for row in rows if not row.is_ended and row.state.patient_key in keys]
        returned = [row for row in rows if row not in listed and await _returns(tx, row, risks.get(row.raised_on))]
        known[series] = _add_returned(_select_own(listed, series, risks.values()), returned, risks)
        listed_from = today - timedelta(days=any_risk.window_days)
        for row in sorted(found):
            is_in_use = (row.raised_on, row.state) in known[series]
            if row.is_ended and (is_in_use or row.state.last_on < listed_from.isoformat()):
                await tx.run(
                    "alerts.forget_ended", **row.series._asdict(), raised_on=row.raised_on, **row.state._asdict()
                )
    return known


async def _load_rows(
    tx: Transaction, risks_by_series: Mapping[Series, Mapping[date, Risk]]
) -> Mapping[tuple[str, str, str], list[_Row]]:
    """Return the alerts by patient key, type and prescriber. They follow a corrected key, and a number's new account."""
    keys = {key for risks in risks_by_series.values() for risk in risks.values() for key in risk.patient_keys}
    successors = defaultdict(set, {key: {key} for key in keys})
    for correction in await corrections.load_followed(tx, keys):
        successors[correction.former_key].add(correction.patient_key)
    found = await tx.rows("alerts.of_patient_keys", keys=sorted(successors)) if keys else ()
    rows = [
        _Row(Series(patient_id, rule, prescriber), date.fromisoformat(day), NotificationState(*state), is_ended)
        for patient_id, rule, day, prescriber, *state, is_ended in found
    ]
    vanished = {row.series for row in rows} - risks_by_series.keys()
    main_numbers = await prescriber_numbers.load_main_numbers(tx, {series.prescriber for series in vanished})
    rows_by_owner = defaultdict(list)
    for row in rows:
        _, rule, number = row.series
        numbers = {number, main_numbers.get(number, number)} if row.series in vanished else {number}
        for key, prescriber in product(successors[row.state.patient_key], numbers):
            rows_by_owner[key, rule, prescriber].append(row)
    return rows_by_owner


def _select_own(listed: Iterable[_Row], series: Series, risks: Iterable[Risk]) -> list[StoredAlert]:
    """Leave out the alerts of separated namesakes, who have the same key, even if a fill has been corrected to this patient."""
    seqs = {"": 0} | {name: fill.seq for risk in risks for name, fill in risk.own_fills.items()}
    own = [
        row
        for row in listed
        if row.series.patient_id == series.patient_id or seqs.get(row.state.fill, math.inf) <= row.state.last_seq
    ]
    # The same news may stand under two of the prescriber's numbers. Only the main number's shows whether it was viewed.
    main_news = {_describe_news(row) for row in own if row.series.prescriber == series.prescriber}
    return [
        StoredAlert(row.raised_on, row.state)
        for row in own
        if row.series.prescriber == series.prescriber or _describe_news(row) not in main_news
    ]


def _describe_news(row: _Row) -> tuple[date, str, int, int]:
    return row.raised_on, row.state.noticed_on, row.state.notified_mme_tenths, row.state.was_certain


async def _returns(tx: Transaction, ended: _Row, risk: Risk | None) -> bool:
    """Return whether the risk of an ended alert's day rests on the same records."""
    state = ended.state
    if risk is None or not state.is_known:
        return False
    # An earlier release stored only the first fill.
    if not (state.counted_fills == risk.counted_fills if state.counted_fills else state.fill in risk.own_fills):
        return False
    is_corrected = state.patient_key not in risk.patient_keys
    return risk.last_seq <= state.last_seq or is_corrected or await _was_merged_again(tx, risk.patient_keys)


async def _was_merged_again(tx: Transaction, keys: Set[str]) -> bool:
    """Return whether the system has undone and restored its own merge, as it does when a record is voided and resent."""
    merges = [one for one in await patients.load_decisions(tx, keys) if one.act == "merged" and one.is_automatic]
    return {merge.undone_seq is None for merge in merges} == {True, False}


def _add_returned(listed: list[StoredAlert], returned: Iterable[_Row], risks: Mapping[date, Risk]) -> list[StoredAlert]:
    """Let each returned alert replace that of its day, unless the prescriber knows a later one."""
    for _, raised_on, state, _ in returned:
        rivals = [one for one in listed if one.raised_on == raised_on and one.notice.fill in risks[raised_on].own_fills]
        if not any(rival.notice.is_known and rival.notice.noticed_on >= state.noticed_on for rival in rivals):
            listed = [one for one in listed if one not in rivals] + [StoredAlert(raised_on, state)]
    return listed
