"""Read a list of records in JSON, with the checks and the report of a file (rules 45, 46)."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, datetime
from functools import lru_cache
from operator import itemgetter
from types import MappingProxyType
from typing import Any, Final, TypeVar

from handlers.dispensing.parsing import Detail, ReadSubmission, check_rules, open_error, patients_in, runs_of
from handlers.program.policy import Policy
from messages.asap.blocks import Tally, read_pharmacy
from messages.asap.dispensing import COMPOUND, NDC, NO_NDC, DispensingChecks
from messages.asap.fields import ANIMAL, NO_FINDINGS, PLACEHOLDERS, FieldChecks, for_patient, species_of
from messages.asap.normalization import padding, plain_value
from messages.asap.report import FileReport
from messages.asap.severities import CheckRules
from messages.asap.table import clean_values
from messages.asap.validation_errors import Finding, Ledger, Subject, printable
from messages.asap.values import ContentDigest, Memo, Pharmacy, Status, canonical_quantity, iso_date
from messages.dispensation import DispensationRecordsSubmitted, Dispenser, Prescriber, Record
from messages.record_layout import JSON_NAMES, VERSION, folded, to_segment, to_segments
from messages.values.identifiers import normalise_ndc, prescribing_number
from store.contract import as_text
from store.dispensing.dispensations import Content, with_marks
from store.dispensing.registrants import Registrant, registrant_of
from store.dispensing.submissions import OpenError

# As in a file (``messages.asap.records``), a quick test first proves that a record is good. Most records pass it. The others are
# converted to ASAP segments, and the checks of a file decide.


_SEPARATOR: Final = "\x1f"  # no text of a record holds a control character
# These texts are not in ``details``. A record with details always goes through each check.
_OF_PATIENT: Final = (
    "last_name", "first_name", "middle_name", "prefix", "suffix", "address", "address_2", "city", "state", "zip", "phone",
    "gender", "species", "animal_name", "id_jurisdiction", "id_qualifier", "id", "location", "country",
)  # fmt: skip
_OF_RECORD: Final = (
    "prescription_number", "dosage_units", "origin", "payment_type", "treatment_type", "diagnosis",
)  # fmt: skip
_patient_texts, _record_texts = itemgetter(*_OF_PATIENT), itemgetter(*_OF_RECORD)
_own_names = itemgetter(*_OF_PATIENT[:5])
_ASAP = MappingProxyType({name: field for field, name in JSON_NAMES.items()})
_is_clean = clean_values(
    VERSION,
    (*(_ASAP[f"patient.{name}"] for name in _OF_PATIENT), *(_ASAP[name] for name in _OF_RECORD)),
    _SEPARATOR,
).fullmatch
# The same few thousand dispensers, prescribers and drugs again and again.
_dispenser_values, _prescriber_values = itemgetter(*Dispenser.model_fields), itemgetter(*Prescriber.model_fields)
_quantity, _ndc = lru_cache(maxsize=20_000)(canonical_quantity), lru_cache(maxsize=20_000)(normalise_ndc)
_timeless = FieldChecks(VERSION, date.max, Memo(iso_date))


_is_padded = padding(_SEPARATOR).search
_Record = TypeVar("_Record", bound=Record)


def plain_record(record: _Record) -> _Record:
    """Return the record stripped and folded, to check and store it. A quick test proves of most that nothing would change."""
    is_plain = (
        _has_clean_texts(record)
        and record.product_qualifier == NDC
        and (record.product_id or "").isdigit()
        and _is_plain(Prescriber, _prescriber_values(vars(record.prescriber)))
        and _is_plain(Dispenser, _dispenser_values(vars(record.dispenser)))
    )
    return record if is_plain else folded(record)


def _has_clean_texts(record: Record) -> bool:
    patient = record.patient
    if record.details or record.ingredients or record.additional or patient.details:
        return False
    joined = _SEPARATOR.join([text or "" for text in _patient_texts(vars(patient)) + _record_texts(vars(record))])
    return bool(_is_clean(joined)) and not _is_padded(joined)


@lru_cache(maxsize=20_000)
def _is_plain(model: type[Dispenser | Prescriber], values: tuple[Any, ...]) -> bool:
    part = model.model_construct(**dict(zip(model.model_fields, values, strict=True)))
    return all(vars(folded(part))[name] == value for name, value in vars(part).items() if value is not None)


class RecordChecks:
    """Check the records of one day, and return the content to store. They come from ``plain_record``."""

    def __init__(self, rules: CheckRules) -> None:
        dates = Memo(iso_date)
        self._today, self._ndc_digits = rules.today, rules.ndc_digits
        self._received_on = rules.today.isoformat()
        self._born_after = date(rules.today.year - 120, 12, 31)
        self._fields = FieldChecks(VERSION, rules.today, dates)
        self._dispensing = DispensingChecks(VERSION, rules, self._fields, dates)

    def findings(self, record: Record, content: Content, *, is_as_sent: bool = False) -> Sequence[Finding]:
        """Return the findings of a record, without those of its dispenser.

        ``is_as_sent`` says that ``plain_record`` returned the same object, and so has found its texts clean.
        """
        is_good = (is_as_sent or _has_clean_texts(record)) and self._is_faultless(record, content)
        return NO_FINDINGS if is_good else self._check_each_field(record)

    def _is_faultless(self, record: Record, content: Content) -> bool:
        """Return True if a quick test proves that a record with clean texts is good. False proves nothing."""
        patient, filled, sold = record.patient, record.filled_on, record.sold_on
        return bool(
            record.written_on <= filled <= self._today
            and self._born_after < patient.date_of_birth <= filled
            and (sold is None or filled <= sold <= self._today)
            and record.fill_number <= record.refills_authorized
            and 0 < record.days_supply <= 365
            and content.quantity
            and record.product_qualifier == NDC
            and record.product_id
            and _ndc(record.product_id, self._ndc_digits) == record.product_id
            and patient.last_name.upper() not in PLACEHOLDERS
            and patient.first_name.upper() not in PLACEHOLDERS
            and ((patient.id and patient.id_qualifier) or not (patient.id_qualifier or patient.id_jurisdiction))
            and ((patient.animal_name or "").strip() if patient.species == ANIMAL else not patient.animal_name)
            and not _of_prescriber(_prescriber_values(vars(record.prescriber)))
        )

    def _check_each_field(self, record: Record) -> Sequence[Finding]:
        one = to_segments(record)
        if record.status == "void":
            return self._dispensing.void(one.dsp)
        found = [
            *self._fields.patient(one.pat),
            *self._dispensing.age(one.pat, one.dsp),
            *self._dispensing.dispensation(one.dsp, len(one.cdi)),
        ]
        for place, ingredient in enumerate(one.cdi):
            found += self._dispensing.ingredient(ingredient, place + 1)
        of_prescriber = _of_prescriber(_prescriber_values(vars(record.prescriber)))
        found += for_patient(
            of_prescriber, species_of(one.pat[20], one.pat[23], one.pat[7:12]), record.prescriber.license_number or ""
        )
        if one.air is not None:
            found += self._fields.additional(one.air)
        return found

    def product(self, record: Record) -> str:
        """Return the product id; an NDC without its hyphens."""
        product = record.product_id or ""
        return _ndc(product, self._ndc_digits) or product if record.product_qualifier == NDC else product

    def products(self, record: Record) -> Sequence[str]:
        """Return the ids to look up in the drug table: the product, or each ingredient of a compound."""
        return self.ingredients(record).split() or (self.product(record),)

    def ingredients(self, record: Record) -> str:
        """Return the NDCs of a compound's ingredients as the store keeps them."""
        if record.product_qualifier != COMPOUND or not record.ingredients:
            return ""
        return " ".join(
            (one.product_qualifier == NDC and _ndc(one.product_id, self._ndc_digits)) or NO_NDC
            for one in record.ingredients
        )

    def content(self, record: Record, original: str, *, said_at: str) -> Content:
        """Return what is kept of a record; with its text as it was sent (rule 50)."""
        patient = record.patient
        dea, npi, ncpdp = numbers_of(record.dispenser)
        return Content(
            dea or npi or ncpdp,
            record.prescription_number.strip(),
            record.filled_on.isoformat(),
            record.fill_number,
            _quantity(f"{record.quantity:f}"),
            record.partial_fill,
            "active",
            self._received_on,
            record.written_on.isoformat(),
            record.days_supply,
            self.product(record),
            prescribing_number(record.prescriber.dea or "", record.prescriber.dea_suffix or ""),
            record.prescriber.npi or "",
            patient.last_name,
            patient.first_name,
            patient.date_of_birth.isoformat(),
            patient.gender,
            patient.zip or "",
            species_of(patient.species or "", patient.animal_name or "", filter(None, _own_names(vars(patient)))),
            record.payment_type,
            original,
            "",
            1,
            said_at,
            "",
            self.ingredients(record),
        )


def numbers_of(dispenser: Dispenser) -> tuple[str, str, str]:
    """Return the DEA, NPI and NCPDP number of a dispenser, as in a file (rule 48)."""
    return _plain_numbers(dispenser.dea or "", dispenser.npi or "", dispenser.ncpdp or "")


@lru_cache(maxsize=20_000)
def _plain_numbers(dea: str, npi: str, ncpdp: str) -> tuple[str, str, str]:
    return (
        plain_value("PHA03", dea).strip().upper(),
        plain_value("PHA01", npi).strip(),
        plain_value("PHA02", ncpdp).strip(),
    )


def dispensed_on(record: Record) -> str:
    """Return the day sold, or the day filled (rule 40). A void counts by the day filled (rule 48)."""
    return (record.filled_on if record.status == "void" else record.sold_on or record.filled_on).isoformat()


def dispenser_findings(dispenser: Dispenser) -> Sequence[Finding]:
    """Return the findings of a record's dispenser."""
    return _of_dispenser(_dispenser_values(vars(dispenser)))


@lru_cache(maxsize=20_000)
def _of_dispenser(values: tuple[object, ...]) -> Sequence[Finding]:
    given = dict(zip(Dispenser.model_fields, values, strict=True))
    return _timeless.pharmacy(to_segment("PHA", given, Dispenser))


def particulars_of(dispenser: Dispenser) -> Registrant:
    """Return how to reach a record's dispenser."""
    return _particulars(_dispenser_values(vars(dispenser)))


@lru_cache(maxsize=20_000)
def _particulars(values: tuple[Any, ...]) -> Registrant:
    dispenser = Dispenser.model_construct(**dict(zip(Dispenser.model_fields, values, strict=True)))
    return registrant_of(to_segment("PHA", vars(folded(dispenser)), Dispenser))


@lru_cache(maxsize=20_000)
def _of_prescriber(values: tuple[object, ...]) -> Sequence[Finding]:
    given = dict(zip(Prescriber.model_fields, values, strict=True))
    return _timeless.prescriber(to_segment("PRE", given, Prescriber))


LIST_VERSION = "JSON"


class _ListReader:
    """Check the records of a list one by one, and count them for each dispenser."""

    def __init__(self, rules: CheckRules, created_at: str) -> None:
        self._checks, self._created_at = RecordChecks(rules), created_at
        self.ledger = Ledger(rules)
        self.content = ContentDigest()
        self.pharmacies: dict[tuple[object, ...], Pharmacy] = {}
        self.tallies: list[Tally] = []
        self.kept: list[tuple[int, Status, Content, int, Detail]] = []
        self.errors: list[OpenError] = []

    def read(self, record: Record, line: int) -> None:
        """Keep a good record. Of a bad one, keep what its correction must match."""
        original = record.model_dump_json(exclude_none=True)
        sent, record = record, plain_record(record)
        pharmacy = self._pharmacy(record.dispenser, line)
        self.content.add_record(original)
        content = self._checks.content(record, original, said_at=self._created_at)
        number, filled_on = printable(content.prescription_number), content.filled_on
        of: Subject = "void" if record.status == "void" else "record"
        noted = [
            self.ledger.note(finding, line, pharmacy=pharmacy.label, prescription=number, fill_date=filled_on, of=of)
            for finding in self._checks.findings(record, content, is_as_sent=record is sent)
        ]
        faults = [fault for fault in noted if fault is not None]
        tally = self.tallies[pharmacy.index]
        tally.total += 1
        if not pharmacy.is_valid or any(fault.severity == "error" for fault in faults):
            tally.with_errors += 1
            self.errors.append(open_error(content, (*faults, *pharmacy.faults)))
            return
        tally.with_warnings += bool(faults)
        if faults:
            content = with_marks(content, "", " ".join(fault.check for fault in faults))
        detail = Detail(
            dispensed_on(record),
            record.patient.location or "",
            record.treatment_type or "",
        )
        self.kept.append((pharmacy.index, record.status, content, line, detail))

    def _pharmacy(self, dispenser: Dispenser, line: int) -> Pharmacy:
        """Return the dispenser as a pharmacy. Note its faults once, at its first record."""
        values = tuple(vars(dispenser).values())
        if values not in self.pharmacies:
            pha, index = to_segment("PHA", vars(dispenser), Dispenser), len(self.pharmacies)
            self.pharmacies[values] = read_pharmacy(pha, dispenser_findings(dispenser), index, line, self.ledger)
            self.tallies.append(Tally())
        return self.pharmacies[values]


def read_list(message: DispensationRecordsSubmitted, now: datetime, policy: Policy) -> ReadSubmission:
    """Check a list of records as a file's; those at fault are left out of the runs."""
    rules = check_rules(policy, policy.local_date(now))
    created_at = as_text(min(message.created_at or now, now))
    reader = _ListReader(rules, created_at)
    for line, record in enumerate(message.records, start=1):
        reader.read(record, line)
    pharmacies = tuple(reader.pharmacies.values())
    report = FileReport(
        version=LIST_VERSION,
        transaction=message.transaction,
        form="records",
        pharmacies=tuple(tally.counts_of(one) for one, tally in zip(pharmacies, reader.tallies, strict=True)),
        faults=reader.ledger.listed,
        faults_total=reader.ledger.total,
    )
    runs = runs_of(reader.kept)
    return ReadSubmission(
        report, message.transaction, created_at, str(reader.content), rules, pharmacies, (), runs,
        tuple(reader.errors), patients_in(runs), message.created_at,
    )  # fmt: skip
