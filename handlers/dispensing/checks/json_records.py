"""Check dispensation records that are sent as JSON, with the same checks and report as an ASAP file (rules 45, 46).

As for a file (``messages.asap.records``), a quick test first proves that a record is valid, and most records pass it.
The others are converted to ASAP segments and get the full checks. ``record_lists.py`` applies this to a whole list.
"""

from collections.abc import Sequence
from datetime import date
from functools import lru_cache
from operator import itemgetter
from types import MappingProxyType
from typing import Any, Final

from messages.asap.dispensing import COMPOUND, NDC, NO_NDC, SMALL_NUMBER_MAX, DispensingChecks
from messages.asap.fields import (
    ANIMAL,
    NO_FINDINGS,
    FieldChecks,
    filter_prescriber_findings,
    may_be_placeholder,
    resolve_species,
)
from messages.asap.normalization import compile_padding_pattern, normalize_value
from messages.asap.positions import PAT_ANIMAL_NAME, PAT_NAMES, PAT_SPECIES
from messages.asap.severities import CheckRules
from messages.asap.table import compile_values_pattern
from messages.asap.validation_errors import Finding
from messages.asap.values import Memo, canonical_quantity, iso_date
from messages.dispensation import Dispenser, Patient, Prescriber, Record
from messages.flawed_records import Flaw
from messages.form_file import KEY_FIELDS
from messages.record_layout import JSON_NAMES, VERSION, locate_flaw, normalize_strings, to_segment, to_segments
from messages.values.garbled_names import is_garbled
from messages.values.identifiers import FIRST_YEAR, normalize_ndc, prescribing_number
from store.dispensing.dispensations import Content
from store.dispensing.registrants import Registrant, read_registrant

_SEPARATOR: Final = "\x1f"  # no text of a record holds a control character
# These are the text fields that the quick test covers. Other ASAP fields are sent in a record's ``details``, and such a record
# always gets the full checks.
_PATIENT_FIELDS: Final = (
    "last_name", "first_name", "middle_name", "prefix", "suffix", "address", "address_2", "city", "state", "zip", "phone",
    "gender", "species", "animal_name", "id_jurisdiction", "id_qualifier", "id", "location", "country",
)  # fmt: skip
_RECORD_FIELDS: Final = (
    "prescription_number", "dosage_units", "origin", "payment_type", "treatment_type", "diagnosis",
)  # fmt: skip
_patient_texts = itemgetter(*_PATIENT_FIELDS)
_record_texts = itemgetter(*_RECORD_FIELDS)
_patient_names = itemgetter("last_name", "first_name", "middle_name", "prefix", "suffix")
_ASAP_FIELD_BY_NAME = MappingProxyType({name: field for field, name in JSON_NAMES.items()})
# One regular expression checks the format of all these texts, joined by the separator.
_has_valid_formats = compile_values_pattern(
    VERSION,
    (
        *(_ASAP_FIELD_BY_NAME[f"patient.{name}"] for name in _PATIENT_FIELDS),
        *(_ASAP_FIELD_BY_NAME[name] for name in _RECORD_FIELDS),
    ),
    _SEPARATOR,
).fullmatch
# The same few thousand dispensers, prescribers and drugs recur, so results are cached by their field values.
_dispenser_values = itemgetter(*Dispenser.model_fields)
_prescriber_values = itemgetter(*Prescriber.model_fields)
_normalize_quantity = lru_cache(maxsize=20_000)(canonical_quantity)
_normalize_ndc = lru_cache(maxsize=20_000)(normalize_ndc)
# The checks of dispensers and prescribers do not depend on today's date.
_undated_checks = FieldChecks(VERSION, date.max, Memo(iso_date))

_UNUSED_IN_VOID: Final = {field for field in JSON_NAMES if not field.startswith("PHA")} - {"DSP01", *KEY_FIELDS}
_AGE_YEARS_MAX: Final = 120
_DAYS_SUPPLY_MAX: Final = 365
_COUNT_MAX: Final = 99
"""ASAP has two digits for the number of a refill or a partial fill."""

_is_padded = compile_padding_pattern(_SEPARATOR).search


def normalize_record[R: Record](record: R) -> R:
    """Return the record with normalized texts. Most records need no change, and then the same object is returned."""
    is_plain = (
        _has_clean_texts(record)
        and record.product_qualifier == NDC
        and (record.product_id or "").isdigit()
        and _is_normalized(Prescriber, _prescriber_values(vars(record.prescriber)))
        and _is_normalized(Dispenser, _dispenser_values(vars(record.dispenser)))
    )
    return record if is_plain else normalize_strings(record)


def _has_clean_texts(record: Record) -> bool:
    patient = record.patient
    if record.details or record.ingredients or record.additional or patient.details:
        return False
    joined = _SEPARATOR.join([text or "" for text in _patient_texts(vars(patient)) + _record_texts(vars(record))])
    return bool(_has_valid_formats(joined)) and not _is_padded(joined)


@lru_cache(maxsize=20_000)
def _is_normalized(model: type[Dispenser | Prescriber], values: tuple[Any, ...]) -> bool:
    """Return whether normalizing a dispenser or prescriber with these field values would change nothing."""
    instance = model.model_construct(**dict(zip(model.model_fields, values, strict=True)))
    normalized = vars(normalize_strings(instance))
    return all(normalized[name] == value for name, value in vars(instance).items() if value is not None)


class RecordChecks:
    """Check the records of one day, and return the content to store. They come from ``normalize_record``."""

    def __init__(self, rules: CheckRules) -> None:
        dates = Memo(iso_date)
        self._today = rules.today
        self._severity = rules.severity
        self._ndc_digits = rules.ndc_digits
        self._received_on = rules.today.isoformat()
        self._born_after = date(rules.today.year - _AGE_YEARS_MAX, 12, 31)
        self._fields = FieldChecks(VERSION, rules.today, dates)
        self._dispensing = DispensingChecks(VERSION, rules, self._fields, dates)

    def findings(self, record: Record, content: Content, *, is_as_sent: bool = False) -> Sequence[Finding]:
        """Return the findings of a record, without those of its dispenser.

        ``is_as_sent`` says that ``normalize_record`` returned the same object, and so has found its texts clean.
        """
        if record.as_sent:
            return self._check_flawed(record, record.as_sent.flaws)
        is_good = (is_as_sent or _has_clean_texts(record)) and self._passes_quick_test(record, content)
        return NO_FINDINGS if is_good else self._check_each_field(record)

    def _check_flawed(self, record: Record, flaws: Sequence[Flaw]) -> Sequence[Finding]:
        """Run the checks of a file, and add check R37 for each flaw that only JSON can have, such as a wrong type."""
        findings = list(self._check_each_field(record))
        rejected = {(one.field, one.ingredient) for one in findings if self._severity(one.check) == "error"}
        for flaw in flaws:
            field, ingredient = locate_flaw(flaw)
            is_unused = record.status == "void" and field in _UNUSED_IN_VOID and flaw.text.isprintable()
            if not (flaw.is_fit_for_file or is_unused or (field, ingredient) in rejected):
                findings.append(Finding("R37", field, found=flaw.reason, ingredient=ingredient))
        return findings

    def _passes_quick_test(self, record: Record, content: Content) -> bool:
        """Return True if a quick test proves that a record with clean texts is good. False proves nothing."""
        # This runs for every record, so it calls few functions and stops at the first doubt.
        return bool(
            _has_ordered_dates(record, self._born_after, self._today)
            and 0 <= record.fill_number <= record.refills_authorized <= _COUNT_MAX
            and 0 <= record.partial_fill <= _COUNT_MAX
            and 0 < record.days_supply <= _DAYS_SUPPLY_MAX
            and content.quantity
            and _is_normal_ndc(record.product_qualifier, record.product_id, self._ndc_digits)
            and _is_plausible_patient(record.patient)
            and not _check_prescriber(_prescriber_values(vars(record.prescriber)))
        )

    def _check_each_field(self, record: Record) -> Sequence[Finding]:
        """Convert the record to ASAP segments, and run the full checks of a file on them."""
        segments = to_segments(record)
        if record.status == "void":
            return self._dispensing.check_void(segments.dsp)
        findings = [
            *self._fields.patient(segments.pat),
            *self._dispensing.check_age(segments.pat, segments.dsp),
            *self._dispensing.check_dispensation(segments.dsp, len(segments.cdi)),
        ]
        for number, ingredient in enumerate(segments.cdi, start=1):
            findings += self._dispensing.check_ingredient(ingredient, number)
        # What a prescriber must provide depends on whether the patient is an animal.
        prescriber_findings = _check_prescriber(_prescriber_values(vars(record.prescriber)))
        species = resolve_species(segments.pat[PAT_SPECIES], segments.pat[PAT_ANIMAL_NAME], segments.pat[PAT_NAMES])
        findings += filter_prescriber_findings(prescriber_findings, species, record.prescriber.license_number or "")
        if segments.air is not None:
            findings += self._fields.additional(segments.air)
        return findings

    def product(self, record: Record) -> str:
        """Return the product id; an NDC without its hyphens."""
        product = record.product_id or ""
        if record.product_qualifier != NDC:
            return product
        return _normalize_ndc(product, self._ndc_digits) or product

    def products(self, record: Record) -> Sequence[str]:
        """Return the ids to look up in the drug table: the product, or each ingredient of a compound."""
        return self.ingredients(record).split() or (self.product(record),)

    def ingredients(self, record: Record) -> str:
        """Return the NDCs of a compound's ingredients as the store keeps them."""
        if record.product_qualifier != COMPOUND or not record.ingredients:
            return ""
        return " ".join(
            (ingredient.product_qualifier == NDC and _normalize_ndc(ingredient.product_id, self._ndc_digits)) or NO_NDC
            for ingredient in record.ingredients
        )

    def content(self, record: Record, original: str, *, reported_at: str) -> Content:
        """Return the values to store for a record. ``original`` is its text as it was sent (rule 50).

        A record is stored under the first number that its dispenser has: the DEA number, the NPI, or the number from the
        National Council for Prescription Drug Programs (NCPDP).
        """
        patient = record.patient
        dea, npi, ncpdp = get_dispenser_numbers(record.dispenser)
        # The arguments are positional because this runs for every record, and keywords are slower.
        return Content(
            dea or npi or ncpdp,
            record.prescription_number.strip(),
            record.filled_on.isoformat() if record.filled_on.year >= FIRST_YEAR else "",
            record.fill_number,
            _normalize_quantity(f"{record.quantity:f}"),
            record.partial_fill,
            "active",  # state
            self._received_on,
            # A void, or a setting for check R12, lets impossible values through. As in a file, they are stored as unknown.
            record.written_on.isoformat() if record.written_on.year >= FIRST_YEAR else "",
            record.days_supply if 0 <= record.days_supply <= SMALL_NUMBER_MAX else 0,
            self.product(record),
            # This is the prescriber's DEA number, with the suffix if it is an institution's.
            prescribing_number(record.prescriber.dea or "", record.prescriber.dea_suffix or ""),
            record.prescriber.npi or "",
            patient.last_name,
            patient.first_name,
            patient.date_of_birth.isoformat() if patient.date_of_birth.year >= FIRST_YEAR else "",
            patient.gender,
            patient.zip or "",
            resolve_species(
                patient.species or "", patient.animal_name or "", filter(None, _patient_names(vars(patient)))
            ),
            record.payment_type,
            original,
            "",  # warnings
            1,  # revision
            reported_at,  # The time at which the sender created the record.
            "",  # The flags, such as late or exempt, are set by later checks.
            self.ingredients(record),
        )


def _has_ordered_dates(record: Record, born_after: date, today: date) -> bool:
    """Return whether the birth and the prescription precede the fill, the sale follows it, and none is in the future."""
    filled_on = record.filled_on
    return (
        born_after < record.written_on <= filled_on <= (record.sold_on or today) <= today
        and born_after < record.patient.date_of_birth <= filled_on
    )


@lru_cache(maxsize=20_000)
def _is_normal_ndc(qualifier: str | None, product_id: str | None, ndc_digits: int) -> bool:
    return bool(qualifier == NDC and product_id and _normalize_ndc(product_id, ndc_digits) == product_id)


def _is_plausible_patient(patient: Patient) -> bool:
    """Return whether a patient has a real name, a complete ID if any, and an animal's name exactly if it is an animal."""
    if may_be_placeholder(patient.last_name) or may_be_placeholder(patient.first_name):
        return False
    if is_garbled(patient.last_name) or is_garbled(patient.first_name) or is_garbled(patient.middle_name or ""):
        return False
    if (patient.id_qualifier or patient.id_jurisdiction) and not (patient.id and patient.id_qualifier):
        return False
    if patient.species == ANIMAL:
        return bool((patient.animal_name or "").strip())
    return not patient.animal_name


def get_dispenser_numbers(dispenser: Dispenser) -> tuple[str, str, str]:
    """Return the DEA, NPI and NCPDP number of a dispenser, as in a file (rule 48)."""
    return _normalize_numbers(dispenser.dea or "", dispenser.npi or "", dispenser.ncpdp or "")


@lru_cache(maxsize=20_000)
def _normalize_numbers(dea: str, npi: str, ncpdp: str) -> tuple[str, str, str]:
    return (
        normalize_value("PHA03", dea).strip().upper(),
        normalize_value("PHA01", npi).strip(),
        normalize_value("PHA02", ncpdp).strip(),
    )


def dispensed_on(record: Record) -> str:
    """Return the day sold, or the day filled (rule 40). A void counts by the day filled (rule 48)."""
    if record.status == "void" or record.sold_on is None:
        return record.filled_on.isoformat()
    return record.sold_on.isoformat()


def dispenser_findings(dispenser: Dispenser) -> Sequence[Finding]:
    """Return the findings of a record's dispenser."""
    return _check_dispenser(_dispenser_values(vars(dispenser)))


@lru_cache(maxsize=20_000)
def _check_dispenser(values: tuple[object, ...]) -> Sequence[Finding]:
    fields = dict(zip(Dispenser.model_fields, values, strict=True))
    return _undated_checks.pharmacy(to_segment("PHA", fields, Dispenser))


def get_registrant(dispenser: Dispenser) -> Registrant:
    """Return how to reach a record's dispenser."""
    return _build_registrant(_dispenser_values(vars(dispenser)))


@lru_cache(maxsize=20_000)
def _build_registrant(values: tuple[Any, ...]) -> Registrant:
    dispenser = Dispenser.model_construct(**dict(zip(Dispenser.model_fields, values, strict=True)))
    return read_registrant(to_segment("PHA", vars(normalize_strings(dispenser)), Dispenser))


@lru_cache(maxsize=20_000)
def _check_prescriber(values: tuple[object, ...]) -> Sequence[Finding]:
    fields = dict(zip(Prescriber.model_fields, values, strict=True))
    return _undated_checks.prescriber(to_segment("PRE", fields, Prescriber))
