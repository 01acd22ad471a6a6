"""Decide which alerts are news after the treatment marks of stored records have changed (rules 29 and 43).

For example, a pharmacy was marked as a treatment program by mistake, so its methadone did not count for a year. When that is
taken back, prescribers must learn who is over a threshold now, but an email about last month's episode would help nobody.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from handlers.program.policy import Policy
from handlers.reviews.alert_episodes import PrescriberAlert
from handlers.reviews.clinical_alerts import find_counted_period
from handlers.reviews.supply import Supply
from store.dispensing.program_numbers import MarksChange
from store.fill_rows import FillKey
from store.patients.alert_notices import Risk


def apply_marks_changes(
    alert: PrescriberAlert, fills: Iterable[tuple[Supply, int]], changes: Mapping[str, MarksChange], policy: Policy
) -> Risk:
    """Return an alert's risk. ``fills`` has the patient's supplies, each with the sequence number of its message."""
    risk = alert.risk
    seqs = []
    relevant_changes = []
    for supply, seq in fills:
        period = find_counted_period(alert.rule, supply, policy)
        if period is None or period[1] < risk.first_on or period[0] > risk.last_on:
            continue
        seqs.append(seq)
        change = changes.get(FillKey._make(supply.key).dispenser)
        if change is not None and seq <= change.upto_seq:
            relevant_changes.append(change)
    if not relevant_changes:
        return risk
    latest = max(relevant_changes)
    if risk.last_on >= latest.changed_on:  # It is emailed even if its fills are from before the last upgrade.
        return replace(risk, new_fill_on=risk.new_fill_on or risk.continued_on)
    has_later_record = max(seqs) > latest.upto_seq
    return risk if has_later_record else replace(risk, new_fill_on=None)
