"""Rule out patients who cannot reach a threshold for clinical alerts, which saves most of the counting (rule 29).

Both checks must know every type of alert. They may keep a patient who reaches no threshold, but never drop one who does.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import Final, assert_never

from handlers.drugs.derived_fields import complete_drug
from handlers.program.policy import Policy
from handlers.reviews.clinical_alerts import Rule, list_enabled_rules
from handlers.reviews.questionable_fills import assume_highest_dose
from handlers.reviews.refills import OPIOID_DAYS_SAVED_MAX, may_save_more_days
from handlers.reviews.supply import Supply, daily_mme
from handlers.reviews.supply_records import load_alert_supplies, may_count
from handlers.reviews.treatments import add_days
from store.contract import Transaction
from store.dispensing import number_holders
from store.dispensing.drugs import Drug, load_by_ndc
from store.reviews.treatments import PatientRecord, load_patient_records

type _Records = Collection[tuple[str, PatientRecord]]
"""Records, each with its patient."""
type _Drugs = Mapping[str, Drug]

_YEARLY_FILLS_MAX: Final = 3000
"""No person gets over eight fills on every day of a year. A pharmacy may report a clinic's stock like that, as "Office Use"."""


def drop_placeholder_patients(records: _Records) -> _Records:
    """Leave out the patients with too many fills in the year up to their newest. Alerts would mean nothing, and take seconds."""
    if len(records) <= _YEARLY_FILLS_MAX:
        return records
    placeholders = set()
    for patient, fill_count in Counter(patient for patient, _ in records).items():
        if fill_count > _YEARLY_FILLS_MAX:
            days = sorted(record.filled_on for owner, record in records if owner == patient)
            if days[-_YEARLY_FILLS_MAX - 1] > add_days(days[-1], -365):
                placeholders.add(patient)
    return [pair for pair in records if pair[0] not in placeholders]


async def select_at_risk(
    tx: Transaction, records: _Records, since: Mapping[str, str], policy: Policy, drugs: _Drugs, *, reads_doses: bool
) -> set[str]:
    """Return the patients who may reach a threshold from their day in ``since`` on.

    Only a record's text shows its dose. Without ``reads_doses``, no text is read, and any opioid may reach that threshold.
    With it, each patient must be a single patient key.
    """
    recent = [
        (patient, record) for patient, record in records if may_count(record, since[patient], policy.alert_window_days)
    ]
    by_class = _group_by_drug_class(recent, drugs)
    with_opioid = {patient for patient, _ in by_class["opioid"]}
    at_risk = set()
    for rule in list_enabled_rules(policy):
        match rule:
            case "prescribers_and_dispensers":
                at_risk |= await _select_many_providers(tx, recent, since, policy)
            case "opioid_with_benzodiazepine":
                at_risk |= with_opioid.intersection(patient for patient, _ in by_class["benzodiazepine"])
            case "daily_mme" if reads_doses:
                opioids = [(patient, record) for patient, record in by_class["opioid"] if patient not in at_risk]
                at_risk |= await _select_high_doses(tx, await _drop_used_up(tx, opioids, since), policy)
            case "daily_mme":
                at_risk |= with_opioid
            case _:
                assert_never(rule)
    return at_risk


def _group_by_drug_class(records: _Records, drugs: _Drugs) -> Mapping[str, _Records]:
    class_by_ndc = {ndc: complete_drug(drug).drug_class for ndc, drug in drugs.items()}
    by_class = defaultdict(list)
    for patient, record in records:
        for drug_class in {class_by_ndc[ndc] for ndc in record.products if ndc in drugs}:
            by_class[drug_class].append((patient, record))
    return by_class


async def _drop_used_up(tx: Transaction, opioids: _Records, since: Mapping[str, str]) -> _Records:
    """Leave out the fills that end before their patient key's day, even if they were deferred."""
    used_up = {record for key, record in opioids if _is_used_up(record, since[key])}
    if not used_up:
        return opioids
    # Saved days can last for years, so the whole history matters.
    histories = await load_patient_records(tx, {record.patient_key: 0 for record in used_up})
    records = [*opioids, *((record.patient_key, record) for record in histories)]
    unlimited = await _select_irregular_opioids(tx, records)
    return [(key, record) for key, record in opioids if key in unlimited or record not in used_up]


async def _select_irregular_opioids(tx: Transaction, records: _Records) -> set[str]:
    """Return the patient keys with an opioid that may save more days than usual."""
    irregular = [
        (key, record) for key, record in records if may_save_more_days(record.days_supply, record.partial_fill)
    ]
    drugs = await load_by_ndc(tx, {ndc for _, record in irregular for ndc in record.products}) if irregular else {}
    return {key for key, _ in _group_by_drug_class(irregular, drugs or {})["opioid"]}


def _is_used_up(opioid: PatientRecord, day: str) -> bool:
    if opioid.sold_on is None:  # Only its text shows when it was picked up.
        return False
    return add_days(opioid.sold_on or opioid.filled_on, opioid.days_supply + OPIOID_DAYS_SAVED_MAX) < day


async def _select_many_providers(
    tx: Transaction, records: _Records, since: Mapping[str, str], policy: Policy
) -> set[str]:
    by_patient = defaultdict(list)
    for patient, record in records:
        if add_days(record.filled_on, policy.alert_window_days) > since[patient]:
            by_patient[patient].append(record)
    # Each fill may be another prescriber's, because residents share their hospital's DEA number.
    fills_min = max(policy.alert_prescribers, policy.alert_dispensers)
    keys = {patient: [record.key for record in own] for patient, own in by_patient.items() if len(own) >= fills_min}
    owners = await number_holders.find_owners(tx, [key for own in keys.values() for key in own])
    return {patient for patient, own in keys.items() if len({owners[key] for key in own}) >= policy.alert_dispensers}


async def _select_high_doses(tx: Transaction, opioids: _Records, policy: Policy) -> set[str]:
    """Return the patients whose fills reach the threshold if all are used at once, and each at its worst."""
    supplies = await load_alert_supplies(tx, [record for _, record in opioids], policy.zone)
    by_patient = defaultdict(list)
    for patient, record in opioids:
        if supply := supplies.get(record.key):
            by_patient[patient].append(assume_highest_dose(supply))
    return {patient for patient, own in by_patient.items() if can_reach("daily_mme", own, policy)}


def can_reach(rule: Rule, dispensed: Sequence[Supply], policy: Policy) -> bool:
    """Return whether these supplies could reach a threshold on any day. Going through the days takes most of the time."""
    if rule == "prescribers_and_dispensers":
        return len({supply.prescriber for supply in dispensed}) >= policy.alert_prescribers
    opioids = [supply for supply in dispensed if supply.holds("opioid")]
    if rule == "opioid_with_benzodiazepine":
        return bool(opioids) and any(supply.holds("benzodiazepine") for supply in dispensed)
    if any(supply.is_doubted for supply in opioids):
        return True  # Its dose depends on the fills before it.
    total_mme = sum(daily_mme(supply) or 0 for supply in opioids)
    return round(float(total_mme), 1) >= policy.alert_daily_mme
