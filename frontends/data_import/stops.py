"""Check a sample of a file's rows for wrongly mapped columns, and suggest how to repair the mapping.

A stop is a column that looks wrong in most rows, and prevents the import. A survey has a file's columns and the sample,
and a profile has the sample's statistics. Cells may contain patient data, so the advice never quotes one.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Literal, NamedTuple, get_args, get_origin, override

from frontends.command_support.errors import WrongUse
from frontends.data_import.batches import FileSurvey
from frontends.data_import.fill_statistics import build_patient_key, is_for_animal
from frontends.data_import.profile import UNDERSTOOD, Profile, classify_cell
from messages.asap.fields import ANIMAL, resolve_species
from messages.asap.positions import PAT_ANIMAL_NAME, PAT_SPECIES
from messages.asap.table import get_field
from messages.asap.values import Record
from messages.fill_columns import FIELDS, INGREDIENTS
from messages.sheets.cells import DateParser
from messages.sheets.sheet import Column

_ROWS_MIN: Final = 2
"""One row is no pattern."""
_OWNERS_MIN: Final = 3
"""The fills of one pet, or of two with the same name, may be most of a small file."""
_ANIMAL_NAME: Final = "patient.animal_name"
_DATE_FORMATS: Final = ("%d.%m.%Y", "%Y.%m.%d", "%m%d%Y")
"""Usual forms that need a ``date_format``."""


@dataclass(frozen=True, slots=True)
class Stop:
    """Why a file is not imported. Any one of the TOML texts in ``mapping`` may repair it; an ASAP file has none."""

    file: str
    column: str
    problem: str
    mapping: Sequence[str]

    @override
    def __str__(self) -> str:
        repair = "Request a corrected file."
        if self.mapping:
            alternatives = [_describe_snippet(snippet) for snippet in self.mapping]
            repair = f"In the --columns file, add {', or '.join(alternatives)}."
        return f"{self.file}: {self.problem}. {repair} To import the file as is, add `--accept-column {self.column}`."


class _Suspicion(NamedTuple):
    """A column that looks wrong, and the TOML snippets that may repair it."""

    column: str
    problem: str
    suggestions: list[str]


def find_stops(file: Path, survey: FileSurvey, sample: Profile, accepted: Collection[str]) -> list[Stop]:
    """Return the columns that look wrongly mapped. ``accepted`` has our names or the vendor's.

    Raises:
        WrongUse: an accepted name is no column.
    """
    # ``name_of`` translates our name for a column into the vendor's. An ASAP file has no map, and keeps our names.
    vendor_name = survey.column_map.name_of if survey.column_map else str
    columns_by_name = {vendor_name(column).casefold(): column for column in survey.sheet.header}
    columns_by_name |= {column.casefold(): column for column in survey.sheet.header}
    for name in accepted:
        if name.casefold() not in columns_by_name:
            raise WrongUse(f"--accept-column: {name} is not a column of {survey.sheet.name}.")
    if survey.has_refused_rows:  # An earlier import selected these rows for their errors, and checked their mapping.
        return []
    accepted_columns = {columns_by_name[name.casefold()] for name in accepted}
    suspicions = [*_find_unusable_columns(survey, sample), *_find_placeholder_animal_names(survey, sample)]
    return [
        Stop(
            str(file),
            column,
            problem=f"{vendor_name(column)} {problem}",
            mapping=suggestions if survey.column_map else (),
        )
        for column, problem, suggestions in suspicions
        if column not in accepted_columns
    ]


def _describe_snippet(snippet: str) -> str:
    """Return a TOML snippet as a phrase, such as "`a = 1` under `[columns]`"."""
    return " under ".join(f"`{line}`" for line in reversed(snippet.splitlines()))


def _is_majority(rows: int, sample: Profile) -> bool:
    return rows >= _ROWS_MIN and 2 * rows > sample.rows


def _find_unusable_columns(survey: FileSurvey, sample: Profile) -> Iterator[_Suspicion]:
    """Yield the columns that are unusable in most rows, or empty where a value is needed."""
    columns = {column.name: column for column in survey.sheet.columns}
    for counts in sample.summary().columns:
        column = columns[counts.column]
        # An optional column counts as missing only in the rows that need it.
        missing_count = counts.empty if column.is_required else sample.lacking[column.name]
        bad_count = counts.unusable + missing_count
        if not _is_majority(bad_count, sample):
            continue
        example = _find_example(survey, column.name)
        if example is None:
            continue
        line, cell, cause = example
        state = "unusable" if counts.unusable else "empty"
        problem = f"is {state} in {bad_count:,} of {sample.rows:,} rows checked (line {line}: {cause})"
        suggestions = [*_suggest_value_mappings(column, cell, line), _suggest_column_mapping(survey, column.name)]
        yield _Suspicion(column.name, problem, suggestions)


def _find_example(survey: FileSurvey, column: str) -> tuple[int, str, str] | None:
    """Return the line, cell and cause of a fault. There is none if the rows, such as voids, do not need the column."""
    for batch in survey.sample:
        for origin, fault in (*batch.faults, *batch.warnings):
            if fault.field == column and classify_cell(batch, origin, fault) != UNDERSTOOD:
                return origin.line, batch.cell_of(origin, column), fault.text
    return None


def _find_placeholder_animal_names(survey: FileSurvey, sample: Profile) -> Iterator[_Suspicion]:
    """Detect a vendor's placeholder in the animal name column, which would turn many people's fills into animals' fills."""
    by_name = defaultdict[str, list[tuple[int, Record]]](list)
    for batch in survey.sample:
        for fill in batch.fills:
            # The species field alone does not say so, which means that only the name made this an animal's fill.
            if is_for_animal(fill) and resolve_species(fill.pat[PAT_SPECIES], "") != ANIMAL:
                animal_name = fill.pat[PAT_ANIMAL_NAME].casefold()
                source_row = batch.origins[fill.line]  # A record's "line" is its index in the batch.
                by_name[animal_name].append((source_row.line, fill))
    for fills in by_name.values():
        if _is_majority(len(fills), sample) and len({build_patient_key(fill) for _, fill in fills}) >= _OWNERS_MIN:
            line, _ = fills[0]
            problem = (
                f"has the same value in {len(fills):,} of {sample.rows:,} rows checked (line {line}), so "
                "these fills would be treated as veterinary prescriptions and would not appear in any "
                "person's prescription history"
            )
            mapping = [
                f'[values."{_ANIMAL_NAME}"]\n"TEXT IN LINE {line}" = ""',
                _suggest_column_mapping(survey, _ANIMAL_NAME),
            ]
            yield _Suspicion(_ANIMAL_NAME, problem, mapping)


def _suggest_value_mappings(column: Column, cell: str, line: int) -> list[str]:
    """Return TOML snippets that would make a cell like this one usable: a default, a date format, or a translation."""
    if not cell and column.name == INGREDIENTS:
        return []  # Each compound has its own ingredients, so a default would be wrong.
    if not cell:
        return [f'[defaults]\n"{column.name}" = "OUR VALUE"']
    if column.has_dates:
        day_format = next((candidate for candidate in _DATE_FORMATS if _is_date(cell, candidate)), "THEIR FORMAT")
        return [] if _is_date(cell, "") else [f'date_format = "{day_format}"']
    asap_field = get_field(FIELDS[column.name]) if column.name in FIELDS else None
    allowed_values = sorted(_list_words(column.type) or (asap_field.codes if asap_field else ()))
    replacement = f"ONE OF {', '.join(allowed_values)}" if allowed_values else "OUR VALUE"
    return [f'[values."{column.name}"]\n"TEXT IN LINE {line}" = "{replacement}"']


def _list_words(column_type: object) -> list[str]:
    """Return the texts that a ``Literal`` in this type allows, even if it is the type of a list's items."""
    if get_origin(column_type) is Literal:
        return [str(value) for value in get_args(column_type)]
    return [word for argument in get_args(column_type) for word in _list_words(argument)]


def _suggest_column_mapping(survey: FileSurvey, column: str) -> str:
    # ``ignored`` maps each of the vendor's unmapped columns to the missing column of ours that it resembles.
    vendor_name = next(
        (name for name, similar_column in survey.ignored.items() if similar_column == column), "THEIR COLUMN"
    )
    return f'[columns]\n"{column}" = "{vendor_name}"'


def _is_date(cell: str, day_format: str) -> bool:
    try:
        DateParser(day_format).parse_date(cell)
    except ValueError:
        return False
    return True
