"""Find the clinical alerts that are e-mailed to prescribers, on the same supplies as a report has (rule 29)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from datetime import date

from handlers.dispensing.originals import read_original
from handlers.policy import Policy
from handlers.reviews.clinical_alerts import alerts_of, switched_on
from handlers.reviews.patient_identity import PatientLookup
from handlers.reviews.supply import REACH_DAYS, Supply, may_count, supply_of
from handlers.reviews.treatments import plus
from store.contract import Transaction
from store.dispensing.drugs import knowledge_of
from store.reviews import supplies, treatments
from store.reviews.alerts import Crossing
from store.reviews.treatments import Treatment, month_of

_SCHEDULES_EDITION, _ALERTS_EDITION = "2", "2"


def rules_of(policy: Policy) -> str:
    """Return the editions of the rules that a site uses. If one changes, every patient is counted again."""
    return f"{_SCHEDULES_EDITION}.{_ALERTS_EDITION}" if any(switched_on(policy)) else _SCHEDULES_EDITION


async def crossings_of(
    tx: Transaction, whose: PatientLookup, since: Mapping[str, str], courses: Iterable[Treatment], policy: Policy
) -> list[Crossing]:
    """Return the thresholds that each patient's supplies crossed since a day.

    ``courses`` are those counted before. One that still runs is read from its beginning, because each refill may wait.
    """
    if not any(switched_on(policy)) or not since:
        return []
    window, earliest = policy.alert_window_days, dict(since)
    for course in courses:
        if course.ends_on >= since[course.patient_id]:
            earliest[course.patient_id] = min(earliest[course.patient_id], course.began_on)
    reach = max(REACH_DAYS, window)
    months = {key: month_of(day and plus(day, -reach)) for key, day in whose.by_key(earliest).items()}
    owned = [
        (patient, one)
        for one in await treatments.records_since(tx, months)
        if one.has_duty and (patient := whose.owner_of(one)) is not None and may_count(one, earliest[patient], window)
    ]
    known = await knowledge_of(tx, {ndc for _, one in owned for ndc in one.products})
    texts = await supplies.originals(tx, [one.key for _, one in owned])
    by_patient: dict[str, list[Supply]] = defaultdict(list)
    for patient, one in owned:
        if text := texts.get(one.key):
            by_patient[patient].append(supply_of(one, text, read_original(text), known))
    return [
        Crossing(patient, alert.rule, alert.raised_on.isoformat(), prescriber)
        for patient, found in by_patient.items()
        for alert in alerts_of(found, policy, date.fromisoformat(since[patient]) if since[patient] else date.min)
        for prescriber in sorted(alert.prescribers)
    ]
