"""Recognize the header of a pasted list, and the columns that it names."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from pydantic import BaseModel

from workers.portal.pasted_names import is_name, may_be_full_name
from workers.portal.pasted_table import Line

_BORN: Final = r"dob|dateofbirth|birthdate|birthdt|birthday|bdate|born"
_LABELS: Final = {
    "born": re.compile(rf"(age)?({_BORN})(age|sex|gender|mmddyy(yy)?|yyyymmdd|ddmmyy(yy)?)*"),
    "last": re.compile(r"last|lastname|namelast|lname|surname|familyname"),
    "first": re.compile(r"first|firstname|namefirst|fname|givenname"),
    "full": re.compile(r"(fullname|name)?(lastfirst(mi?|middle)?)?"),
}
"""The labels of the columns, as letters only and without a leading "patient"."""
_PATIENT_WORDS: Final = ("patients", "patient", "pat", "pt", "client", "member", "person", "child", "resident")
"""What a label calls the patient. A longer word comes before its beginning."""
_PATIENT_PREFIX: Final = re.compile(rf"^({'|'.join(_PATIENT_WORDS)})?(legal)?")
_PROVIDER_LABEL: Final = re.compile(
    r"(?<!ap)prov(?![eo]|ince|ided|ision)|prvdr|rendering|resource|doctor|physician|clinician|prescriber|practitioner|dentist"
    r"|attending|seenby|^(appt|appointment|scheduled|visit|treating)?(dr|md|with)(name)?$"
)
_NOT_PROVIDER_LABEL: Final = re.compile(r"^ref|primary|pcp|phone|fax|note|comment|date|time|type|specialty")
"""These make a label that of another provider, or of something other than who the provider is."""
_HEADER_WORDS: Final = frozenset(
    """
    patient pat pt client member person name nm last first middle full legal dob birth birthdate born date dt of time appt
    appointment visit seen next age sex gender provider resource doctor reason type status phone mrn id chart guarantor
    """.split()
)
_PLAIN_HEADER: Final = re.compile(rf"(patients?|pt|name|last|first|full|and)+({_BORN})")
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
        return self.model_copy(update={"provider": next(iter(positions), None), "provider_details": (*positions[1:],)})


def is_header(line: Line) -> bool:
    """Return whether a line has labels, whether or not they say where the patient is."""
    if line.dates or any(cell[:1].isdigit() for cell in line.cells):
        return False
    words_by_cell = [re.findall(r"[a-z]+", cell.casefold()) for cell in line.cells]
    label_count = sum(bool(words) and _HEADER_WORDS.issuperset(words) for words in words_by_cell)
    has_birth_label = any(line.cells[position].casefold() != "born" for position in _find_labels(line, "born"))
    return label_count > 1 or (has_birth_label and sum(map(bool, line.cells)) > 1)  # Born is also a last name.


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


def is_about_other_person(label: str) -> bool:
    """Return whether a label is that of a guarantor, a parent or the like."""
    return bool(_OTHER_PERSON.search(_keep_letters(label)))


def read_header(header: Line, lines: Sequence[Line]) -> Columns | None:
    """Return the columns that a header names, or None if it leaves any doubt about the lines below it."""
    born, last, first, full = (_find_labels(header, label) for label in ("born", "last", "first", "full"))
    counts = (len(born), len(last), len(first), len(full))
    if counts not in ((1, 1, 1, 0), (1, 0, 0, 1)):
        return None
    names = (*last, *first, *full)
    label = _keep_letters(header.cells[names[0]])
    columns = Columns(names=names, born=born[0], is_last_first=bool(last) or "lastfirst" in label)
    columns = columns.with_providers(find_provider_columns(header.cells))
    return None if _may_mean_another_person(header, lines, columns) else columns


def _may_mean_another_person(header: Line, lines: Sequence[Line], columns: Columns) -> bool:
    """Return whether a bare "Name" or "DOB" may not be the patient's, as in ``Patient | Guarantor | DOB``."""
    labels = [_keep_letters(cell) for cell in header.cells]
    if {"species", "breed"}.intersection(labels):  # The patients are animals, and a search needs the owner.
        return True
    is_name_bare, is_born_bare = (not _says_patient(labels[position]) for position in (columns.names[0], columns.born))
    if is_born_bare and any(map(_OTHER_PERSON.search, labels[min(columns.names) : columns.born])):
        return True
    for position, label in enumerate(labels):
        if is_name_bare and position not in columns.names and _says_patient(label) and "status" not in label:
            cells = [line.get_cell(position) for line in lines]
            if any(is_name(cell) and may_be_full_name(cell) for cell in cells):
                return True
    return False


def _says_patient(label: str) -> bool:
    return label.startswith(_PATIENT_WORDS)


def _find_labels(line: Line, label: str) -> list[int]:
    letters_by_position = enumerate(map(_keep_letters, line.cells))
    return [
        position
        for position, letters in letters_by_position
        if letters and _LABELS[label].fullmatch(_PATIENT_PREFIX.sub("", letters))
    ]


def _keep_letters(text: str) -> str:
    """Return a label in lowercase, without spaces and punctuation. The sign in "Patient #" stays, because it is a word."""
    return re.sub(r"[^a-z#]", "", text.casefold())
