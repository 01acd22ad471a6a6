"""Decide which alerts are news after the treatment marks of stored records have changed (rules 29 and 43).

For example, a pharmacy was marked as a treatment program by mistake, so its methadone did not count for a year. When that is
taken back, prescribers must learn who is over a threshold now, but an email about last month's episode would help nobody.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from operator import attrgetter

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
    """Return an alert's risk, adjusted to whether it is news.

    ``fills`` has the patient's supplies, each with the sequence number of its message, and ``changes`` has each dispenser's
    last change. If a change covered one of the alert's fills, there are three cases:

    * The threshold was still reached on the day of the change. The alert is news.
    * It ended earlier, but one of its records arrived after the change. The usual rules decide.
    * Otherwise only the change has revealed an old episode, which is no news.
    """
    risk = alert.risk
    counted_fills = [(supply, seq) for supply, seq in fills if _counts_toward(alert, supply, policy)]
    covering_changes = [change for supply, seq in counted_fills if (change := _find_change(supply, seq, changes))]
    if not covering_changes:
        return risk
    last_change = max(covering_changes, key=attrgetter("changed_on", "upto_seq"))
    if risk.last_on >= last_change.changed_on:
        return _as_news(risk)
    has_later_record = any(seq > last_change.upto_seq for _, seq in counted_fills)
    return risk if has_later_record else _as_no_news(risk)


def _counts_toward(alert: PrescriberAlert, supply: Supply, policy: Policy) -> bool:
    """Return whether the alert's rule counts a supply on any of the alert's days."""
    period = find_counted_period(alert.rule, supply, policy)
    if period is None:
        return False
    first_on, last_on = period
    return first_on <= alert.risk.last_on and last_on >= alert.risk.first_on


def _find_change(supply: Supply, seq: int, changes: Mapping[str, MarksChange]) -> MarksChange | None:
    """Return the change of the dispenser's marks, if this record was already stored by then."""
    change = changes.get(FillKey._make(supply.key).dispenser)
    return change if change is not None and seq <= change.upto_seq else None


def _as_news(risk: Risk) -> Risk:
    """Have a risk emailed, which needs a ``new_fill_on``. It has none if all its fills were imported or predate an upgrade."""
    return replace(risk, new_fill_on=risk.new_fill_on or risk.continued_on)


def _as_no_news(risk: Risk) -> Risk:
    """Keep a risk from being emailed."""
    return replace(risk, new_fill_on=None)
