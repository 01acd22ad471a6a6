"""Decide whether an awaited record is a patient's own, by what would happen if it were accepted (rules 82, 85, 93)."""

from collections.abc import Collection, Iterable, Sequence
from typing import Final, Literal, NamedTuple

from handlers.patients.comparison_levels import are_nicknames
from handlers.patients.hints import decide_likeness, select_owners
from handlers.patients.keys import Person, is_animal, patient_key
from handlers.patients.model import ComparisonResult, NameVariant, ValueFrequencies, compare, compare_patients
from handlers.patients.name_variants import build_name_variant
from handlers.patients.names import encode_sound
from handlers.patients.namesakes import ParsedRecord, collect_name_variants, parse_distinct_records
from handlers.patients.persons import load_patients
from handlers.patients.search import show_same_person
from handlers.patients.unprojected_records import UnprojectedRecords
from handlers.patients.value_frequencies import load_value_frequencies
from store.contract import Row, Transaction
from store.fill_rows import read_fill_patient
from store.patients.patients import KEY_DIGITS

UNKNOWN_BIRTH: Final = "1000-01-01"
_SEXES: Final = ("F", "M")
_LINKS: Final = frozenset({"ZIP code", "phone", "identity number"})
"""One of these must agree if a name or the birth date is unknown."""

type Owner = Literal["own", "similar", "stranger"]


class ComparedPatient(NamedTuple):
    """The patient of a report. Without ``entries``, the ``people`` and their ``variants`` are what the user typed."""

    entries: Sequence[ParsedRecord]
    people: Collection[Person]
    variants: Collection[NameVariant]
    counts: ValueFrequencies
    unprojected: UnprojectedRecords

    async def find_owner(self, entry: ParsedRecord, has_own_prescription: bool) -> Owner:
        """Return whether a record is the patient's own, a similar person's or a stranger's. No stored one may have its key."""
        if all(is_animal(person.species) != is_animal(entry.row["species"]) for person in self.people):
            return "stranger"  # An animal has its owner's names.
        form = entry.form
        if not ("".join(form.last) and "".join(form.first) and form.born_on != UNKNOWN_BIRTH):
            return self._judge_incomplete(form, has_own_prescription)
        if any((stored.form, stored.traits) == (form, entry.traits) for stored in self.entries):
            return "own"  # This is the usual case, and needs no query.
        verdict = compare_patients(self.variants, [form], self.counts)
        has_own_key = entry.key in map(patient_key, self.people)
        if not (has_own_key or verdict.is_probable):
            return "stranger"
        return await self._judge_as_accepted(entry, verdict, has_own_key) if self.entries else "similar"

    def _judge_incomplete(self, form: NameVariant, has_own_prescription: bool) -> Owner:
        """Judge a record that lacks a name or the birth date."""
        verdicts = (compare(variant, _complete(form, variant), self.counts) for variant in self.variants)
        fitting = [verdict for verdict in verdicts if verdict.is_probable and not _LINKS.isdisjoint(verdict.agrees)]
        if not fitting or (form.born_on == UNKNOWN_BIRTH and all(map(_has_relatives_name, fitting))):
            return "stranger"
        is_exact = any(verdict.likeness == "same" and not verdict.resembles for verdict in fitting)
        return "own" if has_own_prescription and is_exact else "similar"

    async def _judge_as_accepted(self, entry: ParsedRecord, verdict: ComparisonResult, has_own_key: bool) -> Owner:
        """Judge a record by the person whom it would join, and by what a report would say about that person."""
        tx, entries = self.unprojected.tx, [*self.entries, entry]
        await self.unprojected.read([entry.form.born_on])
        rows = [*self.unprojected.rows, *(one.row for one in entries)]
        loaded = await load_patients(tx, {one.key for one in entries}, rows)
        own, (joined,) = select_owners(loaded, self.entries), select_owners(loaded, [entry])
        if joined in own:
            return "own"
        if has_own_key and len(joined.entries) == 1:  # Only this record suggests a namesake, and it may be mistyped.
            return "similar"
        if await decide_likeness(tx, verdict, joined, own) == "weak":
            return "stranger"
        has_namesake = any(len(person.patient_id) > KEY_DIGITS for person in (joined, *own))
        return "own" if self._differs_only_in_sex(entry) and not has_namesake else "similar"

    def _differs_only_in_sex(self, entry: ParsedRecord) -> bool:
        """Return whether a search would combine the record with the patient's, because one lacks the sex (rule 117)."""
        other = Person(*read_fill_patient(entry.row))
        people = (person for person in self.people if (person.gender in _SEXES) != (other.gender in _SEXES))
        keys = (patient_key(person._replace(gender=other.gender, zip=other.zip)) for person in people)
        return entry.key in keys and show_same_person([compare(one, entry.form, self.counts) for one in self.variants])


async def load_compared_patient(
    tx: Transaction, records: Iterable[Row], people: Collection[Person], awaited: Iterable[ParsedRecord]
) -> ComparedPatient:
    """Return the patient who has these records, ready for a comparison with the awaited ones."""
    entries, counts = parse_distinct_records(records), ValueFrequencies()
    variants = collect_name_variants(entries) or {build_name_variant(*person[:5]) for person in people}
    await load_value_frequencies(tx, [*variants, *(entry.form for entry in awaited)], counts)
    return ComparedPatient(entries, people, variants, counts, UnprojectedRecords(tx))


def _complete(form: NameVariant, patient: NameVariant) -> NameVariant:
    """Assume that an unknown name or birth date is the patient's."""
    return form._replace(
        last=form.last if "".join(form.last) else patient.last,
        first=form.first if "".join(form.first) else patient.first,
        born_on=patient.born_on if form.born_on == UNKNOWN_BIRTH else form.born_on,
    )


def _has_relatives_name(verdict: ComparisonResult) -> bool:
    """Return whether the first names are only as close as those in a family often are, such as Maria and Marisol."""
    name, other = (form.first[0] for form in verdict.forms)
    is_loose = verdict.field_levels.first_name in ("similar", "middle", "")
    return is_loose and not are_nicknames(name, other) and encode_sound(name) != encode_sound(other)
