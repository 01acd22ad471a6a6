"""Read names and birth dates from rows that were pasted from a spreadsheet or a schedule.

A header row says which columns to use. Without one, the birth date is a row's earliest date, and the name stands next to it.
"""

from __future__ import annotations

import csv
import io
import re
import unicodedata
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from pydantic import BaseModel, ValidationError

from messages.history import Criteria
from workers.portal.fields import Mistake
from workers.portal.pasted_names import UNCLEAR_COLUMNS, find_name, is_name, may_be_full_name, split_full_name
from workers.portal.text_input import parse_date_parts

PATIENTS_MAX: Final = 100
_CHARS_MAX: Final = 100_000
"""This leaves a thousand characters for each row's other columns."""
_AGE_MAX_YEARS: Final = 120
_SHOWN_CHARS_MAX: Final = 120
_MONTH: Final = r"(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]{0,6}\.?"
_DATE: Final = re.compile(
    rf"(?<![\w/.-])(?:\d{{1,4}}[-/.]\d{{1,2}}[-/.]\d{{1,4}}|{_MONTH} \d{{1,2}}(?:st|nd|rd|th)?,? \d{{4}}"
    rf"|\d{{1,2}}[- ]{_MONTH}[- ](?:\d{{4}}|\d\d))(?![\d/-])",
    re.IGNORECASE,
)
_COMMA_IN_DATE: Final = re.compile(rf"\b({_MONTH} \d{{1,2}}(?:st|nd|rd|th)?), ?(?=\d{{4}}\b)", re.IGNORECASE)
_SHORT_YEAR: Final = re.compile(r"(\d{1,2}[-/. ]\w+[-/. ])(\d\d)")
_NUMERIC_DATE: Final = re.compile(r"(?<![\d/.-])(\d{1,2})[-/.](\d{1,2})[-/.]\d{2,4}")
_LABELS: Final = {
    "born": re.compile(r"dob|dateofbirth|birthdate|birthday|born"),
    "last": re.compile(r"last|lastname|lname|surname|familyname"),
    "first": re.compile(r"first|firstname|fname|givenname"),
    "full": re.compile(r"|name|fullname|lastfirst|namelastfirst"),
}
"""The headers of the columns, as letters only and without a leading "patient"."""
_LABEL_NOISE: Final = re.compile(r"^(patients?|pt|client)(legal)?|^legal|mmddyy(yy)?$|age$")
_DATE_ADVICE: Final = "Write it like 3/9/1971 or 1971-03-09."


class PastedRow(BaseModel):
    """One row, with either its patient or the reason why it was not understood."""

    line: int
    text: str
    patient: Criteria | None = None
    problem: str = ""
    note: str = ""
    """What was assumed about the patient."""


@dataclass(frozen=True, slots=True)
class _Columns:
    """The positions that a header row gives. There is either a full name, or a last and a first name."""

    born: int
    names: tuple[int, ...]
    width: int


def read_pasted_patients(text: str, today: date) -> list[PastedRow]:
    """Return the rows of a pasted list, without its title and header.

    Raises:
        Mistake: the list has no rows, or too many.
    """
    too_many = Mistake(f"The list is too long. Paste no more than {PATIENTS_MAX} patients at a time.")
    if len(text) > _CHARS_MAX:
        raise too_many
    table = _split_cells(text)
    headers = [_read_header(cells) for _, cells in table[: 2 * PATIENTS_MAX]]
    start = next((position for position, header in enumerate(headers) if header), None)
    if len(table) > len(headers):
        raise too_many
    rows: list[PastedRow] = []
    columns = None
    for position, ((line, cells), header) in enumerate(zip(table, headers, strict=True)):
        columns = header or columns
        row = _read_row(line, cells, columns, today)
        is_title = start is not None and position < start and row.patient is None
        if not header and not is_title:
            rows.append(row)
    if len(rows) > PATIENTS_MAX:
        raise too_many
    if not rows:
        raise Mistake("The list has no patients. Paste one patient on each line.")
    if columns is None:
        rows = _reject_unclear_columns(rows, dict(table), text)
    return _reject_repeats(_reject_day_first(rows))


def _split_cells(text: str) -> list[tuple[int, list[str]]]:
    """Return the line number and the cells of each row that has any text."""
    text = re.sub(r"[\ufeff\u200b-\u200f\x1a]", "", unicodedata.normalize("NFKC", text))
    text = _COMMA_IN_DATE.sub(r"\1 ", text)
    lines = text.splitlines()
    filled_count = sum(bool(line.strip()) for line in lines)
    # Names contain commas, so any other separator wins if a good part of the lines have it.
    separator = next((mark for mark in "\t;|" if 2 * sum(mark in line for line in lines) > filled_count), ",")
    table = []
    reader = csv.reader(io.StringIO("\n".join(lines)), delimiter=separator, skipinitialspace=True, strict=True)
    try:
        line = 1
        for cells in reader:
            table.append((line, cells))
            line = reader.line_num + 1
    except csv.Error:  # A stray quotation mark must not swallow the following rows.
        table = [(line, row.replace('"', "").split(separator)) for line, row in enumerate(lines, start=1)]
    cleaned = [
        (line, [" ".join(part.split()) for cell in cells for part in _split_tabs(cell, separator)])
        for line, cells in table
    ]
    return [(line, cells) for line, cells in cleaned if any(map(str.isalnum, "".join(cells)))]


def _split_tabs(cell: str, separator: str) -> list[str]:
    """Split a spreadsheet's row that was pasted among typed ones."""
    return [cell] if separator == "\t" else cell.split("\t")


def _read_header(cells: Sequence[str]) -> _Columns | None:
    positions: dict[str, int] = {}
    for position, cell in enumerate(cells):
        letters = re.sub(r"[^a-z#]", "", cell.casefold())
        label = _LABEL_NOISE.sub("", letters)
        for name, pattern in _LABELS.items():
            if letters not in ("", "age") and pattern.fullmatch(label):
                positions.setdefault(name, position)
    names = ("last", "first") if {"last", "first"} <= positions.keys() else ("full",)
    if not {"born", *names} <= positions.keys():
        return None
    return _Columns(positions["born"], tuple(positions[name] for name in names), width=len(cells))


def _read_row(line: int, cells: list[str], columns: _Columns | None, today: date) -> PastedRow:
    row = PastedRow(line=line, text=", ".join(filter(None, cells))[:_SHOWN_CHARS_MAX])
    try:
        (last_name, first_name), written = (
            _read_by_header(cells, columns) if columns else _read_by_content(cells, today)
        )
        born_on = _read_birth_date(written, today)
        row.patient = Criteria(last_name=last_name, first_name=first_name, date_of_birth=born_on)
    except Mistake as mistake:
        row.problem = str(mistake)
    except ValidationError:
        row.problem = "The name is too long, or contains hidden characters."
    else:
        row.note = f"The two-digit year was read as {born_on.year}." if _SHORT_YEAR.fullmatch(written) else ""
    return row


def _read_by_header(cells: list[str], columns: _Columns) -> tuple[tuple[str, str], str]:
    """Return the last and first name, and the birth date as it was written."""
    first = columns.names[0]
    if (
        len(columns.names) == 1 and len(cells) > columns.width and is_name(cells[first + 1])
    ):  # "Last, First" lacks quotes.
        cells = [*cells[:first], f"{cells[first]}, {cells[first + 1]}", *cells[first + 2 :]]
    cells = cells + [""] * (columns.width - len(cells))
    name = split_full_name(", ".join(cells[position] for position in columns.names))
    written = _DATE.search(cells[columns.born])
    return name, written[0] if written else cells[columns.born]


def _read_by_content(cells: list[str], today: date) -> tuple[tuple[str, str], str]:
    """Return the same as ``_read_by_header``. Any later date is an appointment or an earlier visit."""
    parts = [
        part.strip(" ,-()") for cell in cells for part in re.split(f"({_DATE.pattern})", cell, flags=re.IGNORECASE)
    ]
    positions = [position for position, part in enumerate(parts) if _DATE.fullmatch(part)]
    if not positions:  # Eight digits could also be a record number, so they are the last resort.
        positions = [position for position, part in enumerate(parts) if part.isdecimal() and parse_date_parts(part)]
    if not positions:
        raise Mistake(f"No date of birth was found. {_DATE_ADVICE}")
    born = min(positions, key=lambda position: _read_date(parts[position], today))
    return find_name(before=parts[:born], after=parts[born + 1 :]), parts[born]


def _read_birth_date(written: str, today: date) -> date:
    born_on = _read_date(written, today)
    if born_on >= today:
        raise Mistake("The date of birth must be in the past.")
    if born_on.year < today.year - _AGE_MAX_YEARS:
        raise Mistake(f"The date of birth is more than {_AGE_MAX_YEARS} years ago.")
    return born_on


def _read_date(written: str, today: date) -> date:
    if not written:
        raise Mistake("The date of birth is missing.")
    if short := _SHORT_YEAR.fullmatch(written):
        year = today.year // 100 * 100 + int(short[2])
        written = f"{short[1]}{year - 100 if year > today.year + 1 else year}"  # Next year may be an appointment.
    parts = parse_date_parts(written)
    if parts is None:
        raise Mistake(f"The date of birth could not be read. {_DATE_ADVICE}")
    try:
        return date(*parts)
    except ValueError:
        raise Mistake(f"The date does not exist. The month comes before the day. {_DATE_ADVICE}") from None


def _reject_unclear_columns(rows: list[PastedRow], cells: Mapping[int, list[str]], text: str) -> list[PastedRow]:
    """Reject names from two columns if one of the columns mostly has full names, as in ``Ana Rivera | Knee pain``.

    A search for the wrong name would report that the patient has no prescriptions.
    """

    def is_unclear(line: int, patient: Criteria) -> bool:
        last, first = patient.last_name, patient.first_name
        is_written_together = f"{last}, " in text or any(last in cell and first in cell for cell in cells[line])
        return not is_written_together and (may_be_full_name(last) or may_be_full_name(first))

    unclear = {row.line: is_unclear(row.line, row.patient) for row in rows if row.patient}
    if 2 * sum(unclear.values()) <= len(unclear):
        return rows
    return [_reject(row, UNCLEAR_COLUMNS) if unclear.get(row.line) else row for row in rows]


def _reject_day_first(rows: list[PastedRow]) -> list[PastedRow]:
    """Reject dates such as 9/3/1971 if the list's other dates show that the day comes first."""
    pairs = [[(int(one), int(two)) for one, two in _NUMERIC_DATE.findall(row.text)] for row in rows]
    every_pair = [pair for in_row in pairs for pair in in_row]
    if any(two > 12 for _, two in every_pair) or not any(one > 12 for one, _ in every_pair):
        return rows
    problem = f"Other dates in this list have the day first, so this one is unclear. {_DATE_ADVICE}"
    return [
        _reject(row, problem) if row.patient and any(one != two for one, two in in_row) else row
        for row, in_row in zip(rows, pairs, strict=True)
    ]


def _reject_repeats(rows: list[PastedRow]) -> list[PastedRow]:
    first_lines: dict[str, int] = {}
    checked = []
    for row in rows:
        first_line = first_lines.setdefault(repr(row.patient).casefold(), row.line) if row.patient else row.line
        checked.append(
            row if first_line == row.line else _reject(row, f"This patient is already on line {first_line}.")
        )
    return checked


def _reject(row: PastedRow, problem: str) -> PastedRow:
    return PastedRow(line=row.line, text=row.text, problem=problem)
