"""Check the fields of one segment, one by one. Only segments that do not match the pattern of ``table.clean`` need it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import date
from types import MappingProxyType

from messages.asap.table import Field, table
from messages.asap.validation_errors import Finding, described, shown, shown_code
from messages.asap.values import NUMBER_MAX, Memo, is_time
from messages.values.animal_names import is_animal_name
from messages.values.identifiers import dea_is_valid, ncpdp_is_valid, npi_is_valid
from messages.values.patient_codes import species_code

# Other checks cover these fields, so checks R13 and R15 skip them.
_OWN_CHECK = frozenset({"TH03", "TH07", "DSP01", "DSP02", "DSP04", "DSP06", "DSP09", "DSP10", "DSP13", "CDI04"})
_HEADER_CHECKED = frozenset({"TH01", "TH02", "TH05", "TH06", "TH09"})  # by checks F02, F08, F12, F03
_ADDRESS = frozenset({"PAT12", "PAT14", "PAT15", "PAT16"})
_IDENTITY = frozenset({"DSP05", "DSP06", "DSP09"})  # they identify a record (rule 48), and check R14 reports empty ones
_REQUIRED_BY_R_CHECK = frozenset({"DSP01", "DSP02"})  # by checks R01, R02
PLACEHOLDERS = frozenset("UNKNOWN UNK TEST TESTING PATIENT NONE NA N/A XXX ANONYMOUS REPORT ZERO".split())
_STATE = re.compile(r"[A-Za-z]{2}")
_ZIP = re.compile(r"[0-9]{5}(?:-?[0-9]{4})?")
NO_FINDINGS: tuple[Finding, ...] = ()
ANIMAL = "02"
"""PAT20 of an animal."""
_ONLY_LICENSE = Finding("R23", "PRE02")


def species_of(code: str, animal_name: str, own_names: Iterable[str] = ()) -> str:
    """Return the species to store from PAT20, PAT23 and the person's names (PAT07 to PAT11). Only ``ANIMAL`` is no person.

    A species decides. Without one, a real name means an animal. A species that is not understood stays as it is, because a
    guess must not take a fill out of a person's history.
    """
    if code == ANIMAL or not (code or animal_name):
        return code
    meant = species_code(code)
    return ANIMAL if meant == "" and is_animal_name(animal_name, own_names) else meant or code


def for_patient(findings: Sequence[Finding], species: str, license_number: str) -> tuple[Finding, ...]:
    """Return a prescriber's findings for one patient. A veterinarian gets no NPI, so a state license passes check R23.

    Check R22 still asks for a DEA number if the drug is scheduled.
    """
    is_veterinarian = species == ANIMAL and bool(license_number.strip())
    return tuple(finding for finding in findings if not (is_veterinarian and finding == _ONLY_LICENSE))


class FieldChecks:
    """Check single fields, and fields of one segment that go together.

    A segment is split, and padded to the width of the version: in PAT, ``fields[7]`` is PAT07.
    """

    def __init__(self, version: str, today: date, dates: Memo[str]) -> None:
        self._table: Mapping[str, tuple[Field, ...]] = MappingProxyType(dict(table(version)))
        self._today, self._is_5 = today.isoformat(), version == "5.0"
        self._dates = dates
        self.npi = Memo(npi_is_valid)
        self.dea = Memo(dea_is_valid)

    def segment(self, segment: str, fields: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in single fields (checks R03, R04, R13 to R16)."""
        findings: list[Finding] = []
        for field in self._table[segment]:
            value = fields[field.position]
            if field.name in _HEADER_CHECKED:
                continue
            if not value or value.isspace():
                if field.required and not self._is_waived(field, fields):
                    findings.append(Finding(_missing_check(field.name, fields), field.name))
            elif found := self._field(field, value):
                findings.append(found)
        width = len(self._table[segment])
        if any(fields[width + 1 :]):
            findings.append(Finding("R16", segment, len(fields) - 1, width))
        return tuple(findings)

    def _is_waived(self, field: Field, fields: Sequence[str]) -> bool:
        """Return whether another check reports the missing field, or a patient from abroad (PAT22) needs none."""
        return field.name in _REQUIRED_BY_R_CHECK or (field.name in _ADDRESS and bool(fields[22]))

    def _field(self, field: Field, value: str) -> Finding | None:
        if field.name in _OWN_CHECK:
            return None
        if field.codes and value not in field.codes:
            is_personal = field.name.startswith(("PAT", "AIR"))
            found = described(value) if is_personal else shown_code(value)
            return Finding(
                "R13" if field.required else "R13.optional", field.name, found, ", ".join(sorted(field.codes))
            )
        if field.type == "DT":
            return self._date(field.name, value)
        if field.type == "TM" and not is_time(value):
            return Finding("R03.time", field.name, described(value))
        if len(value) > field.max_length:
            return Finding("R15", field.name, len(value), field.max_length)
        return None

    def _date(self, name: str, value: str) -> Finding | None:
        found_on = self._dates[value]
        if not found_on:
            return Finding("R03", name, described(value))
        if found_on > self._today:
            return Finding("R04", name)
        return None

    def pharmacy(self, pha: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in a pharmacy's header (single fields, checks R17 to R20)."""
        findings = list(self.segment("PHA", pha))
        npi, ncpdp, dea = (text.strip() for text in pha[1:4])
        known_by = [(field, text) for field, text in (("PHA03", dea), ("PHA01", npi), ("PHA02", ncpdp)) if text]
        if not known_by or len(known_by[0][1]) > NUMBER_MAX:
            findings.append(Finding("R18", known_by[0][0] if known_by else "PHA03"))
        if dea and not self.dea[dea.upper()]:
            findings.append(Finding("R17", "PHA03", shown(dea)))
        if npi and not self.npi[npi]:
            findings.append(Finding("R19", "PHA01", shown(npi)))
        if ncpdp and not ncpdp_is_valid(ncpdp):
            findings.append(Finding("R20", "PHA02", shown(ncpdp)))
        return tuple(findings)

    def patient(self, pat: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in a patient (single fields, checks R24 to R27)."""
        findings = list(self.segment("PAT", pat))
        for qualifier, number in ((2, 3), (5, 6)):
            if pat[qualifier] and not pat[number]:
                findings.append(Finding("R24", f"PAT{number:02}"))
        if self._is_5 and pat[1] and not (pat[2] and pat[3]):
            findings.append(Finding("R24.pairs", "PAT01"))
        if not pat[22]:
            if pat[15].strip() and not _STATE.fullmatch(pat[15]):
                findings.append(Finding("R25", "PAT15"))
            if pat[16].strip() and not _ZIP.fullmatch(pat[16]):
                findings.append(Finding("R25", "PAT16"))
        findings = _with_species(findings, pat[20], pat[23], pat[7:12])
        return (*findings, *_placeholders("PAT", (7, 8), pat))

    def prescriber(self, pre: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in a prescriber (single fields, checks R17, R19, R23, R24, R27)."""
        findings = list(self.segment("PRE", pre))
        npi, dea = pre[1].strip(), pre[2].strip()
        if not npi and not dea:
            findings.append(_ONLY_LICENSE)
        if pre[3] and not dea:
            findings.append(Finding("R24.pairs", "PRE03"))
        if dea and not self.dea[dea.upper()]:
            findings.append(Finding("R17.prescriber", "PRE02", described(dea)))
        if npi and not self.npi[npi]:
            findings.append(Finding("R19", "PRE01", described(npi)))
        return (*findings, *_placeholders("PRE", (5, 6), pre))

    def additional(self, air: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in the additional information (single fields, check R24)."""
        findings = list(self.segment("AIR", air))
        if air[2] and not air[1]:
            findings.append(Finding("R24", "AIR01"))
        if air[3] and not (air[4] and (air[5] or self._is_5)):
            findings.append(Finding("R24.pairs", "AIR03"))
        return tuple(findings)


def _missing_check(name: str, fields: Sequence[str]) -> str:
    if name == "PAT08" and fields[7].strip():
        return "R14.one_name"
    return "R14.identity" if name in _IDENTITY else "R14"


def _with_species(findings: list[Finding], code: str, animal_name: str, own_names: Sequence[str]) -> list[Finding]:
    """Return the findings with those of check R26, which explain an odd code better than checks R13 and R15."""
    others = [finding for finding in findings if finding.field != "PAT20"]
    if species_code(code) is None:
        return [*others, Finding("R26.unknown", "PAT20")]
    if species_of(code, animal_name, own_names) != ANIMAL:
        return [*findings, Finding("R26.human", "PAT23")] if is_animal_name(animal_name, own_names) else findings
    if code != ANIMAL:
        findings = [*others, Finding("R26.species", "PAT20")]
    return findings if animal_name.strip() else [*findings, Finding("R26", "PAT23")]


def _placeholders(segment: str, positions: tuple[int, ...], fields: Sequence[str]) -> list[Finding]:
    names = {position: fields[position].strip().upper() for position in positions}
    is_nameless = all(name in PLACEHOLDERS for name in names.values())
    return [
        Finding("R27", f"{segment}{position:02}")
        for position, name in names.items()
        if name in PLACEHOLDERS and (name != "NA" or is_nameless)  # Na is a Korean and a Chinese name
    ]
