"""Find the clinical alerts that are e-mailed to prescribers (rule 29)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import date

from handlers.policy import Policy
from handlers.reviews.clinical_alerts import Supply, alerts_of, switched_on
from handlers.reviews.patient_identity import PatientLookup
from handlers.reviews.treatments import SCHEDULES, plus
from store.contract import Transaction
from store.dispensing.drugs import UNKNOWN, by_ndc
from store.reviews import treatments
from store.reviews.alerts import Crossing
from store.reviews.treatments import Treatment, month_of

_FIRST_DAY, _LAST_DAY = date(1900, 1, 1), date(2999, 12, 31)
"""Alerts count other dates as one of these. The days around a date in the year 1 or 9999 may be outside the calendar."""


def rules_of(policy: Policy) -> str:
    """Return the edition of the rules for alerts. If it changes, every patient is counted again."""
    return "2" if any(switched_on(policy)) else ""


async def crossings_of(
    tx: Transaction, whose: PatientLookup, since: Mapping[str, str], courses: Iterable[Treatment], policy: Policy
) -> list[Crossing]:
    """Return the thresholds that each patient's supplies crossed since a day. ``courses`` are those counted before."""
    if not any(switched_on(policy)) or not since:
        return []
    earliest = {patient: plus(day, -policy.alert_window_days - 1) if day else "" for patient, day in since.items()}
    for course in courses:
        if course.ends_on >= since[course.patient_id]:
            earliest[course.patient_id] = min(earliest[course.patient_id], course.began_on)
    records = await treatments.records_since(tx, {key: month_of(day) for key, day in whose.by_key(earliest).items()})
    known = await by_ndc(tx, {ndc for one in records for ndc in one.products}) or {}
    supplies: dict[str, list[Supply]] = defaultdict(list)
    for one in records:
        drugs = [known[ndc] for ndc in one.products if ndc in known and known[ndc].schedule in SCHEDULES]
        if len(one.products) > 1:
            drugs = [replace(drug, composition=UNKNOWN) for drug in drugs]
        if drugs and one.has_duty and (patient := whose.owner_of(one)) is not None:
            day = min(max(date.fromisoformat(one.filled_on), _FIRST_DAY), _LAST_DAY)
            supplies[patient].append(
                Supply(one.key, one.prescriber, day, day, one.days_supply, tuple(drugs), one.product_id)
            )
    return [
        Crossing(patient, alert.rule, alert.raised_on.isoformat(), prescriber)
        for patient, found in supplies.items()
        for alert in alerts_of(found, policy, date.fromisoformat(since[patient]) if since[patient] else date.min)
        for prescriber in sorted(alert.prescribers)
    ]
