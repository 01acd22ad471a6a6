"""Collect who accessed a patient's records, and the alerts that users posted about the patient (rules 28, 104, 124).

Only administrators and, for accesses, the patient see these.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence, Set
from dataclasses import dataclass, replace
from functools import partial
from operator import itemgetter
from typing import Final

from handlers.history.audit_rows import typed_names
from handlers.history.cases import find_withholding_cases
from handlers.patients.keys import KEY_DIGITS, Person, patient_key, split_patient_id
from handlers.patients.model import NameVariant, ValueFrequencies, compare
from handlers.patients.name_variants import build_name_variant
from handlers.patients.persons import load_patients_with_unprojected, load_record_set, select_patient_records
from handlers.patients.unprojected_records import UnprojectedRecords
from handlers.program.policy import Policy
from messages.history import Criteria
from messages.history_report import Access, PostedAlert
from store.contract import Row, Transaction, format_db_timestamp, parse_timestamp
from store.fill_rows import read_fill_patient
from store.history import releases, searches, views
from store.history.cases import Case
from store.history.searches import Search, Span
from store.patients import alerts, patients
from store.reviews import corrections
from store.reviews.corrections import Correction

_ACCESS_MAX: Final = 2000
_NO_SUFFIX: Final = "-"
"""No real suffix begins with this, so a key that is followed by it matches only the bare key."""
_SEX_CODES: Final = ("F", "M", "U")


@dataclass(frozen=True, slots=True)
class _AuditedPatient:
    """The patient whom an auditor asks about, with everything by which a search can refer to them."""

    ids: Set[str]
    name_variants: Set[NameVariant]
    corrections: Sequence[Correction]
    has_records: bool
    """Whether the auditor's search found anybody. Otherwise, the IDs and the name come from what the auditor typed."""

    @property
    def keys(self) -> list[str]:
        return sorted(_list_stored_keys(self.ids, self.corrections))

    @property
    def birth_dates(self) -> list[str]:
        return sorted({variant.born_on for variant in self.name_variants})


async def load_accesses(
    tx: Transaction, people: Collection[str], policy: Policy, *, is_for_patient: bool
) -> tuple[Access, ...]:
    """Return who saw the records of these patient IDs, newest first. Patients do not learn of open investigations (rule 104)."""
    rows = await _load_access_rows(tx, people)
    withheld_cases = await _select_withheld_cases(tx, rows) if is_for_patient else set()
    accesses: dict[Hashable, Access] = {}
    for row in rows:
        if _read_case(row) not in withheld_cases:
            access = _describe_access(row, policy)
            accesses.setdefault(_identify_access(row, access, is_for_patient=is_for_patient), access)
    # Reports and the staff's views each have the limit, so that repeated views cannot push a report off the list.
    counts: Counter[bool | None] = Counter()
    listed = []
    for access in accesses.values():
        counts[access.is_office_work] += 1
        if counts[access.is_office_work] <= _ACCESS_MAX:
            listed.append(access)
    return tuple(listed)


def _identify_access(row: Row, access: Access, *, is_for_patient: bool) -> Hashable:
    """Return what the rows share that are listed as one. A merged patient's report is logged under each of its keys."""
    if is_for_patient and access.is_office_work:
        return row["viewer_id"], access.name, access.at.year, access.at.month
    return row["released_at"], row["seq"], row["name"], row["is_report"]


async def find_withheld_cases(tx: Transaction, people: Collection[str]) -> set[Case]:
    """Return the cases whose accesses the copy for these patient IDs omits."""
    return await _select_withheld_cases(tx, await _load_access_rows(tx, people))


async def _load_access_rows(tx: Transaction, people: Collection[str]) -> list[Row]:
    """Return the releases of these patients' fills, and the staff's views of their records, newest first."""
    all_ids = await _find_equivalent_ids(tx, people)
    followed = await _load_corrections(tx, all_ids)
    keys = _list_stored_keys(all_ids, followed)
    rows = list(await releases.load_by_patient_keys(tx, keys, limit=_ACCESS_MAX * len(keys)))
    for key in sorted(keys):
        rows += await views.load_staff_views(tx, key, limit=_ACCESS_MAX)
    own_rows = [row for row in rows if _is_about_patient(row["patient_id"], row["released_at"], all_ids, followed)]
    return sorted(own_rows, key=itemgetter("released_at", "seq"), reverse=True)


def _read_case(row: Row) -> Case:
    """Return the case of the request behind an access. An administrator's view of that request belongs to the case too."""
    return Case(row["case_holder_id"] or "", row["case_number"])


async def _select_withheld_cases(tx: Transaction, rows: Iterable[Row]) -> set[Case]:
    cases = {_read_case(row) for row in rows if row["case_number"]}
    return {case for case in cases if await find_withholding_cases(tx, case)}


def _describe_access(row: Row, policy: Policy) -> Access:
    name = f"System operator {row['operator']}, using the account of {row['name']}" if row["operator"] else row["name"]
    accessed_at = parse_timestamp(row["released_at"]).astimezone(policy.zone)
    return Access(
        at=accessed_at,
        name=name,
        role=row["role"],
        on_behalf_of=row["on_behalf_of"],
        is_office_work=None if row["is_report"] else True,
    )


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


async def _load_audited_patient(tx: Transaction, typed: Criteria, people: Collection[str]) -> _AuditedPatient:
    born_on = typed.date_of_birth.isoformat()
    typed_variants = {_build_name_variant(typed.last_name, typed.first_name, born_on)}
    if (
        not people
    ):  # A query (the message `review.requested`) is stored under a patient key, even for somebody without fills.
        persons = [Person(typed.last_name, typed.first_name, born_on, sex, typed.zip or "") for sex in _SEX_CODES]
        typed_keys = {patient_key(person) for person in persons}
        return _AuditedPatient(typed_keys, typed_variants, corrections=(), has_records=False)
    all_ids = await _find_equivalent_ids(tx, people)
    reported_variants = await _load_name_variants(tx, people, born_on)
    followed = await _load_corrections(tx, all_ids)
    return _AuditedPatient(all_ids, reported_variants or typed_variants, corrections=followed, has_records=True)


async def _read_searches(tx: Transaction, patient: _AuditedPatient, span: Span) -> list[Search]:
    """Return the searches for a patient in one period. They are found by patient key, and by birth date."""
    own_entries, former_entries, named_entries = [], [], []
    for key in patient.keys:
        for search in await searches.by_key(tx, key, span):
            if _matches_any_id(search.patient_id, patient.ids):
                own_entries.append(search)
            elif _found_former_spelling(search, patient):
                former_entries.append(_hide_former_spelling(search, patient.name_variants))
    for birth_date in patient.birth_dates:
        found = await searches.by_birth_date(tx, birth_date, span)
        named_entries += [search for search in found if _is_meant_for(search, patient)]
    entries = [*_convert_past_offers([*former_entries, *own_entries], patient), *named_entries]
    # One message can be found in several ways. The last way wins, so the most informative entries come last.
    entries.sort(key=partial(_rank_entry, patient))
    return list({_identify_entry(search): search for search in entries}.values())


def _rank_entry(patient: _AuditedPatient, search: Search) -> int:
    """Rank a search above a view that came with it, unless the search may name another patient."""
    is_audit_of_other = search.act == "patient_audit" and not _list_typed_variants(search) <= patient.name_variants
    if is_audit_of_other or search.view == "match_search":
        return 0
    return 1 if search.view else 2


def _identify_entry(search: Search) -> tuple[object, ...]:
    return search.place if search.seq else (search.asked_at, search.requester_id, search.view, search.reason)


def _convert_past_offers(entries: Iterable[Search], patient: _AuditedPatient) -> Iterator[Search]:
    """Turn an offer into a view if the user then selected somebody else, whom the entry must not name.

    If the user selected this patient, the report has an entry of its own.
    """
    for entry in entries:
        if not entry.patient_ids:  # Among the entries that are found by key, only an offer has any.
            yield entry
        elif not _has_released(entry, patient):
            yield replace(entry, act="query", view="candidate", criteria="", other_names="", animal="", reason="")


def _has_released(search: Search, patient: _AuditedPatient) -> bool:
    return any(_matches_any_id(patient_id, patient.ids) for patient_id in search.patient_ids)


def _found_former_spelling(search: Search, patient: _AuditedPatient) -> bool:
    """Return whether a search found records that have since been corrected to this patient."""
    asked_at = format_db_timestamp(search.asked_at)
    return any(correction.covers(search.patient_id, asked_at) for correction in patient.corrections)


def _is_meant_for(search: Search, patient: _AuditedPatient) -> bool:
    """Return whether a search with the patient's birth date was a search for the patient."""
    if patient.has_records and search.patient_ids:  # The search released a report, which shows who was meant.
        return _has_released(search, patient)
    return _has_similar_name(search, patient.name_variants)


async def find_former_keys(tx: Transaction, people: Collection[str]) -> set[str]:
    """Return the keys of the other patients who were once merged with these patient IDs."""
    if not people:
        return set()
    own_ids = {patient_id.removesuffix(_NO_SUFFIX) for patient_id in await _find_equivalent_ids(tx, people)}
    former_ids = await patients.find_former_ids(tx, own_ids)
    return _extract_patient_keys(former_ids) - _extract_patient_keys(own_ids)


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
        shown.append(replace(search, criteria="", other_names="") if may_name_other else search)
    return shown


def _hide_former_spelling(search: Search, own_variants: Set[NameVariant]) -> Search:
    """Remove the typed names from a search that found a spelling that was corrected since. It may be another person's name."""
    return search if _list_typed_variants(search) <= own_variants else replace(search, criteria="", other_names="")


def _list_typed_variants(search: Search) -> set[NameVariant]:
    names = typed_names(search)
    return {_build_name_variant(name.last_name, name.first_name, name.date_of_birth.isoformat()) for name in names}


async def _load_name_variants(tx: Transaction, patient_ids: Collection[str], born_on: str) -> set[NameVariant]:
    """Return each name and birth date in the patients' records, including the records that await projection."""
    unprojected = UnprojectedRecords(tx)
    await unprojected.read([born_on])
    persons = await load_patients_with_unprojected(unprojected, _extract_patient_keys(patient_ids))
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


async def posted_alerts(tx: Transaction, people: Collection[str], policy: Policy) -> tuple[PostedAlert, ...]:
    """Return the alerts that users posted about these patient IDs, newest first (rule 28)."""
    all_ids = await _find_equivalent_ids(tx, people)
    followed = await _load_corrections(tx, all_ids)
    return tuple(
        PostedAlert(
            posted_at=parse_timestamp(row["posted_at"]).astimezone(policy.zone),
            author=row["author"],
            concern=row["concern"],
            text=row["text"],
        )
        for row in await alerts.load_by_patient_keys(tx, _list_stored_keys(all_ids, followed))
        # The column "part" is the ID's suffix.
        if _is_about_patient(row["patient_key"] + row["part"], row["posted_at"], all_ids, followed)
    )


async def _find_equivalent_ids(tx: Transaction, patient_ids: Collection[str]) -> set[str]:
    """Return all IDs that currently stand for these patients, including the IDs that were merged into theirs."""
    current_ids = set()
    for patient_id in patient_ids:
        _, current_id = await patients.resolve(tx, *split_patient_id(patient_id))
        current_ids.add(current_id)
    ids_by_patient = await patients.load_keys(tx, current_ids)
    merged_ids = {merged_id for ids in ids_by_patient.values() for merged_id in ids}
    if not current_ids.issuperset(patient_ids):  # Namesakes and animals own only some of the records under their keys.
        merged_ids = {merged_id + _NO_SUFFIX for merged_id in merged_ids}
    # Its ``ids`` are all IDs that may ever have referred to these patients.
    ownership = await load_record_set(tx, patient_ids)
    return {*patient_ids, *merged_ids, *ownership.ids}


async def _load_corrections(tx: Transaction, all_ids: Collection[str]) -> list[Correction]:
    """Return the corrections that bring something along to these patients, and not to a namesake."""
    followed = await corrections.load_followed(tx, _extract_patient_keys(all_ids))
    return [correction for correction in followed if _matches_any_id(correction.patient_key + correction.part, all_ids)]


def _list_stored_keys(all_ids: Iterable[str], followed: Iterable[Correction]) -> set[str]:
    """Return the patients' own keys, and those from before the corrections."""
    return _extract_patient_keys(all_ids) | {correction.former_key for correction in followed}


def _is_about_patient(patient_id: str, stored_at: str, all_ids: Iterable[str], followed: Iterable[Correction]) -> bool:
    """Return whether something that was stored under an ID at a time is about the patients, or follows a correction to them."""
    if _matches_any_id(patient_id, all_ids):
        return True
    return any(correction.covers(patient_id, stored_at) for correction in followed)


def _extract_patient_keys(patient_ids: Iterable[str]) -> set[str]:
    return {patient_id[:KEY_DIGITS] for patient_id in patient_ids}


def _matches_any_id(patient_id: str, ids: Iterable[str]) -> bool:
    """Return whether an ID names one of these patients. An ID without a suffix stands for all persons who share the key."""
    return any(other_id.startswith(patient_id) or patient_id.startswith(other_id) for other_id in ids)
