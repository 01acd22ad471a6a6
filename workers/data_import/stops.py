"""Judge the mapping of a file by a sample of its rows, and say how to repair it. No cell is ever quoted."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, get_args

from messages.asap.fields import ANIMAL, species_of
from messages.asap.table import named
from messages.asap.values import Record
from messages.fill_columns import FIELDS, INGREDIENTS
from messages.sheets.cells import Calendar
from messages.sheets.sheet import Column
from workers.command_support.errors import WrongUse
from workers.data_import.batches import Survey
from workers.data_import.profile import UNDERSTOOD, Profile, is_for_animal, patient_of, verdict_of

_ROWS_MIN: Final = 2
"""One row is no pattern."""
_OWNERS_MIN: Final = 3
"""The fills of one pet, or of two with the same name, may be most of a small file."""
_ANIMAL_NAME: Final = "patient.animal_name"
_DATE_FORMATS: Final = (
    "%d-%b-%Y", "%d %b %Y", "%d%b%Y", "%d %B %Y", "%B %d, %Y", "%b %d, %Y", "%b %d %Y", "%d.%m.%Y", "%Y.%m.%d", "%m%d%Y",
)  # fmt: skip
"""Usual forms that need a ``date_format``."""


@dataclass(frozen=True, slots=True)
class Stop:
    """Why a file is not imported. Any one of the TOML texts in ``mapping`` may repair it; an ASAP file has none."""

    file: str
    column: str
    problem: str
    mapping: Sequence[str]

    def __str__(self) -> str:
        repair = "Ask for a corrected file."
        if self.mapping:
            lines = (" under ".join(f"`{line}`" for line in reversed(text.splitlines())) for text in self.mapping)
            repair = f"In the file of --columns, write {', or '.join(lines)}."
        return f"{self.file}: {self.problem}. {repair} To import it as it is, add `--accept-column {self.column}`."


def stops_of(file: Path, survey: Survey, sample: Profile, accepted: Collection[str]) -> list[Stop]:
    """Return the columns that look wrongly mapped. ``accepted`` has our names or the vendor's.

    Raises:
        WrongUse: an accepted name is no column.
    """
    name_of = survey.column_map.name_of if survey.column_map else str
    ours = {spell(column).casefold(): column for spell in (name_of, str) for column in survey.sheet.header}
    if unknown := [name for name in accepted if name.casefold() not in ours]:
        raise WrongUse(f"--accept-column: {unknown[0]} is no column of {survey.sheet.name}.")
    if survey.has_refused_rows:  # These rows were chosen for their faults, from a file whose mapping was judged.
        return []
    accepted_columns = {ours[name.casefold()] for name in accepted}
    if (
        "product_qualifier" in accepted_columns
    ):  # Scripts written for release 0.5.0 accept missing ingredients this way.
        accepted_columns.add(INGREDIENTS)
    return [
        Stop(str(file), column, f"{name_of(column)} {problem}", mapping if survey.column_map else ())
        for column, problem, mapping in (*_unusable_columns(survey, sample), *_guessed_animals(survey, sample))
        if column not in accepted_columns
    ]


def _is_most(rows: int, sample: Profile) -> bool:
    return rows >= _ROWS_MIN and 2 * rows > sample.rows


def _unusable_columns(survey: Survey, sample: Profile) -> Iterator[tuple[str, str, list[str]]]:
    columns = {column.name: column for column in survey.sheet.columns}
    for counts in sample.summary().columns:
        column = columns[counts.column]
        lacking = counts.empty if column.is_required else sample.lacking[column.name]
        if not _is_most(counts.unusable + lacking, sample) or not (example := _example(survey, column.name)):
            continue
        line, cell, cause = example
        state = "unusable" if counts.unusable else "empty"
        problem = f"is {state} in {counts.unusable + lacking:,} of {sample.rows:,} rows checked (line {line}: {cause})"
        yield column.name, problem, [*_lines_for_cell(column, cell, line), _line_for_column(survey, column.name)]


def _example(survey: Survey, column: str) -> tuple[int, str, str] | None:
    """Return the line, cell and cause of a fault. There is none if the rows, such as voids, do not need the column."""
    for batch in survey.sample:
        for origin, fault in (*batch.faults, *batch.warnings):
            if fault.field == column and verdict_of(batch, origin, fault) != UNDERSTOOD:
                return origin.line, batch.cell_of(origin, column), fault.text
    return None


def _guessed_animals(survey: Survey, sample: Profile) -> Iterator[tuple[str, str, list[str]]]:
    """Find a filler that we do not know: one word that alone makes animals of many people."""
    by_name = defaultdict[str, list[tuple[int, Record]]](list)
    for batch in survey.sample:
        for fill in batch.fills:
            if is_for_animal(fill) and species_of(fill.pat[20], "") != ANIMAL:
                by_name[fill.pat[23].casefold()].append((batch.origins[fill.line].line, fill))
    for fills in by_name.values():
        if _is_most(len(fills), sample) and len({patient_of(fill) for _, fill in fills}) >= _OWNERS_MIN:
            line = fills[0][0]
            problem = (
                f"has the same word in {len(fills):,} of {sample.rows:,} rows checked (line {line}), "
                "so these fills would count as animals' and be in no person's history"
            )
            mapping = [f'[values."{_ANIMAL_NAME}"]\n"TEXT IN LINE {line}" = ""', _line_for_column(survey, _ANIMAL_NAME)]
            yield _ANIMAL_NAME, problem, mapping


def _lines_for_cell(column: Column, cell: str, line: int) -> list[str]:
    if not cell and column.name == INGREDIENTS:
        return []  # Each compound has its own ingredients, so a default would be wrong.
    if not cell:
        return [f'[defaults]\n"{column.name}" = "OUR VALUE"']
    if column.has_dates:
        day_format = next((form for form in _DATE_FORMATS if _is_date(cell, form)), "THEIR FORMAT")
        return [] if _is_date(cell, "") else [f'date_format = "{day_format}"']
    field = named(FIELDS[column.name]) if column.name in FIELDS else None
    words = sorted(get_args(column.type) or (field.codes if field else ()))
    ours = f"ONE OF {', '.join(words)}" if words else "OUR VALUE"
    return [f'[values."{column.name}"]\n"TEXT IN LINE {line}" = "{ours}"']


def _line_for_column(survey: Survey, column: str) -> str:
    theirs = next((name for name, twin in survey.ignored.items() if twin == column), "THEIR COLUMN")
    return f'[columns]\n"{column}" = "{theirs}"'


def _is_date(cell: str, day_format: str) -> bool:
    try:
        Calendar(day_format).date_of(cell)
    except ValueError:
        return False
    return True
