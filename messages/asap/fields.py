"""Validate the fields of an ASAP segment one by one. This is the slow path, for segments that fail the quick pattern match.

Values that might identify a patient are described ("8 digits") instead of shown. ``checks.csv`` explains
each check, such as R24.pairs, and ``fields.csv`` each field, such as PAT01.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import date
from types import MappingProxyType

from messages.asap.positions import (
    AIR_PICKUP_ID,
    AIR_PICKUP_ID_JURISDICTION,
    AIR_PICKUP_ID_TYPE,
    AIR_SERIAL_NUMBER,
    AIR_SERIAL_STATE,
    PAT_ADDITIONAL_ID,
    PAT_ADDITIONAL_ID_TYPE,
    PAT_ANIMAL_NAME,
    PAT_FIRST_NAME,
    PAT_FOREIGN_COUNTRY,
    PAT_ID,
    PAT_ID_JURISDICTION,
    PAT_ID_TYPE,
    PAT_LAST_NAME,
    PAT_MIDDLE_NAME,
    PAT_NAMES,
    PAT_SPECIES,
    PAT_STATE,
    PAT_ZIP,
    PHA_DEA,
    PHA_NCPDP,
    PHA_NPI,
    PRE_DEA,
    PRE_DEA_SUFFIX,
    PRE_FIRST_NAME,
    PRE_LAST_NAME,
    PRE_NPI,
)
from messages.asap.table import Field, get_segment_fields
from messages.asap.validation_errors import Finding, describe_value, show_code_or_describe, show_number_or_describe
from messages.asap.values import IDENTIFIER_CHARS_MAX, Memo, is_time
from messages.values.animal_names import is_animal_name
from messages.values.garbled_names import is_garbled
from messages.values.identifiers import dea_is_valid, ncpdp_is_valid, npi_is_valid
from messages.values.patient_codes import species_code
from messages.values.person_names import PLACEHOLDER_WORDS, is_placeholder, placeholder_names

_VALUE_CHECKED_ELSEWHERE = frozenset("TH03 TH07 DSP01 DSP02 DSP04 DSP06 DSP09 DSP10 DSP13 CDI04".split())
"""These fields have checks of their own, which replace the general ones of codes, formats and lengths."""
_ABSENCE_CHECKED_ELSEWHERE = frozenset({"DSP01", "DSP02"})  # by checks R01, R02
_CHECKED_WITH_HEADER = frozenset({"TH01", "TH02", "TH05", "TH06", "TH09"})  # by checks F02, F08, F12, F03
_US_ADDRESS_FIELDS = frozenset({"PAT12", "PAT14", "PAT15", "PAT16"})
_RECORD_KEY_FIELDS = frozenset({"DSP05", "DSP06", "DSP09"})  # They identify a record (rule 48).
PLACEHOLDERS = frozenset("UNKNOWN UNK TEST TESTING PATIENT NONE NA N/A XXX ANONYMOUS REPORT ZERO".split())
"""Words that are entered in place of a person's real name (check R27)."""
_SUSPECT_NAMES = PLACEHOLDERS | PLACEHOLDER_WORDS | {"NULL"}
_STATE = re.compile(r"[A-Za-z]{2}")
_ZIP = re.compile(r"[0-9]{5}(?:-?[0-9]{4})?")
NO_FINDINGS: tuple[Finding, ...] = ()
ANIMAL = "02"
"""PAT20 of an animal."""
_TOO_MANY_FIELDS = "R16"
_NO_DEA_OR_NPI = Finding("R23", "PRE02")


def resolve_species(code: str, animal_name: str, own_names: Iterable[str] = ()) -> str:
    """Return the species code to store, given the species (PAT20), the animal's name (PAT23) and the person's names.

    Every result except ``ANIMAL`` is treated as a person. A stated species takes precedence. Without one, a real animal
    name means an animal. An unrecognized species is left unchanged, because a guess must never remove a fill from a
    person's history.
    """
    if code == ANIMAL or not (code or animal_name):
        return code
    understood_code = species_code(code)  # Empty if no species is stated, and None if it is not recognized.
    if understood_code == "" and is_animal_name(animal_name, own_names):
        return ANIMAL
    return understood_code or code


def filter_prescriber_findings(findings: Sequence[Finding], species: str, license_number: str) -> tuple[Finding, ...]:
    """Return the prescriber's findings that apply to a patient of this species.

    Veterinarians cannot get an NPI, so for an animal a state license satisfies check R23. Check R22 still requires a DEA
    number if the drug is scheduled.
    """
    is_veterinarian = species == ANIMAL and bool(license_number.strip())
    return tuple(finding for finding in findings if not (is_veterinarian and finding == _NO_DEA_OR_NPI))


class FieldChecks:
    """Check single fields, and fields of one segment that depend on each other.

    Each segment is a list of fields, padded with empty strings to its full width. ``dates`` maps CCYYMMDD to an ISO date,
    or to an empty string if it is invalid. ``npi`` and ``dea`` cache whether a number's check digit is right.
    """

    def __init__(self, version: str, today: date, dates: Memo[str]) -> None:
        self._table: Mapping[str, tuple[Field, ...]] = MappingProxyType(dict(get_segment_fields(version)))
        self._today, self._is_version_5 = today.isoformat(), version == "5.0"
        self._dates = dates
        self.npi = Memo(npi_is_valid)
        self.dea = Memo(dea_is_valid)

    def segment(self, segment: str, fields: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in single fields: a missing value, an invalid value, or a value after the last field.

        ``fields[0]`` is the segment's ID, such as ``PAT``, so a field's position is also its index.
        """
        findings: list[Finding] = []
        for field in self._table[segment]:
            value = fields[field.position]
            if field.name in _CHECKED_WITH_HEADER:
                continue
            if not value or value.isspace():
                if field.required and not self._is_waived(field, fields):
                    findings.append(Finding(_choose_missing_value_check(field.name, fields), field.name))
            elif finding := self._check_value(field, value):
                findings.append(finding)
        defined_count = len(self._table[segment])
        surplus_values = fields[defined_count + 1 :]
        if any(surplus_values):
            findings.append(Finding(_TOO_MANY_FIELDS, segment, found=len(fields) - 1, expected=defined_count))
        return tuple(findings)

    def _is_waived(self, field: Field, fields: Sequence[str]) -> bool:
        """Return whether another check reports the missing field, or a patient from abroad (PAT22) needs none."""
        return field.name in _ABSENCE_CHECKED_ELSEWHERE or (
            field.name in _US_ADDRESS_FIELDS and bool(fields[PAT_FOREIGN_COUNTRY])
        )

    def _check_value(self, field: Field, value: str) -> Finding | None:
        """Check a value against its field's code list (R13), format (R03, R04) and maximum length (R15)."""
        if field.name in _VALUE_CHECKED_ELSEWHERE:
            return None
        if field.codes and value not in field.codes:
            is_personal = field.name.startswith(("PAT", "AIR"))
            description = describe_value(value) if is_personal else show_code_or_describe(value)
            check = "R13" if field.required else "R13.optional"
            return Finding(check, field.name, found=description, expected=", ".join(sorted(field.codes)))
        if field.type == "DT":  # A date. TM is a time of day.
            return self._check_date(field.name, value)
        if field.type == "TM" and not is_time(value):
            return Finding("R03.time", field.name, found=describe_value(value))
        if len(value) > field.max_length:
            return Finding("R15", field.name, found=len(value), expected=field.max_length)
        return None

    def _check_date(self, name: str, value: str) -> Finding | None:
        day = self._dates[value]
        if not day:
            return Finding("R03", name, found=describe_value(value))
        if day > self._today:
            return Finding("R04", name)
        return None

    def pharmacy(self, pha: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in a pharmacy's header (single fields, and a missing or invalid identifier)."""
        findings = list(self.segment("PHA", pha))
        npi, ncpdp, dea = pha[PHA_NPI].strip(), pha[PHA_NCPDP].strip(), pha[PHA_DEA].strip()
        # The first of these numbers that is present identifies the pharmacy in the database.
        # If all are missing, or that one is too long, check R18 fails. R17, R19 and R20 report an invalid number.
        identifiers = [(field, text) for field, text in (("PHA03", dea), ("PHA01", npi), ("PHA02", ncpdp)) if text]
        id_field, identifier = identifiers[0] if identifiers else ("PHA03", "")
        if not identifier or len(identifier) > IDENTIFIER_CHARS_MAX:
            findings.append(Finding("R18", id_field))
        if dea and not self.dea[dea.upper()]:
            findings.append(Finding("R17", "PHA03", found=show_number_or_describe(dea)))
        if npi and not self.npi[npi]:
            findings.append(Finding("R19", "PHA01", found=show_number_or_describe(npi)))
        if ncpdp and not ncpdp_is_valid(ncpdp):
            findings.append(Finding("R20", "PHA02", found=show_number_or_describe(ncpdp)))
        return tuple(findings)

    def patient(self, pat: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in a patient (single fields, checks R24 to R27).

        An ID's type and jurisdiction require the ID itself (R24). A US address needs a valid state and ZIP code (R25). The
        species must agree with the animal's name (R26), and the patient's name must not be a placeholder (R27).
        """
        findings = list(self.segment("PAT", pat))
        for qualifier, number in ((PAT_ID_TYPE, PAT_ID), (PAT_ADDITIONAL_ID_TYPE, PAT_ADDITIONAL_ID)):
            if pat[qualifier] and not pat[number]:
                findings.append(Finding("R24", f"PAT{number:02}"))
        if self._is_version_5 and pat[PAT_ID_JURISDICTION] and not (pat[PAT_ID_TYPE] and pat[PAT_ID]):
            findings.append(Finding("R24.pairs", "PAT01"))
        if not pat[PAT_FOREIGN_COUNTRY]:
            if pat[PAT_STATE].strip() and not _STATE.fullmatch(pat[PAT_STATE]):
                findings.append(Finding("R25", "PAT15"))
            if pat[PAT_ZIP].strip() and not _ZIP.fullmatch(pat[PAT_ZIP]):
                findings.append(Finding("R25", "PAT16"))
        species_findings = _check_species(pat[PAT_SPECIES], pat[PAT_ANIMAL_NAME], pat[PAT_NAMES])
        if any(finding.field == "PAT20" for finding in species_findings):
            # R26 explains an odd species better than R13 and R15 do.
            findings = [finding for finding in findings if finding.field != "PAT20"]
        findings += species_findings
        findings += _find_garbled_names("PAT", (PAT_LAST_NAME, PAT_FIRST_NAME, PAT_MIDDLE_NAME), pat)
        return (*findings, *_find_placeholder_names("PAT", (PAT_LAST_NAME, PAT_FIRST_NAME), pat))

    def prescriber(self, pre: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in a prescriber (single fields, checks R17, R19, R23, R24, R27).

        A prescriber needs a DEA number or an NPI (R23), and each must be valid (R17, R19). A DEA suffix requires a DEA number
        (R24), and the name must not be a placeholder (R27).
        """
        findings = list(self.segment("PRE", pre))
        npi, dea = pre[PRE_NPI].strip(), pre[PRE_DEA].strip()
        if not npi and not dea:
            findings.append(_NO_DEA_OR_NPI)
        if pre[PRE_DEA_SUFFIX] and not dea:
            findings.append(Finding("R24.pairs", "PRE03"))
        if dea and not self.dea[dea.upper()]:
            findings.append(Finding("R17.prescriber", "PRE02", found=describe_value(dea)))
        if npi and not self.npi[npi]:
            findings.append(Finding("R19", "PRE01", found=describe_value(npi)))
        findings += _find_garbled_names("PRE", (PRE_LAST_NAME, PRE_FIRST_NAME), pre)
        return (*findings, *_find_placeholder_names("PRE", (PRE_LAST_NAME, PRE_FIRST_NAME), pre))

    def additional(self, air: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in the additional information (single fields, check R24)."""
        findings = list(self.segment("AIR", air))
        if air[AIR_SERIAL_NUMBER] and not air[AIR_SERIAL_STATE]:
            findings.append(Finding("R24", "AIR01"))
        # The jurisdiction of the ID shown at pickup requires the ID's type, and before version 5.0 also the ID itself.
        has_pickup_id = air[AIR_PICKUP_ID_TYPE] and (air[AIR_PICKUP_ID] or self._is_version_5)
        if air[AIR_PICKUP_ID_JURISDICTION] and not has_pickup_id:
            findings.append(Finding("R24.pairs", "AIR03"))
        return tuple(findings)


def _choose_missing_value_check(name: str, fields: Sequence[str]) -> str:
    # PAT08 is the first name. If only that is missing, the patient may have a single name.
    if name == "PAT08" and fields[PAT_LAST_NAME].strip():
        return "R14.one_name"
    return "R14.identity" if name in _RECORD_KEY_FIELDS else "R14"


def _check_species(code: str, animal_name: str, own_names: Sequence[str]) -> list[Finding]:
    """Check that the species (PAT20) is understood, and that it agrees with the animal's name (PAT23)."""
    if species_code(code) is None:
        return [Finding("R26.unknown", "PAT20")]
    if resolve_species(code, animal_name, own_names) != ANIMAL:
        return [Finding("R26.human", "PAT23")] if is_animal_name(animal_name, own_names) else []
    findings = []
    if code != ANIMAL:  # Only a word such as "Dog", or the name, shows that this is an animal.
        findings.append(Finding("R26.species", "PAT20"))
    if not animal_name.strip():
        findings.append(Finding("R26", "PAT23"))
    return findings


def _find_garbled_names(segment: str, positions: tuple[int, ...], fields: Sequence[str]) -> list[Finding]:
    return [
        Finding("R27.encoding", f"{segment}{position:02}") for position in positions if is_garbled(fields[position])
    ]


def may_be_placeholder(name: str) -> bool:
    """Return whether check R27 has to look at a name. Whether Na or Null is real depends on the person's other name."""
    word = name.upper()
    if word.isalpha():  # This is nearly every name, and the pattern would slow down a file.
        return word in _SUSPECT_NAMES or "XXX" in word
    return word.strip() in _SUSPECT_NAMES or is_placeholder(word)


def _find_placeholder_names(segment: str, positions: tuple[int, ...], fields: Sequence[str]) -> list[Finding]:
    names = {f"{segment}{position:02}": fields[position].strip().upper() for position in positions}
    missing_names = placeholder_names(**names)
    is_nameless = all(name in PLACEHOLDERS or field in missing_names for field, name in names.items())
    return [
        Finding("R27", field)
        for field, name in names.items()
        if field in missing_names or (name in PLACEHOLDERS and (name != "NA" or is_nameless))  # Na is a real name.
    ]
