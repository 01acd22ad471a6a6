"""Find the searches that the audit of one patient lists (rules 119, 124).

A search that released or offered the patient is found by patient key. One that found nobody is found by the typed birth date,
and counts if its name is similar. The audit may be given to the patient, so a typed name that may be another person's is removed.
"""

import sys
from collections.abc import Collection, Hashable, Iterable, Iterator, Set
from dataclasses import dataclass, replace
from enum import IntEnum
from functools import partial
from typing import Final

from handlers.history.auditing.audit_rows import typed_names
from handlers.history.contents.patient_ids import PatientIds, add_corrections, find_equivalent_ids
from handlers.patients.keys import Person, extract_keys, patient_key
from handlers.patients.model import NameVariant, ValueFrequencies, compare
from handlers.patients.name_variants import build_name_variant
from handlers.patients.persons import load_patients_with_unprojected, select_patient_records
from handlers.patients.unprojected_records import UnprojectedRecords
from messages.history import Criteria
from store.contract import Transaction, format_db_timestamp
from store.fill_rows import read_fill_patient
from store.history import searches
from store.history.searches import Search, Span
from store.patients import patients

_SEX_CODES: Final = ("F", "M", "U")


class _Rank(IntEnum):
    """How well an entry describes its message, if the message has several. The highest is listed."""

    MAY_NAME_OTHER_PATIENT = 0
    VIEW = 1
    SEARCH = 2


@dataclass(frozen=True, slots=True)
class _AuditedPatient:
    """The patient whom an auditor asks about, with everything by which a search can refer to them."""

    ids: PatientIds
    name_variants: Set[NameVariant]
    has_records: bool
    """Whether the auditor's search found anybody. Otherwise, the IDs and the name come from what the auditor typed."""

    @property
    def keys(self) -> list[str]:
        return sorted(self.ids.stored_keys)

    @property
    def birth_dates(self) -> list[str]:
        return sorted({variant.born_on for variant in self.name_variants})


async def find_patient_searches(
    tx: Transaction, typed: Criteria, people: Collection[str], span: Span, *, limit: int = sys.maxsize
) -> list[Search]:
    """Return the searches that released or listed these patients, and those that named them but released no fills.

    ``typed`` is what the auditor searched for, and ``people`` are the patient IDs that were found. If there are none, only the
    typed name counts, and a search for that name is returned no matter whose fills it released. ``span`` is the period of
    time in which the searches were made. Once the newest ``limit`` searches are found, older ones may be left out.
    """
    patient = await _load_audited_patient(tx, typed, people)
    read_step = partial(_read_searches, tx, patient)
    found = await searches.by_patient(tx, patient.keys, patient.birth_dates, span, read_step, limit=limit)
    former_keys = await find_former_keys(tx, people)
    if not found or not former_keys:
        return found
    born_on = typed.date_of_birth.isoformat()
    found_span = span._replace(from_at=min(search.asked_at for search in found))
    return await _hide_other_names(tx, found, patient.name_variants, former_keys, born_on, found_span)


async def _load_audited_patient(tx: Transaction, typed: Criteria, patient_ids: Collection[str]) -> _AuditedPatient:
    born_on = typed.date_of_birth.isoformat()
    typed_variants = {_build_name_variant(typed.last_name, typed.first_name, born_on)}
    if not patient_ids:
        # A query (the message `review.requested`) is stored under a patient key, even for somebody without fills.
        persons = [Person(typed.last_name, typed.first_name, born_on, sex, typed.zip or "") for sex in _SEX_CODES]
        typed_keys = {patient_key(person) for person in persons}
        return _AuditedPatient(PatientIds(typed_keys), typed_variants, has_records=False)
    ids = await find_equivalent_ids(tx, patient_ids)
    reported_variants = await _load_name_variants(tx, patient_ids, born_on)
    return _AuditedPatient(await add_corrections(tx, ids), reported_variants or typed_variants, has_records=True)


async def _read_searches(tx: Transaction, patient: _AuditedPatient, span: Span) -> list[Search]:
    """Return the searches for a patient in one period. They are found by patient key, and by birth date."""
    own_entries, former_entries, named_entries = [], [], []
    for key in patient.keys:
        for search in await searches.by_key(tx, key, span):
            if patient.ids.matches(search.patient_id):
                own_entries.append(search)
            elif patient.ids.follows_correction(search.patient_id, format_db_timestamp(search.asked_at)):
                former_entries.append(_hide_former_spelling(search, patient.name_variants))
    for birth_date in patient.birth_dates:
        found = await searches.by_birth_date(tx, birth_date, span)
        named_entries += [search for search in found if _is_meant_for(search, patient)]
    entries = [*_convert_past_offers([*former_entries, *own_entries], patient), *named_entries]
    # One message can be found in several ways. The last way wins, so the most informative entries come last.
    entries.sort(key=partial(_rank_entry, patient))
    return list({_identify_entry(search): search for search in entries}.values())


def _rank_entry(patient: _AuditedPatient, search: Search) -> _Rank:
    is_audit_of_other = search.act == "patient_audit" and not _list_typed_variants(search) <= patient.name_variants
    if is_audit_of_other or search.view == "match_search":
        return _Rank.MAY_NAME_OTHER_PATIENT
    return _Rank.VIEW if search.view else _Rank.SEARCH


def _identify_entry(search: Search) -> Hashable:
    """Return what the entries of one message share. An entry without a sequence number is known by its time and user."""
    if search.view == "request":  # Deciding a request takes several pages, each of which shows the patient.
        return search.view, search.requester_id, search.case_number, search.asked_at.date(), search.asked_at.hour
    return search.place if search.seq else (search.asked_at, search.requester_id, search.view, search.reason)


def _convert_past_offers(entries: Iterable[Search], patient: _AuditedPatient) -> Iterator[Search]:
    """Turn an offer into a view if the user then selected somebody else, whom the entry must not name.

    If the user selected this patient, the report has an entry of its own.
    """
    for entry in entries:
        is_offer = bool(entry.patient_ids)  # No other entry that is found by key has any.
        if not is_offer:
            yield entry
        elif not _has_released(entry, patient):
            yield replace(entry, act="query", view="candidate", criteria="", other_names="", animal="", reason="")


def _has_released(search: Search, patient: _AuditedPatient) -> bool:
    return any(patient.ids.matches(patient_id) for patient_id in search.patient_ids)


def _is_meant_for(search: Search, patient: _AuditedPatient) -> bool:
    """Return whether a search with the patient's birth date was a search for the patient."""
    if patient.has_records and search.patient_ids:  # The search released a report, which shows who was meant.
        return _has_released(search, patient)
    return _has_similar_name(search, patient.name_variants)


async def find_former_keys(tx: Transaction, people: Collection[str]) -> set[str]:
    """Return the keys of the other patients who were once merged with these patient IDs."""
    if not people:
        return set()
    own_ids = (await find_equivalent_ids(tx, people)).all_ids
    former_ids = await patients.find_former_ids(tx, own_ids)
    return extract_keys(former_ids) - extract_keys(own_ids)


async def _hide_other_names(
    tx: Transaction,
    found: Iterable[Search],
    own_variants: Set[NameVariant],
    former_keys: Collection[str],
    born_on: str,
    span: Span,
) -> list[Search]:
    """Remove the typed names from the searches that may have meant a patient who is no longer merged with this one."""
    other_variants = await _load_name_variants(tx, former_keys, born_on)
    shared_seqs = {search.seq for key in former_keys for search in await searches.by_key(tx, key, span)}
    shown = []
    for search in found:
        foreign_variants = _list_typed_variants(search) - own_variants
        may_name_other = foreign_variants and (search.seq in shared_seqs or foreign_variants & other_variants)
        shown.append(_remove_typed_names(search) if may_name_other else search)
    return shown


def _hide_former_spelling(search: Search, own_variants: Set[NameVariant]) -> Search:
    """Remove the typed names from a search that found a spelling that was corrected since. It may be another person's name."""
    return search if _list_typed_variants(search) <= own_variants else _remove_typed_names(search)


def _remove_typed_names(search: Search) -> Search:
    return replace(search, criteria="", other_names="")


def _list_typed_variants(search: Search) -> set[NameVariant]:
    names = typed_names(search)
    return {_build_name_variant(name.last_name, name.first_name, name.date_of_birth.isoformat()) for name in names}


async def _load_name_variants(tx: Transaction, patient_ids: Collection[str], born_on: str) -> set[NameVariant]:
    """Return each name and birth date in the patients' records, including the records that await projection."""
    unprojected = UnprojectedRecords(tx)
    await unprojected.read([born_on])
    persons = await load_patients_with_unprojected(unprojected, extract_keys(patient_ids))
    reported = {read_fill_patient(entry.row) for entry in select_patient_records(patient_ids, persons)}
    return {_build_name_variant(patient.last_name, patient.first_name, patient.born_on) for patient in reported}


def _build_name_variant(last_name: str, first_name: str, born_on: str) -> NameVariant:
    """Return a name and birth date, without any other detail, in the form that patient matching compares."""
    return build_name_variant(last_name, first_name, born_on, sex="", zip_code="")


def _has_similar_name(search: Search, name_variants: Collection[NameVariant]) -> bool:
    """Return whether the user typed one of these names, perhaps with a typo or in a short form."""
    for typed_variant in _list_typed_variants(search):
        for variant in name_variants:
            # The comparison has a level of agreement for each field, beginning with the two names. "other" means none.
            last_name_level, first_name_level, *_ = compare(typed_variant, variant, ValueFrequencies()).levels
            if "other" not in (last_name_level, first_name_level):
                return True
    return False
