"""Compute the members of ``View`` that only the callers of early releases use. No page shows them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from messages.history_report import (
    Thresholds,
)
from workers.patient_report.timeline import (
    DAY,
)

if TYPE_CHECKING:
    from workers.patient_report.view import View


def is_calm(view: View) -> bool:
    """Return whether nothing needs attention."""
    active = view.active
    has_opioid = any(drug.fill.drug_class == "opioid" for drug in active)
    is_mixed = has_opioid and any(drug.fill.is_sedative for drug in active)
    is_doubled = any(len(drug.rows) > 1 for drug in active)
    is_doubtful = view.cautions or view.late or view.may_be_active or view.report.facts
    return view.is_current and not (is_doubtful or view.findings or is_mixed or is_doubled)


def count_most_providers(view: View, thresholds: Thresholds) -> tuple[int, int]:
    """Return the highest numbers of prescribers and of pharmacies within any window of the threshold's length."""
    window = thresholds.window_days * DAY
    max_prescribers = 0
    max_pharmacies = 0
    fills = [row.fill for row in view.rows]
    for last_day in {fill.filled_on for fill in fills}:
        window_fills = [fill for fill in fills if last_day - window < fill.filled_on <= last_day]
        max_prescribers = max(max_prescribers, len({fill.prescriber for fill in window_fills}))
        max_pharmacies = max(max_pharmacies, len({fill.pharmacy for fill in window_fills}))
    return max_prescribers, max_pharmacies
