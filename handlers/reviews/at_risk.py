"""Rule out patients who cannot reach a threshold for clinical alerts, which saves most of the counting (rule 29).

Both checks must know every type of alert. They may keep a patient who reaches no threshold, but never drop one who does.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import assert_never

from handlers.drugs.derived_fields import complete_drug
from handlers.program.policy import Policy
from handlers.reviews.clinical_alerts import Rule, list_enabled_rules
from handlers.reviews.supply import Supply, daily_mme
from handlers.reviews.supply_records import may_count
from store.contract import Transaction
from store.dispensing import number_holders
from store.dispensing.drugs import load_by_ndc
from store.reviews.treatments import PatientRecord


async def select_at_risk(
    tx: Transaction, records: Iterable[tuple[str, PatientRecord]], since: Mapping[str, str], policy: Policy
) -> set[str]:
    """Return the patients who may reach a threshold from their day in ``since`` on. This reads no record's text."""
    recent = [
        (patient, record) for patient, record in records if may_count(record, since[patient], policy.alert_window_days)
    ]
    drugs = await load_by_ndc(tx, {ndc for _, record in recent for ndc in record.products}) or {}
    opioids = {ndc for ndc, drug in drugs.items() if complete_drug(drug).drug_class == "opioid"}
    at_risk = set()
    for rule in list_enabled_rules(policy):
        match rule:
            case "opioid_with_benzodiazepine" | "daily_mme":
                at_risk |= {patient for patient, record in recent if not opioids.isdisjoint(record.products)}
            case "prescribers_and_dispensers":
                owners = await number_holders.find_owners(tx, [record.key for _, record in recent])
                pharmacies = defaultdict(list)
                for patient, record in recent:
                    pharmacies[patient].append(owners[record.key])
                for patient, own in pharmacies.items():
                    # Each fill may be another prescriber's, because residents share their hospital's DEA number.
                    if len(own) >= policy.alert_prescribers and len(set(own)) >= policy.alert_dispensers:
                        at_risk.add(patient)
            case _:
                assert_never(rule)
    return at_risk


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
