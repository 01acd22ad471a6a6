"""Find out whether the records that would be released to a patient or an investigator may be two people's (rule 85).

A clinician has the patient at hand, and can ask about an address. These readers must never see a stranger's fills, so they
get nothing until an administrator has decided. For example, Dora Marsh has fills at two addresses with one phone number, and
at two others with a second number. The name and date of birth alone link the pairs, so there may be two Dora Marshes.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from itertools import combinations
from typing import Final

from handlers.context import AnyContext
from handlers.patients.lookup import load_patient_lookup
from handlers.patients.model import NameVariant, ValueFrequencies, compare
from handlers.patients.name_variants import normalize_phone
from handlers.patients.namesake_groups import evidence_of_namesakes, find_connected_components
from handlers.patients.namesakes import ParsedRecord, select_distinct_records
from handlers.patients.persons import LoadedPatient
from handlers.patients.value_frequencies import load_value_frequencies
from store.contract import Transaction
from store.dispensing import dispenser_histories, dispensers, registrants
from store.patients import proposals
from store.patients.patients import KEY_DIGITS

_HOME_EVIDENCE: Final = "addresses that no phone or ID number links"
_COUNT_IN_EVIDENCE: Final = re.compile(r"addresses.*: (\d+) (?:persons|ZIP codes)$")
"""This finds how many homes another check has asked about, as in "different addresses: 2 persons"."""


async def find_blocking_mix_ups(context: AnyContext, patients: Iterable[LoadedPatient]) -> tuple[int, ...]:
    """Return the numbers of the mix-ups to decide before these patients' records are released. Propose the missing ones."""
    numbers: set[int] = set()
    for patient in patients:
        mix_ups = await proposals.load_by_patients(context.tx, patient.decided_id, "")
        evidence = await _describe_undecided_homes(context.tx, patient.entries, mix_ups)
        if evidence:
            await proposals.propose_mix_up(context.tx, patient.decided_id, evidence, now=context.now)
            mix_ups = await proposals.load_by_patients(context.tx, patient.decided_id, "")
        # A namesake's mix-up is about the others, whose records the search has already set aside.
        if evidence or patient.patient_id == patient.decided_id:
            numbers.update(mix_up.no for mix_up in mix_ups if mix_up.state == "open")
    return tuple(sorted(numbers))


async def _describe_undecided_homes(
    tx: Transaction, entries: Sequence[ParsedRecord], mix_ups: Iterable[proposals.Proposal]
) -> set[str]:
    """Return evidence that names each home, if one is unlinked and no administrator has declared it to be this patient's."""
    groups = await _group_homes(tx, entries)
    if len(groups) <= 1:
        return set()
    decided, decided_count = _read_decided_homes(mix_ups)
    lookup = await load_patient_lookup(tx, {entry.key for entry in entries}, [entry.row for entry in entries])
    # A merge is itself a decision about its IDs, so each of them is judged alone.
    homes_by_id = defaultdict(list)
    for group in groups:
        for unmerged_id in set(map(lookup.id_of_entry, group)):
            homes_by_id[unmerged_id].append({f"{_HOME_EVIDENCE}: {entry.id_by_home}" for entry in group})
    undecided = [
        homes for homes in homes_by_id.values() if len(homes) > decided_count and any(map(decided.isdisjoint, homes))
    ]
    return {fact for homes in undecided for facts in homes for fact in facts}


def _read_decided_homes(mix_ups: Iterable[proposals.Proposal]) -> tuple[set[str], int]:
    """Return the evidence that administrators have dismissed, and how many homes it has counted."""
    decided = {fact for mix_up in mix_ups if mix_up.state == "declined" for fact in mix_up.evidence}
    return decided, max((int(count) for fact in decided for count in _COUNT_IN_EVIDENCE.findall(fact)), default=1)


async def may_be_combined(tx: Transaction, patients: Sequence[LoadedPatient]) -> bool:
    """Return whether neither a decision nor the records speak against an administrator's choice of these as one person."""
    for patient, other in combinations(patients, 2):
        for match in await proposals.load_by_patients(tx, patient.decided_id, other.decided_id):
            if await proposals.was_declined(tx, match):
                return False
    patient_counts = Counter(patient.patient_id[:KEY_DIGITS] for patient in patients)
    for shared_key in (key for key, count in patient_counts.items() if count > 1):
        entries = [entry for patient in patients for entry in patient.entries if entry.key == shared_key]
        if evidence_of_namesakes(entries) or len(await _group_homes(tx, entries)) > 1:
            return False
    return True


async def _group_homes(tx: Transaction, entries: Sequence[ParsedRecord]) -> list[list[ParsedRecord]]:
    """Return a record of each home, in groups that no equal address, phone number or identity number connects."""
    records = {entry.form: entry for entry in select_distinct_records(entries) if entry.traits.animal is None}
    if len({(variant.street, variant.zip) for variant in records}) <= 1:
        return [list(records.values())]
    pharmacy_phones = await _load_pharmacy_phones(tx, {entry.row["dispenser"] for entry in entries})
    records = {
        variant._replace(phone="") if variant.phone in pharmacy_phones else variant: entry
        for variant, entry in records.items()
    }
    frequencies = ValueFrequencies()
    await load_value_frequencies(tx, records, frequencies)

    def are_linked(variant: NameVariant, other: NameVariant) -> bool:
        if (variant.street, variant.zip) == (other.street, other.zip):
            return True
        # The model would also take any two houses in one street, or any two PO boxes, for a confirming detail.
        return compare(variant._replace(street=""), other, frequencies).has_confirming_detail

    return [[records[variant] for variant in group] for group in find_connected_components(records, are_linked)]


async def _load_pharmacy_phones(tx: Transaction, numbers: Collection[str]) -> set[str]:
    """Return the phone numbers of these pharmacies, which some enter for each patient who gives none."""
    self_reported = await registrants.load_registrants(tx, numbers)
    entries = await dispensers.load_by_number(tx, numbers) or {}
    registered = await dispenser_histories.load_histories(tx, {entry.dispenser for entry in entries.values()})
    phones = [pharmacy.phone for pharmacy in self_reported.values()]
    phones += [pharmacy.contact_phone for pharmacy in registered.values()]
    return set(map(normalize_phone, phones))
