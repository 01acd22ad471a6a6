"""Recognize the header of a pasted list, and the columns that it names.

Labels are compared in lowercase and without spaces or punctuation, so the patterns see "Pt. D.O.B." as "ptdob".
"""

import re
from collections.abc import Sequence
from typing import Final

from pydantic import BaseModel

from frontends.portal.pasted_names import is_name, may_be_full_name
from frontends.portal.pasted_table import Line

_PATIENT_WORDS: Final = ("patients", "patient", "pat", "pt", "client", "member", "person", "child", "resident")
"""What a label calls the patient."""
_PATIENT_PREFIX: Final = rf"({'|'.join(_PATIENT_WORDS)})?(legal)?"
"""A label may have this before any of the patterns for a name, the sex or the date of birth."""
MIDDLE_NAME_LABEL: Final = re.compile(r"middle(name|initial|init)?|namemiddle|mname|mi")
SEX_LABEL: Final = re.compile(r"(age|birth)?(sex|gender)(age|atbirth)?")
_LAST_NAME_LABEL: Final = re.compile(r"last|lastname|namelast|lname|surname|familyname")
_FIRST_NAME_LABEL: Final = re.compile(r"first|firstname|namefirst|fname|givenname")
_FULL_NAME_LABEL: Final = re.compile(r"(fullname|name)?(lastfirst(mi?|middle)?)?")
"""For example, "Name (Last, First MI)". It also matches the empty text that is left of "Patient"."""
_BIRTH_WORDS: Final = r"dob|dateofbirth|birthdate|birthdt|birthday|bdate|born"
_DATE_FORMATS: Final = r"mmddyy(yy)?|yyyymmdd|ddmmyy(yy)?"
_BIRTH_LABEL: Final = re.compile(rf"(age)?({_BIRTH_WORDS})(age|sex|gender|{_DATE_FORMATS})*")
"""For example, "DOB", "Age/DOB" or "Birth date (mm/dd/yyyy)"."""

_PROVIDER_LABEL: Final = re.compile(
    r"""
    (?<!ap)prov(?![eo]|ince|ided|ision)  # "Provider" or "Prov ID", but not "Approval", "Province" or "Provided by"
    | prvdr | rendering | resource | attending | seenby
    | doctor | physician | clinician | prescriber | practitioner | dentist
    | ^(appt|appointment|scheduled|visit|treating)?(dr|md|with)(name)?$  # These are too short to look for in other words.
    """,
    re.VERBOSE,
)
_NOT_PROVIDER_LABEL: Final = re.compile(r"^ref|primary|pcp|phone|fax|note|comment|date|time|type|specialty")
"""These rule out another provider ("Referring provider") and a detail of the provider ("Provider phone")."""
_ANIMAL_LABELS: Final = frozenset({"species", "breed"})
_HEADER_WORDS: Final = frozenset(
    """
    patient pat pt client member person name nm last first middle full legal dob birth birthdate born date dt of time appt
    appointment visit seen next age sex gender provider resource doctor reason type status phone mrn id chart guarantor
    """.split()
)
_PLAIN_HEADER: Final = re.compile(rf"(patients?|pt|name|last|first|full|and)+({_BIRTH_WORDS})")
_OTHER_PERSON: Final = re.compile(
    r"guarantor|subscriber|insured|holder|parent|guardian|spouse|contact|owner|responsible"
)


class Columns(BaseModel):
    """Where the rows of a list have their patient. Positions count from 0."""

    names: tuple[int, ...]
    """One column with the full name, or two with the last and the first name."""
    born: int
    is_last_first: bool = False
    provider: int | None = None
    provider_details: tuple[int, ...] = ()
    """Further columns that tell providers apart, such as the first name."""

    def with_providers(self, positions: Sequence[int]) -> Columns:
        """Return the columns with these as the provider's."""
        provider = positions[0] if positions else None
        return self.model_copy(update={"provider": provider, "provider_details": tuple(positions[1:])})


def is_header(line: Line) -> bool:
    """Return whether a line has labels, whether or not they say where the patient is."""
    if line.dates or any(cell[:1].isdigit() for cell in line.cells):
        return False
    if sum(_has_only_header_words(cell) for cell in line.cells) > 1:
        return True
    birth_labels = [line.cells[position] for position in _find_columns(line, _BIRTH_LABEL)]
    has_birth_label = any(label.casefold() != "born" for label in birth_labels)  # Born is also a last name.
    filled_cells = [cell for cell in line.cells if cell]
    return has_birth_label and len(filled_cells) > 1


def _has_only_header_words(cell: str) -> bool:
    words = re.findall(r"[a-z]+", cell.casefold())
    return bool(words) and _HEADER_WORDS.issuperset(words)


def is_plain_header(line: Line) -> bool:
    """Return whether a line is a header such as "Name DOB", whose labels are not separated like the cells below it."""
    return bool(_PLAIN_HEADER.fullmatch(_keep_letters(line.text)))


def is_provider_label(label: str) -> bool:
    """Return whether a label is that of the provider whom the patient will see."""
    letters = _keep_letters(label)
    return bool(_PROVIDER_LABEL.search(letters)) and not _NOT_PROVIDER_LABEL.search(letters)


def find_provider_columns(labels: Sequence[str]) -> tuple[int, ...]:
    """Return the columns that say who the provider is."""
    return tuple(position for position, label in enumerate(labels) if is_provider_label(label))


def find_repeated_columns(header: Line, position: int) -> list[int]:
    """Return the other columns with this column's label. "Patient 2" repeats "Patient"."""
    labels = [_keep_letters(cell) for cell in header.cells]
    own_label = _keep_letters(header.get_cell(position))
    return [other for other, label in enumerate(labels) if label and label == own_label and other != position]


def find_only_column(header: Line, label: re.Pattern[str]) -> int | None:
    """Return the column with this label, unless there are several, of which one may be another person's."""
    positions = _find_columns(header, label)
    return positions[0] if len(positions) == 1 else None


def is_about_other_person(label: str) -> bool:
    """Return whether a label is that of a guarantor, a parent or the like."""
    return bool(_OTHER_PERSON.search(_keep_letters(label)))


def read_header(header: Line, lines: Sequence[Line]) -> Columns | None:
    """Return the columns that a header names, or None if it leaves any doubt about the lines below it."""
    birth_columns = _find_columns(header, _BIRTH_LABEL)
    name_columns = _find_name_columns(header)
    if name_columns is None or len(birth_columns) != 1:
        return None
    labels = [_keep_letters(cell) for cell in header.cells]
    is_last_first = len(name_columns) == 2 or "lastfirst" in labels[name_columns[0]]
    columns = Columns(names=name_columns, born=birth_columns[0], is_last_first=is_last_first)
    if (
        _lists_animals(labels)
        or _may_be_birth_date_of_another(labels, columns)
        or _may_be_name_of_another(labels, columns, lines)
    ):
        return None
    return columns.with_providers(find_provider_columns(header.cells))


def _find_name_columns(header: Line) -> tuple[int, ...] | None:
    """Return the column of the full name, or those of the last and the first name. Return None for any other mix."""
    last = _find_columns(header, _LAST_NAME_LABEL)
    first = _find_columns(header, _FIRST_NAME_LABEL)
    full = _find_columns(header, _FULL_NAME_LABEL)
    has_split_name = len(last) == 1 and len(first) == 1 and not full
    has_full_name = len(full) == 1 and not last and not first
    return (*last, *first, *full) if has_split_name or has_full_name else None


def _lists_animals(labels: Sequence[str]) -> bool:
    """Return whether the patients are animals, for which a search needs the owner instead."""
    return not _ANIMAL_LABELS.isdisjoint(labels)


def _may_be_birth_date_of_another(labels: Sequence[str], columns: Columns) -> bool:
    """Return whether a bare "DOB" follows another person's column, as in ``Patient | Guarantor | DOB``."""
    if _says_patient(labels[columns.born]):
        return False
    first_name_column = min(columns.names)
    start = first_name_column if first_name_column < columns.born else 0
    return any(_OTHER_PERSON.search(label) for label in labels[start : columns.born])


def _may_be_name_of_another(labels: Sequence[str], columns: Columns, lines: Sequence[Line]) -> bool:
    """Return whether a bare "Name" has a rival column with full names, as in ``Name | Patient info | DOB``."""
    if _says_patient(labels[columns.names[0]]):
        return False
    rivals = [
        position
        for position, label in enumerate(labels)
        # A "Patient status" such as "Checked In" would pass for a full name.
        if position not in columns.names and _says_patient(label) and "status" not in label
    ]
    cells = [line.get_cell(position) for position in rivals for line in lines]
    return any(is_name(cell) and may_be_full_name(cell) for cell in cells)


def _says_patient(label: str) -> bool:
    return label.startswith(_PATIENT_WORDS)


def _find_columns(header: Line, pattern: re.Pattern[str]) -> list[int]:
    labels = [_keep_letters(cell) for cell in header.cells]
    # The prefix is matched together with the rest, because "patientsurname" begins with both "patient" and "patients".
    whole_label = re.compile(f"{_PATIENT_PREFIX}({pattern.pattern})")
    return [position for position, label in enumerate(labels) if label and whole_label.fullmatch(label)]


def _keep_letters(text: str) -> str:
    """Return a label in lowercase, without spaces and punctuation. The sign in "Patient #" stays, because it is a word."""
    return re.sub(r"[^a-z#]", "", text.casefold())
