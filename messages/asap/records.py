"""Read and check one record. All this runs for every record, so it must be fast.

First a quick test proves that a record is good: one pattern for each segment, then a few comparisons. Most records pass it.
Only the others are stripped and folded (``plain``) and go through each check (``fields``, ``dispensing``), which decides.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import date
from functools import partial
from typing import Final, NamedTuple

from messages.asap.dispensing import NDC, VOID, DispensingChecks, small_number
from messages.asap.escapes import HIDDEN, Escapes
from messages.asap.fields import ANIMAL, NO_FINDINGS, PLACEHOLDERS, FieldChecks, for_patient, species_of
from messages.asap.frame import Frame
from messages.asap.normalization import padding, plain_fields
from messages.asap.severities import CheckRules
from messages.asap.table import clean, table
from messages.asap.validation_errors import Fault, Finding, Ledger, Subject, printable
from messages.asap.values import Memo, Pharmacy, Record, Status, iso_date

_STATUSES: Final[dict[str, Status]] = {"00": "new", "01": "revise", "02": "void"}
_NO_FAULTS: tuple[Fault, ...] = ()

# The last fields of a Record: PRE, CDI, AIR, text, line, is_valid, faults.
Rest = tuple[Sequence[str], tuple[Sequence[str], ...], Sequence[str], str, int, bool, tuple[Fault, ...]]
Checked = tuple[Sequence[str], tuple[Finding, ...]]


class Patient(NamedTuple):
    """A PAT segment, for all dispensations after it. With ``is_zero`` its name is REPORT ZERO, and it is no person."""

    text: str
    line: int
    fields: Sequence[str]
    findings: tuple[Finding, ...]
    is_zero: bool


class SegmentReader:
    """Split the segments of one kind, and pad them to the width of the version."""

    __slots__ = ("_escapes", "_is_clean", "_padding", "_separator", "blank")

    def __init__(
        self, version: str, segment: str, separator: str, terminator: str = "~", *, may_be_padded: bool = True
    ) -> None:
        self._separator, self._escapes = separator, Escapes(separator, terminator)
        self._is_clean = clean(version, segment, separator).fullmatch
        self._padding = padding(separator) if may_be_padded else None
        self.blank = ("",) * (len(table(version)[segment]) + 1)

    def read(self, text: str) -> tuple[list[str], bool]:
        """Return the plain fields (in PAT, ``[7]`` is PAT07), and True if a quick test proves that none has a fault."""
        fields = text.split(self._separator)
        if missing := self.blank[len(fields) :]:
            fields += missing
            text += self._separator * len(missing)
        if self._is_clean(text) and not (self._padding and self._padding.search(text)):
            return fields, True
        return self.read_plain(text), False

    def read_plain(self, text: str) -> list[str]:
        """Return the fields without escapes, stripped and folded."""
        fields = text.split(self._separator)
        if HIDDEN in text:
            fields = [self._escapes.meant(field) for field in fields]
        return plain_fields([*fields, *self.blank[len(fields) :]])


class RecordReader:
    """Read and check the records of one file."""

    def __init__(
        self, frame: Frame, version: str, rules: CheckRules, ledger: Ledger, *, may_be_padded: bool = True
    ) -> None:
        self._rules, self._ledger, self._terminator = rules, ledger, frame.terminator
        self._escapes = Escapes(frame.separator, frame.terminator)
        self.dates = Memo(iso_date)
        self.checks = FieldChecks(version, rules.today, self.dates)
        self._dispensing = DispensingChecks(version, rules, self.checks, self.dates)
        self.segments = {
            name: SegmentReader(version, name, frame.separator, frame.terminator, may_be_padded=may_be_padded)
            for name in table(version)
        }
        self._air_dates = tuple(field.position for field in table(version)["AIR"] if field.type == "DT")
        self._prescribers = Memo(partial(_read_prescriber, self.segments["PRE"], self.checks))
        self._numbers = Memo(lambda text: small_number(text, 999) or 0)
        self._today = rules.today.strftime("%Y%m%d")
        self._ancient = date(rules.today.year - 120, 12, 31).strftime("%Y%m%d")

    def patient(self, text: str, line: int) -> Patient:
        """Read and check a PAT segment."""
        pat, is_clean = self.segments["PAT"].read(text)
        last, first, born = pat[7].upper(), pat[8].upper(), pat[18]
        if (
            is_clean
            and born <= self._today
            and self.dates[born]
            and last not in PLACEHOLDERS
            and first not in PLACEHOLDERS
            and (pat[3] or not pat[2])
            and (pat[6] or not pat[5])
            and (pat[23].strip() if pat[20] == ANIMAL else not pat[23])
            and (not pat[1] or (pat[2] and pat[3]))
        ):
            return Patient(text, line, pat, NO_FINDINGS, False)
        if last.strip() == "REPORT" and first.strip() == "ZERO":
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
        air, air_findings = self._read_extra(air_text)
        pat = patient.fields
        cdi: tuple[Sequence[str], ...] = ()
        faults = _NO_FAULTS
        is_valid = pharmacy.is_valid
        if not (
            is_clean
            and not (patient.findings or pre_findings or air_findings or cdi_texts)
            and self._is_faultless(pat, dsp)
        ):
            ingredients = self._ingredients(cdi_texts, line + 2)
            cdi = tuple(ingredients.values())
            if dsp[1] == VOID:
                found = [(line, self._dispensing.void(dsp))]
            else:
                found = self._look_closer(patient, dsp, ingredients, line)
                pre_findings = for_patient(pre_findings, species_of(pat[20], pat[23], pat[7:12]), pre[4])
                found += [(line + 1, pre_findings), (line + 2 + len(cdi_texts), air_findings)]
            faults = self._note(found, dsp, pharmacy)
            is_valid = is_valid and not any(fault.severity == "error" for fault in faults)
        text = self._terminator.join((patient.text, dsp_text, pre_text, *cdi_texts))
        if air_text:
            text += self._terminator + air_text
        if HIDDEN in text:
            text = self._escapes.as_sent(text)
        return self._assemble(pharmacy, pat, dsp, (pre, cdi, air, text, line, is_valid, faults))

    def _ingredients(self, texts: Sequence[str], first_line: int) -> dict[int, Sequence[str]]:
        """Return the CDI segments by their lines. Some programs write an empty one after every record: it says nothing."""
        read = (self.segments["CDI"].read(text)[0] for text in texts)
        return {line: fields for line, fields in enumerate(read, start=first_line) if any(fields[1:])}

    def _assemble(self, pharmacy: Pharmacy, pat: Sequence[str], dsp: Sequence[str], rest: Rest) -> Record:
        product = dsp[8]
        # The date sold of a void is not checked, so it must not count as a report of the dispenser (rule 42).
        sold_on = "" if dsp[1] == VOID else self.dates[dsp[17]]
        return Record(
            pharmacy.index,
            pharmacy.dispenser,
            _STATUSES.get(dsp[1], "new"),
            dsp[2].strip(),
            self.dates[dsp[5]],
            self._numbers[dsp[6]],
            self._dispensing.quantities[dsp[9]],
            self._numbers[dsp[13]],
            self._numbers[dsp[10]],
            self._dispensing.ndcs[product] or product if dsp[7] == NDC else product,
            self._dispensing.ingredients(dsp, rest[1]) if rest[1] else "",
            self.dates[dsp[3]],
            sold_on,
            self.dates[pat[18]],
            pat,
            dsp,
            *rest,
        )

    def _is_faultless(self, pat: Sequence[str], dsp: Sequence[str]) -> bool:
        """Return True if segments that are good by themselves also fit together. False proves nothing."""
        filled, sold, days = dsp[5], dsp[17], self._numbers[dsp[10]]
        return bool(
            dsp[3] <= filled <= self._today
            and self.dates[filled]
            and self.dates[dsp[3]]
            and self._ancient < pat[18] <= filled
            and (not sold or (filled <= sold <= self._today and self.dates[sold]))
            and self._numbers[dsp[6]] <= self._numbers[dsp[4]]
            and self._dispensing.quantities[dsp[9]]
            and 0 < days <= 365
            and dsp[7] == NDC
            and dsp[8]
            and self._dispensing.ndcs[dsp[8]] == dsp[8]
            and (not dsp[14] or self.checks.npi[dsp[14]])
            and (not dsp[18]) is (not dsp[19])
            and (not dsp[20]) is (not dsp[21])
        )

    def _look_closer(
        self,
        patient: Patient,
        dsp: Sequence[str],
        cdi: Mapping[int, Sequence[str]],
        line: int,
    ) -> list[tuple[int, tuple[Finding, ...]]]:
        found = [(patient.line, (*patient.findings, *self._dispensing.age(patient.fields, dsp)))]
        found.append((line, self._dispensing.dispensation(dsp, len(cdi))))
        for ordinal, (its_line, ingredient) in enumerate(cdi.items(), start=1):
            found.append((its_line, self._dispensing.ingredient(ingredient, ordinal)))
        return found

    def _note(
        self, found: Sequence[tuple[int, tuple[Finding, ...]]], dsp: Sequence[str], pharmacy: Pharmacy
    ) -> tuple[Fault, ...]:
        prescription, filled_on = printable(dsp[2].strip()), self.dates[dsp[5]] or None
        of: Subject = "void" if dsp[1] == VOID else "record"
        noted = (
            self._ledger.note(
                finding, line, pharmacy=pharmacy.label, prescription=prescription, fill_date=filled_on, of=of
            )
            for line, findings in found
            for finding in findings
        )
        return tuple(fault for fault in noted if fault is not None)

    def _read_extra(self, text: str) -> Checked:
        if not text:
            return self.segments["AIR"].blank, NO_FINDINGS
        air, is_clean = self.segments["AIR"].read(text)
        if is_clean and (air[1] or not air[2]) and not air[3] and not any(map(air.__getitem__, self._air_dates)):
            return air, NO_FINDINGS
        return air, self.checks.additional(air)


def _read_prescriber(segment: SegmentReader, checks: FieldChecks, text: str) -> Checked:
    pre, is_clean = segment.read(text)
    npi, dea = pre[1], pre[2]
    if (
        is_clean
        and (dea or (npi and not pre[3]))
        and (not dea or checks.dea[dea])
        and (not npi or checks.npi[npi])
        and pre[5].upper() not in PLACEHOLDERS
        and pre[6].upper() not in PLACEHOLDERS
    ):
        return pre, NO_FINDINGS
    return pre, checks.prescriber(pre)
