"""Compute the members of ``View`` that only the callers of early releases use. No page shows them."""

from __future__ import annotations

from collections.abc import Sequence

from messages.history_report import Fill, Thresholds
from workers.patient_report.active_drugs import ActiveDrug
from workers.patient_report.timeline import DAY


def is_mixed_or_doubled(active: Sequence[ActiveDrug]) -> bool:
    """Return whether the patient takes an opioid with a sedative, or two fills of one product."""
    has_opioid = any(drug.fill.drug_class == "opioid" for drug in active)
    is_mixed = has_opioid and any(drug.fill.is_sedative for drug in active)
    is_doubled = any(len(drug.rows) > 1 for drug in active)
    return is_mixed or is_doubled


def count_most_providers(fills: Sequence[Fill], thresholds: Thresholds) -> tuple[int, int]:
    """Return the highest numbers of prescribers and of pharmacies within any window of the threshold's length."""
    window = thresholds.window_days * DAY
    max_prescribers = 0
    max_pharmacies = 0
    for last_day in {fill.filled_on for fill in fills}:
        window_fills = [fill for fill in fills if last_day - window < fill.filled_on <= last_day]
        max_prescribers = max(max_prescribers, len({fill.prescriber for fill in window_fills}))
        max_pharmacies = max(max_pharmacies, len({fill.pharmacy for fill in window_fills}))
    return max_prescribers, max_pharmacies
