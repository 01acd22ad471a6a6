"""Find the clinical alerts that are e-mailed to prescribers, on the same supplies as a report has (rule 29)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import date

from handlers.patients.lookup import PatientLookup
from handlers.patients.namesakes import differing_in
from handlers.patients.originals import read_original
from handlers.patients.persons import known_under
from handlers.program.policy import Policy
from handlers.reviews.clinical_alerts import ClinicalAlert, alerts_of, counted_days, switched_on
from handlers.reviews.refills import with_refills
from handlers.reviews.supply import REACH_DAYS, Supply, may_count, reported_on, supply_of
from handlers.reviews.treatments import plus
from store.contract import Row, Transaction
from store.dispensing.drugs import knowledge_of
from store.dispensing.extracts import is_imported
from store.patients.alerts import Crossing
from store.reviews import supplies, treatments
from store.reviews.treatments import PatientRecord, RecordKey, Treatment, month_of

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
    sent = await supplies.as_sent(tx, [one.key for _, one in owned])
    persons = await _persons_of(tx, owned, sent)
    by_person: dict[tuple[str, str], list[Supply]] = defaultdict(list)
    for patient, one in owned:
        if (row := sent.get(one.key)) is not None:
            supply = supply_of(
                one, row["original"], read_original(row["original"]), known, reported_on(row, policy.zone)
            )
            by_person[patient, persons.get(one.key, patient)].append(supply)
    imported = {key for key, row in sent.items() if is_imported(row["said_at"])}
    return [
        Crossing(patient, alert.rule, alert.raised_on.isoformat(), prescriber)
        for (patient, _), found in by_person.items()
        for alert in _new_alerts(found, imported, since[patient], policy)
        for prescriber in sorted(alert.prescribers)
    ]


def _new_alerts(
    found: Sequence[Supply], imported: Collection[RecordKey], since_on: str, policy: Policy
) -> list[ClinicalAlert]:
    """Return the alerts since a day, without those that imported fills alone caused: the earlier system has told of them.

    Such an alert is raised on the first day on which a fill that was sent here counts, if the threshold is still crossed.
    """
    since = date.fromisoformat(since_on) if since_on else date.min
    if not any(one.key in imported for one in found):
        return alerts_of(found, policy, since)
    own = [one for one in with_refills(found) if one.key not in imported]
    alerts = []
    for alert in alerts_of(found, policy) if own else ():
        starts = [
            (max(days[0], alert.raised_on), one.prescriber)
            for one in own
            if (days := counted_days(alert.rule, one, policy))
            and days[0] <= alert.last_on
            and alert.raised_on <= days[1]
        ]
        if starts and (raised_on := min(starts)[0]) >= since:
            prescribers = alert.prescribers | {prescriber for day, prescriber in starts if day == raised_on}
            alerts.append(ClinicalAlert(alert.rule, raised_on, prescribers, alert.last_on))
    return alerts


async def _persons_of(
    tx: Transaction, owned: Iterable[tuple[str, PatientRecord]], sent: Mapping[RecordKey, Row]
) -> Mapping[RecordKey, str]:
    """Return the person of each record as a report separates them (rule 82).

    That needs all records of a patient. So a patient is left out if these records all describe the same person.
    """
    rows: dict[str, list[Row]] = defaultdict(list)
    for patient, record in owned:
        if record.key in sent:
            rows[patient].append(sent[record.key])
    keys: set[str] = set()
    for entries in map(differing_in, rows.values()):
        if len({(one.traits, one.zip) for one in entries}) > 1:
            keys.update(one.key for one in entries)
    return {entry.record: one.patient_id for one in await known_under(tx, keys) for entry in one.entries}
