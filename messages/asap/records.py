"""Read and validate one ASAP record. This runs for every record, so the fast path makes as few calls as it can.

Most records take the fast path: one regular expression for each segment, and then ``QuickChecks``, show that they are
valid. The others take the slow path, where they are normalized and go through every check. Only the slow path reports
errors: it gives its findings (failed checks) to the ``ErrorCollector``, which returns them as ``Fault`` objects.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from messages.asap._quick_checks import QuickChecks
from messages.asap.dispensing import NDC, SMALL_NUMBER_MAX, VOID, DispensingChecks, parse_small_number
from messages.asap.escapes import PLACEHOLDER_PREFIX, Escapes
from messages.asap.fields import (
    NO_FINDINGS,
    FieldChecks,
    filter_prescriber_findings,
    resolve_species,
)
from messages.asap.frame import Frame
from messages.asap.normalization import compile_padding_pattern, normalize_fields
from messages.asap.positions import (
    DSP_DATE_FILLED,
    DSP_DATE_SOLD,
    DSP_DATE_WRITTEN,
    DSP_DAYS_SUPPLY,
    DSP_FILL_NUMBER,
    DSP_PARTIAL_FILL,
    DSP_PRESCRIPTION_NUMBER,
    DSP_PRODUCT_ID,
    DSP_PRODUCT_ID_TYPE,
    DSP_QUANTITY,
    DSP_STATUS,
    PAT_ANIMAL_NAME,
    PAT_DATE_OF_BIRTH,
    PAT_FIRST_NAME,
    PAT_LAST_NAME,
    PAT_NAMES,
    PAT_SPECIES,
    PRE_LICENSE,
)
from messages.asap.severities import CheckRules
from messages.asap.table import compile_segment_pattern, get_segment_fields
from messages.asap.validation_errors import ErrorCollector, Fault, Finding, Subject, sanitize_identifier
from messages.asap.values import Memo, Pharmacy, Record, Status, iso_date

STATUSES: Final[dict[str, Status]] = {"00": "new", "01": "revise", "02": "void"}

type Checked = tuple[Sequence[str], tuple[Finding, ...]]
"""The fields of a segment, and the findings in them."""
type _FindingsByLine = list[tuple[int, tuple[Finding, ...]]]
"""The findings of each segment, with the segment's number in the file."""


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
    """Read and validate the records of one file. ``dates`` maps CCYYMMDD to an ISO date, or to "" if it is invalid."""

    def __init__(
        self, frame: Frame, version: str, rules: CheckRules, ledger: ErrorCollector, *, may_be_padded: bool = True
    ) -> None:
        self._errors, self._terminator = ledger, frame.terminator
        self._escapes = Escapes(frame.separator, frame.terminator)
        self.segments = {
            name: SegmentReader(version, name, frame.separator, frame.terminator, may_be_padded=may_be_padded)
            for name in get_segment_fields(version)
        }
        self.dates = Memo(iso_date)
        self._numbers = Memo(_parse_number_or_zero)
        self.checks = FieldChecks(version, rules.today, self.dates)
        self._dispensing = DispensingChecks(version, rules, self.checks, self.dates)
        self._quick = QuickChecks(version, rules.today, self.checks, self._dispensing, self.dates, self._numbers)
        self._prescribers = Memo(partial(_read_prescriber, self.segments["PRE"], self._quick, self.checks))

    def patient(self, text: str, line: int) -> Patient:
        """Read and check a PAT segment."""
        pat, is_clean = self.segments["PAT"].read(text)
        if is_clean and self._quick.accepts_patient(pat):
            return Patient(text, line, pat, NO_FINDINGS, False)  # ``is_zero`` is passed by position, for speed.
        is_zero = pat[PAT_LAST_NAME].upper().strip() == "REPORT" and pat[PAT_FIRST_NAME].upper().strip() == "ZERO"
        findings = NO_FINDINGS if is_zero else self.checks.patient(pat)
        return Patient(text, line, pat, findings, is_zero)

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

        text = self._terminator.join((patient.text, dsp_text, pre_text, *cdi_texts))
        if air_text:
            text += self._terminator + air_text
        if PLACEHOLDER_PREFIX in text:  # The stored original keeps the sender's escape sequences.
            text = self._escapes.restore_escape_sequences(text)

        needs_all_checks = not is_clean or patient.findings or pre_findings or air_findings or cdi_texts
        if not needs_all_checks and self._quick.accepts_dispensation(patient.fields, dsp):
            return self._build_record(pharmacy, patient.fields, dsp, pre, air, text, line)

        cdi_segments = [self.segments["CDI"].read(cdi_text)[0] for cdi_text in cdi_texts]
        findings = self._run_all_checks(patient, dsp, (pre, pre_findings), cdi_segments, air_findings, line)
        faults = self._report(findings, dsp, pharmacy)
        cdi = tuple(filter(_is_ingredient, cdi_segments))
        return self._build_record(pharmacy, patient.fields, dsp, pre, air, text, line, cdi, faults)

    def _read_additional_information(self, text: str) -> Checked:
        if not text:
            return self.segments["AIR"].blank, NO_FINDINGS
        air, is_clean = self.segments["AIR"].read(text)
        if is_clean and self._quick.accepts_additional(air):
            return air, NO_FINDINGS
        return air, self.checks.additional(air)

    def _run_all_checks(
        self,
        patient: Patient,
        dsp: Sequence[str],
        prescriber: Checked,
        cdi_segments: Sequence[Sequence[str]],
        air_findings: tuple[Finding, ...],
        dsp_line: int,
    ) -> _FindingsByLine:
        """Return all findings of a record. In a void, only the fields that identify the record are checked."""
        if dsp[DSP_STATUS] == VOID:
            return [(dsp_line, self._dispensing.check_void(dsp))]
        pre_line, first_cdi_line = dsp_line + 1, dsp_line + 2
        air_line = first_cdi_line + len(cdi_segments)
        ingredients = [(line, cdi) for line, cdi in enumerate(cdi_segments, first_cdi_line) if _is_ingredient(cdi)]
        findings = [
            (patient.line, patient.findings + self._dispensing.check_age(patient.fields, dsp)),
            (dsp_line, self._dispensing.check_dispensation(dsp, len(ingredients))),
        ]
        for ordinal, (line, cdi) in enumerate(ingredients, start=1):
            findings.append((line, self._dispensing.check_ingredient(cdi, ordinal)))
        return [
            *findings,
            (pre_line, _select_prescriber_findings(prescriber, patient.fields)),
            (air_line, air_findings),
        ]

    def _report(self, findings_by_line: _FindingsByLine, dsp: Sequence[str], pharmacy: Pharmacy) -> tuple[Fault, ...]:
        """Add the findings to the file's errors. Return the faults of those whose check is turned on."""
        prescription = sanitize_identifier(dsp[DSP_PRESCRIPTION_NUMBER].strip())
        filled_on = self.dates[dsp[DSP_DATE_FILLED]] or None
        subject: Subject = "void" if dsp[DSP_STATUS] == VOID else "record"
        faults = (
            self._errors.note(
                finding, line, pharmacy=pharmacy.label, prescription=prescription, fill_date=filled_on, of=subject
            )
            for line, findings in findings_by_line
            for finding in findings
        )
        return tuple(fault for fault in faults if fault is not None)

    def _build_record(
        self,
        pharmacy: Pharmacy,
        pat: Sequence[str],
        dsp: Sequence[str],
        pre: Sequence[str],
        air: Sequence[str],
        text: str,
        line: int,
        cdi: tuple[Sequence[str], ...] = (),
        faults: tuple[Fault, ...] = (),
    ) -> Record:
        """Build the record. Its fields are passed by position, because keywords are slower."""
        product_id = dsp[DSP_PRODUCT_ID]
        if dsp[DSP_PRODUCT_ID_TYPE] == NDC:
            product_id = self._dispensing.ndcs[product_id] or product_id  # An invalid code is kept as it was sent.
        ingredient_ndcs = self._dispensing.join_ingredient_ndcs(dsp, cdi) if cdi else ""
        # The date sold of a void is not validated, so it must not count as a day that the dispenser reported (rule 42).
        sold_on = "" if dsp[DSP_STATUS] == VOID else self.dates[dsp[DSP_DATE_SOLD]]
        has_error = any(fault.severity == "error" for fault in faults) if faults else False
        return Record(
            pharmacy.index,
            pharmacy.dispenser,
            STATUSES.get(dsp[DSP_STATUS], "new"),
            dsp[DSP_PRESCRIPTION_NUMBER].strip(),
            self.dates[dsp[DSP_DATE_FILLED]],
            self._numbers[dsp[DSP_FILL_NUMBER]],
            self._dispensing.quantities[dsp[DSP_QUANTITY]],
            self._numbers[dsp[DSP_PARTIAL_FILL]],
            self._numbers[dsp[DSP_DAYS_SUPPLY]],
            product_id,
            ingredient_ndcs,
            self.dates[dsp[DSP_DATE_WRITTEN]],
            sold_on,
            self.dates[pat[PAT_DATE_OF_BIRTH]],
            pat,
            dsp,
            pre,
            cdi,
            air,
            text,
            line,
            pharmacy.is_valid and not has_error,
            faults,
        )


def _read_prescriber(segment: SegmentReader, quick: QuickChecks, checks: FieldChecks, text: str) -> Checked:
    """Read and check a PRE segment. This is no method, because a ``Memo`` must not refer to its owner."""
    pre, is_clean = segment.read(text)
    if is_clean and quick.accepts_prescriber(pre):
        return pre, NO_FINDINGS
    return pre, checks.prescriber(pre)


def _select_prescriber_findings(prescriber: Checked, pat: Sequence[str]) -> tuple[Finding, ...]:
    """Return the findings that apply to this patient. For an animal, a state license can replace the other numbers."""
    pre, findings = prescriber
    if not findings:
        return NO_FINDINGS
    species = resolve_species(pat[PAT_SPECIES], pat[PAT_ANIMAL_NAME], pat[PAT_NAMES])
    return filter_prescriber_findings(findings, species, pre[PRE_LICENSE])


def _is_ingredient(cdi: Sequence[str]) -> bool:
    """Return whether a CDI segment has a value. Some software adds an empty one to every record."""
    return any(cdi[1:])


def _parse_number_or_zero(text: str) -> int:
    return parse_small_number(text, SMALL_NUMBER_MAX) or 0
