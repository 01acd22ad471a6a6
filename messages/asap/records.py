"""Read and validate one ASAP record. This code runs for every record, so it is kept inline for speed.

Most records take the fast path: one regular expression for each segment, and then a few comparisons, show that they are
valid. The others take the slow path, where they are normalized and go through every check. Only the slow path reports
errors. It produces findings (failed checks), which the ledger turns into the validation errors (``Fault``) of the file
status report.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import date
from functools import partial
from typing import Final, NamedTuple

from messages.asap.dispensing import NDC, VOID, DispensingChecks, parse_small_number
from messages.asap.escapes import PLACEHOLDER_PREFIX, Escapes
from messages.asap.fields import (
    ANIMAL,
    NO_FINDINGS,
    PLACEHOLDERS,
    FieldChecks,
    filter_prescriber_findings,
    resolve_species,
)
from messages.asap.frame import Frame
from messages.asap.normalization import compile_padding_pattern, normalize_fields
from messages.asap.positions import (
    AIR_PICKUP_ID_JURISDICTION,
    AIR_SERIAL_NUMBER,
    AIR_SERIAL_STATE,
    DSP_DATE_FILLED,
    DSP_DATE_SOLD,
    DSP_DATE_WRITTEN,
    DSP_DAYS_SUPPLY,
    DSP_ERX_ORDER,
    DSP_ERX_REFERENCE,
    DSP_FILL_NUMBER,
    DSP_PARTIAL_FILL,
    DSP_PHARMACIST_NPI,
    DSP_PRESCRIPTION_NUMBER,
    DSP_PRODUCT_ID,
    DSP_PRODUCT_ID_TYPE,
    DSP_QUANTITY,
    DSP_REFILLS_AUTHORIZED,
    DSP_RXNORM_CODE,
    DSP_RXNORM_TYPE,
    DSP_STATUS,
    PAT_ADDITIONAL_ID,
    PAT_ADDITIONAL_ID_TYPE,
    PAT_ANIMAL_NAME,
    PAT_DATE_OF_BIRTH,
    PAT_FIRST_NAME,
    PAT_ID,
    PAT_ID_JURISDICTION,
    PAT_ID_TYPE,
    PAT_LAST_NAME,
    PAT_NAMES,
    PAT_SPECIES,
    PRE_DEA,
    PRE_DEA_SUFFIX,
    PRE_FIRST_NAME,
    PRE_LAST_NAME,
    PRE_LICENSE,
    PRE_NPI,
)
from messages.asap.severities import CheckRules
from messages.asap.table import compile_segment_pattern, get_segment_fields
from messages.asap.validation_errors import ErrorCollector, Fault, Finding, Subject, sanitize_identifier
from messages.asap.values import Memo, Pharmacy, Record, Status, iso_date

STATUSES: Final[dict[str, Status]] = {"00": "new", "01": "revise", "02": "void"}
_NO_FAULTS: tuple[Fault, ...] = ()

# The last fields of a Record: PRE, CDI, AIR, text, line, is_valid, faults.
Rest = tuple[Sequence[str], tuple[Sequence[str], ...], Sequence[str], str, int, bool, tuple[Fault, ...]]
# The fields of a segment, and the findings in them.
Checked = tuple[Sequence[str], tuple[Finding, ...]]


class Patient(NamedTuple):
    """A PAT segment, which applies to all dispensations after it.

    ``is_zero`` means that the name is REPORT ZERO: the record only states that the pharmacy dispensed nothing.
    """

    text: str
    line: int
    fields: Sequence[str]
    findings: tuple[Finding, ...]
    is_zero: bool


class SegmentReader:
    """Split the segments of one type into fields, and pad them to the full width that the ASAP version defines.

    ``may_be_padded`` is False if no field in the file has surrounding spaces, which saves a search in every segment.
    """

    __slots__ = ("_escapes", "_is_clean", "_padding", "_separator", "blank")

    def __init__(
        self, version: str, segment: str, separator: str, terminator: str = "~", *, may_be_padded: bool = True
    ) -> None:
        self._separator, self._escapes = separator, Escapes(separator, terminator)
        self._is_clean = compile_segment_pattern(version, segment, separator).fullmatch
        self._padding = compile_padding_pattern(separator) if may_be_padded else None
        self.blank = ("",) * (len(get_segment_fields(version)[segment]) + 1)

    def read(self, text: str) -> tuple[list[str], bool]:
        """Return the normalized fields, and True if the fast path shows that each field is valid by itself."""
        fields = text.split(self._separator)
        if missing := self.blank[len(fields) :]:
            fields += missing
            text += self._separator * len(missing)
        if self._is_clean(text) and not (self._padding and self._padding.search(text)):
            return fields, True
        return self.read_normalized(text), False

    def read_normalized(self, text: str) -> list[str]:
        """Return the fields, unescaped and normalized."""
        fields = text.split(self._separator)
        if PLACEHOLDER_PREFIX in text:
            # Turn the placeholders of escaped delimiters back into those delimiters.
            fields = [self._escapes.unescape(field) for field in fields]
        return normalize_fields([*fields, *self.blank[len(fields) :]])


class RecordReader:
    """Read and validate the records of one file.

    A ``Memo`` is a dictionary that caches a function's results. ``dates`` maps an invalid date to an empty string. Dates
    in ASAP's CCYYMMDD form are compared as strings.
    """

    def __init__(
        self, frame: Frame, version: str, rules: CheckRules, ledger: ErrorCollector, *, may_be_padded: bool = True
    ) -> None:
        self._rules, self._ledger, self._terminator = rules, ledger, frame.terminator
        self._escapes = Escapes(frame.separator, frame.terminator)
        self.dates = Memo(iso_date)
        self.checks = FieldChecks(version, rules.today, self.dates)
        self._dispensing = DispensingChecks(version, rules, self.checks, self.dates)
        self.segments = {
            name: SegmentReader(version, name, frame.separator, frame.terminator, may_be_padded=may_be_padded)
            for name in get_segment_fields(version)
        }
        self._air_dates = tuple(field.position for field in get_segment_fields(version)["AIR"] if field.type == "DT")
        self._prescribers = Memo(partial(_read_prescriber, self.segments["PRE"], self.checks))
        self._numbers = Memo(lambda text: parse_small_number(text, 999) or 0)  # It is 0 if invalid or above 999.
        self._today = rules.today.strftime("%Y%m%d")
        self._birth_date_cutoff = date(rules.today.year - 120, 12, 31).strftime("%Y%m%d")

    def patient(self, text: str, line: int) -> Patient:
        """Read and check a PAT segment."""
        pat, is_clean = self.segments["PAT"].read(text)
        last_name, first_name, born_on = pat[PAT_LAST_NAME].upper(), pat[PAT_FIRST_NAME].upper(), pat[PAT_DATE_OF_BIRTH]
        if (
            is_clean
            and born_on <= self._today
            and self.dates[born_on]
            # Placeholders are words such as UNKNOWN or TEST that stand in for a real name.
            and last_name not in PLACEHOLDERS
            and first_name not in PLACEHOLDERS
            and (pat[PAT_ID] or not pat[PAT_ID_TYPE])
            and (pat[PAT_ADDITIONAL_ID] or not pat[PAT_ADDITIONAL_ID_TYPE])
            # An animal must have an animal name, and a person must not.
            and (pat[PAT_ANIMAL_NAME].strip() if pat[PAT_SPECIES] == ANIMAL else not pat[PAT_ANIMAL_NAME])
            and (not pat[PAT_ID_JURISDICTION] or (pat[PAT_ID_TYPE] and pat[PAT_ID]))
        ):
            return Patient(text, line, pat, NO_FINDINGS, False)  # ``is_zero`` is passed by position, for speed.
        if last_name.strip() == "REPORT" and first_name.strip() == "ZERO":
            return Patient(text, line, pat, NO_FINDINGS, True)
        return Patient(text, line, pat, self.checks.patient(pat), False)

    def record(
        self, pharmacy: Pharmacy, patient: Patient, texts: tuple[str, str, Sequence[str], str], line: int
    ) -> Record:
        """Read and check a dispensation.

        ``texts`` are its DSP, PRE, CDI and AIR segments. ``line`` is the number of the DSP segment.
        """
        dsp_text, pre_text, cdi_texts, air_text = texts
        dsp, is_clean = self.segments["DSP"].read(dsp_text)
        pre, pre_findings = self._prescribers[pre_text]
        air, air_findings = self._read_additional_information(air_text)
        pat = patient.fields
        cdi: tuple[Sequence[str], ...] = ()
        faults = _NO_FAULTS
        is_valid = pharmacy.is_valid
        has_findings = patient.findings or pre_findings or air_findings
        if not is_clean or has_findings or cdi_texts or not self._passes_quick_checks(pat, dsp):
            # The slow path. PRE is the segment after DSP, and is followed by the CDI segments and then by AIR.
            ingredients = self._read_ingredients(cdi_texts, line + 2)
            cdi = tuple(ingredients.values())
            if dsp[DSP_STATUS] == VOID:
                # In a void, only the fields that identify the record are checked.
                findings_by_line = [(line, self._dispensing.void(dsp))]
            else:
                findings_by_line = self._run_all_checks(patient, dsp, ingredients, line)
                # A veterinarian may give a state license instead of a DEA number or an NPI, so the species affects the
                # prescriber's findings.
                species = resolve_species(pat[PAT_SPECIES], pat[PAT_ANIMAL_NAME], pat[PAT_NAMES])
                pre_findings = filter_prescriber_findings(pre_findings, species, pre[PRE_LICENSE])
                findings_by_line += [(line + 1, pre_findings), (line + 2 + len(cdi_texts), air_findings)]
            faults = self._add_findings(findings_by_line, dsp, pharmacy)
            is_valid = is_valid and not any(fault.severity == "error" for fault in faults)
        text = self._terminator.join((patient.text, dsp_text, pre_text, *cdi_texts))
        if air_text:
            text += self._terminator + air_text
        if PLACEHOLDER_PREFIX in text:  # The stored original keeps the sender's escape sequences.
            text = self._escapes.restore_escape_sequences(text)
        return self._assemble(pharmacy, pat, dsp, (pre, cdi, air, text, line, is_valid, faults))

    def _read_ingredients(self, texts: Sequence[str], first_line: int) -> dict[int, Sequence[str]]:
        """Return the CDI segments by line. Empty ones, which some software adds to every record, are skipped."""
        segments = (self.segments["CDI"].read(text)[0] for text in texts)
        return {line: fields for line, fields in enumerate(segments, start=first_line) if any(fields[1:])}

    def _assemble(self, pharmacy: Pharmacy, pat: Sequence[str], dsp: Sequence[str], rest: Rest) -> Record:
        """Build the record. Its fields are passed by position, because keywords are slower."""
        product = dsp[DSP_PRODUCT_ID]
        # ``ndcs`` normalizes a National Drug Code, and is empty for an invalid one.
        if dsp[DSP_PRODUCT_ID_TYPE] == NDC:
            product = self._dispensing.ndcs[product] or product
        cdi = rest[1]
        ingredient_ndcs = self._dispensing.ingredients(dsp, cdi) if cdi else ""
        # The date sold of a void is not validated, so it must not count as a day that the dispenser reported (rule 42).
        sold_on = "" if dsp[DSP_STATUS] == VOID else self.dates[dsp[DSP_DATE_SOLD]]
        return Record(
            pharmacy.index,  # The pharmacy's position in the file.
            pharmacy.dispenser,  # The pharmacy's key in the database.
            STATUSES.get(dsp[DSP_STATUS], "new"),
            dsp[DSP_PRESCRIPTION_NUMBER].strip(),
            self.dates[dsp[DSP_DATE_FILLED]],
            self._numbers[dsp[DSP_FILL_NUMBER]],
            self._dispensing.quantities[dsp[DSP_QUANTITY]],
            self._numbers[dsp[DSP_PARTIAL_FILL]],
            self._numbers[dsp[DSP_DAYS_SUPPLY]],
            product,
            ingredient_ndcs,
            self.dates[dsp[DSP_DATE_WRITTEN]],
            sold_on,
            self.dates[pat[PAT_DATE_OF_BIRTH]],
            pat,
            dsp,
            *rest,
        )

    def _passes_quick_checks(self, pat: Sequence[str], dsp: Sequence[str]) -> bool:
        """Return True if fields that are valid by themselves are also consistent. False means "take the slow path"."""
        filled, sold, days = dsp[DSP_DATE_FILLED], dsp[DSP_DATE_SOLD], self._numbers[dsp[DSP_DAYS_SUPPLY]]
        return bool(
            dsp[DSP_DATE_WRITTEN] <= filled <= self._today
            and self.dates[filled]
            and self.dates[dsp[DSP_DATE_WRITTEN]]
            and self._birth_date_cutoff < pat[PAT_DATE_OF_BIRTH] <= filled
            and (not sold or (filled <= sold <= self._today and self.dates[sold]))
            and self._numbers[dsp[DSP_FILL_NUMBER]] <= self._numbers[dsp[DSP_REFILLS_AUTHORIZED]]
            and self._dispensing.quantities[dsp[DSP_QUANTITY]]
            and 0 < days <= 365
            and dsp[DSP_PRODUCT_ID_TYPE] == NDC
            and dsp[DSP_PRODUCT_ID]
            and self._dispensing.ndcs[dsp[DSP_PRODUCT_ID]] == dsp[DSP_PRODUCT_ID]
            and (not dsp[DSP_PHARMACIST_NPI] or self.checks.npi[dsp[DSP_PHARMACIST_NPI]])
            # The RxNorm drug code and the electronic prescription (ERX) each have two fields: both or neither must be set.
            and (not dsp[DSP_RXNORM_TYPE]) is (not dsp[DSP_RXNORM_CODE])
            and (not dsp[DSP_ERX_REFERENCE]) is (not dsp[DSP_ERX_ORDER])
        )

    def _run_all_checks(
        self,
        patient: Patient,
        dsp: Sequence[str],
        cdi: Mapping[int, Sequence[str]],
        line: int,
    ) -> list[tuple[int, tuple[Finding, ...]]]:
        findings_by_line = [(patient.line, (*patient.findings, *self._dispensing.age(patient.fields, dsp)))]
        findings_by_line.append((line, self._dispensing.dispensation(dsp, len(cdi))))
        for ordinal, (ingredient_line, ingredient) in enumerate(cdi.items(), start=1):
            findings_by_line.append((ingredient_line, self._dispensing.ingredient(ingredient, ordinal)))
        return findings_by_line

    def _add_findings(
        self, findings_by_line: Sequence[tuple[int, tuple[Finding, ...]]], dsp: Sequence[str], pharmacy: Pharmacy
    ) -> tuple[Fault, ...]:
        prescription, filled_on = (
            sanitize_identifier(dsp[DSP_PRESCRIPTION_NUMBER].strip()),
            self.dates[dsp[DSP_DATE_FILLED]] or None,
        )
        subject: Subject = "void" if dsp[DSP_STATUS] == VOID else "record"
        faults_or_none = (
            self._ledger.note(
                finding, line, pharmacy=pharmacy.label, prescription=prescription, fill_date=filled_on, of=subject
            )
            for line, findings in findings_by_line
            for finding in findings
        )
        return tuple(fault for fault in faults_or_none if fault is not None)

    def _read_additional_information(self, text: str) -> Checked:
        if not text:
            return self.segments["AIR"].blank, NO_FINDINGS
        air, is_clean = self.segments["AIR"].read(text)
        if (
            is_clean
            and (air[AIR_SERIAL_STATE] or not air[AIR_SERIAL_NUMBER])
            and not air[AIR_PICKUP_ID_JURISDICTION]
            and not any(map(air.__getitem__, self._air_dates))  # Any date needs the slow path.
        ):
            return air, NO_FINDINGS
        return air, self.checks.additional(air)


def _read_prescriber(segment: SegmentReader, checks: FieldChecks, text: str) -> Checked:
    pre, is_clean = segment.read(text)
    npi, dea = pre[PRE_NPI], pre[PRE_DEA]
    if (
        is_clean
        and (dea or (npi and not pre[PRE_DEA_SUFFIX]))
        and (not dea or checks.dea[dea])
        and (not npi or checks.npi[npi])
        and pre[PRE_LAST_NAME].upper() not in PLACEHOLDERS
        and pre[PRE_FIRST_NAME].upper() not in PLACEHOLDERS
    ):
        return pre, NO_FINDINGS
    return pre, checks.prescriber(pre)
