"""Run the workers' validation on a batch of imported fills, and attribute each result to a column of the import table.

Each check has a code such as ``R09``, and may have cases such as ``R09.hyphens``. A cell with a warning counts as
understood, empty or unusable.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cache
from typing import Any, Final, override

from frontends.data_import.batches import ReadBatch, SourceRow
from frontends.data_import.profile import EMPTY, UNDERSTOOD, UNUSABLE
from handlers.data_import.fills import check_fill_batch
from handlers.program.policy import Policy
from messages.asap.fields import ANIMAL, resolve_species
from messages.asap.severities import CHECKS, CheckRules
from messages.asap.validation_errors import ErrorCollector, Fault, Finding, Subject
from messages.asap.values import Pharmacy, Record
from messages.errors import FieldFault
from messages.fill_columns import COLUMNS, FIELDS, INGREDIENTS
from messages.import_ import ImportFills
from messages.record_layout import JSON_NAMES

_HARMLESS_CASES: Final = frozenset(
    {
        "R02.length",  # A long prescription number.
        "R07.age",  # A patient who is more than 120 years old.
        "R08.refills",  # More fills than were authorized.
        "R09.hyphens",  # An NDC with hyphens.
        "R10.ingredients",  # Misnumbered or unexpected ingredients.
        "R12.year",  # A supply for more than a year.
        "R15",  # A value that is too long.
        "R16",  # More fields than the ASAP version has.
        "R24.pairs",  # A value without its related field.
        "R26.human",  # An animal's name for a person.
    }
)
"""These checks warn of a value that is nevertheless stored with its meaning."""
_NO_INGREDIENTS: Final = "R10"
"""This check names DSP07, which marks the fill as a compound. In a table, the column to repair is ``ingredients``."""
_DOUBTFUL_SPECIES: Final = "R26.species"
_SEGMENTS: Final = ("PHA", "PAT", "DSP", "PRE", "AIR")
_INGREDIENT_SEGMENT: Final = "CDI"
_FIELD_POSITIONS: Final = {column: (_SEGMENTS.index(field[:3]), int(field[3:])) for column, field in FIELDS.items()}
"""For each column, the index of its segment in ``_SEGMENTS`` and its field number. For example, PAT07 is ``(1, 7)``."""
_EXTRA_COLUMNS: Final = COLUMNS[COLUMNS.index(INGREDIENTS) + 1 :]
"""The columns that have no ASAP field, so that only a spreadsheet can have them."""

type _Segments = tuple[Sequence[str], ...]


class _CachingCollector(ErrorCollector):
    """Builds each kind of validation error once instead of once per row, and leaves the row's values out of its text."""

    def __init__(self, rules: CheckRules) -> None:
        super().__init__(rules)
        self._cache: dict[tuple[str, str], Fault | None] = {}

    @override
    def note(self, finding: Finding, line: int, *, of: Subject = "record", **_: Any) -> Fault | None:
        """Return the validation error for this check and field, or None if the site has turned the check off."""
        key = (finding.check, finding.field)
        if key not in self._cache:
            self._cache[key] = super().note(Finding(finding.check, finding.field), line, of=of)
        return self._cache[key]


def validate_fill_batch(batch: ReadBatch, message: ImportFills, now: datetime, policy: Policy) -> ReadBatch:
    """Return the batch with its message, and with the errors and warnings that can be found without the database."""
    records, pharmacies, refused = check_fill_batch(message, now, policy, _CachingCollector)
    faults = [(batch.origins[refusal.row], FieldFault(refusal.field, "not_valid", refusal.text)) for refusal in refused]
    return replace(
        batch,
        message=message,
        fills=records,
        pharmacies=pharmacies,
        faults=[*batch.faults, *faults],
        warnings=[*batch.warnings, *_iter_warnings(batch, records, pharmacies)],
        empty=_count_empty_cells(batch, records, pharmacies),
    )


def _list_segments(record: Record, pharmacies: Sequence[Pharmacy]) -> _Segments:
    return pharmacies[record.pharmacy].fields, record.pat, record.dsp, record.pre, record.air


def _iter_warnings(
    batch: ReadBatch, records: Sequence[Record], pharmacies: Sequence[Pharmacy]
) -> Iterator[tuple[SourceRow, FieldFault]]:
    for record in records:
        origin = batch.origins[record.line]  # In an import, a record's "line" is its index in the message.
        for fault in pharmacies[record.pharmacy].faults + record.faults:
            assert fault.check_id
            column, cell_state = _blame_cell(fault, _list_segments(record, pharmacies))
            yield origin, _build_warning(column, fault.check_id, cell_state)


def _blame_cell(fault: Fault, segments: _Segments) -> tuple[str, str]:
    """Return the column that caused a warning, and whether its cell counts as understood, empty or unusable."""
    if fault.check_id == _NO_INGREDIENTS:
        return INGREDIENTS, EMPTY
    if fault.check_id == _DOUBTFUL_SPECIES:
        return _blame_species(segments)
    column = INGREDIENTS if fault.segment == _INGREDIENT_SEGMENT else JSON_NAMES.get(fault.field or "", "")
    if column in _FIELD_POSITIONS and not _get_value(segments, column):
        return column, EMPTY
    return column, UNDERSTOOD if fault.check_id in _HARMLESS_CASES else UNUSABLE


def _blame_species(segments: _Segments) -> tuple[str, str]:
    """Explain why a patient was recorded as an animal without the standard species code."""
    if species := _get_value(segments, "patient.species"):
        return "patient.species", UNDERSTOOD if resolve_species(species, "") == ANIMAL else UNUSABLE
    # Without a species, the name alone made this an animal's fill.
    return "patient.animal_name", UNDERSTOOD if _get_value(segments, "patient.animal_name") else EMPTY


def _get_value(segments: _Segments, column: str) -> str:
    segment_index, field_number = _FIELD_POSITIONS[column]
    return segments[segment_index][field_number]


@cache
def _build_warning(column: str, case: str, cell_state: str) -> FieldFault:
    """Return a warning with the check's text, without the placeholder for the cell's value."""
    problem = CHECKS[case].problem.replace(": {found}", "").format_map(defaultdict(str, field_name="The value"))
    return FieldFault(column, cell_state, problem.removesuffix("."))


def _count_empty_cells(
    batch: ReadBatch, records: Sequence[Record], pharmacies: Sequence[Pharmacy]
) -> Mapping[str, int]:
    """Return for each column how many of the records have no value in it."""
    empty_counts = dict.fromkeys(COLUMNS, len(records))
    if records:
        empty_counts |= _count_empty_asap_fields([_list_segments(record, pharmacies) for record in records])
        empty_counts[INGREDIENTS] = sum(not record.cdi for record in records)
        if not batch.is_asap:
            empty_counts |= _count_empty_extra_columns(batch, records)
    return empty_counts


def _count_empty_asap_fields(rows: Sequence[_Segments]) -> dict[str, int]:
    """Count the columns whose field all rows have. Older versions of ASAP have fewer fields."""
    counts_by_segment = [_count_empty_by_field(segments) for segments in zip(*rows, strict=True)]
    return {
        column: counts_by_segment[segment_index][field_number]
        for column, (segment_index, field_number) in _FIELD_POSITIONS.items()
        if field_number < len(counts_by_segment[segment_index])
    }


def _count_empty_by_field(segments: Sequence[Sequence[str]]) -> list[int]:
    """Return ``[0, 2]`` for ``[("a", ""), ("b", "")]``. Transposing and ``count`` are much faster than a loop over cells."""
    return [values.count("") for values in zip(*segments, strict=False)]


def _count_empty_extra_columns(batch: ReadBatch, records: Sequence[Record]) -> dict[str, int]:
    """Count the extra columns that a spreadsheet has. The records lack them, so they are read from the source rows."""
    empty_counts = {}
    for column in _EXTRA_COLUMNS:
        vendor_name = batch.name_of(column)
        if vendor_name in batch.header:
            index = batch.header.index(vendor_name)
            empty_counts[column] = sum(not batch.origins[record.line].cells[index] for record in records)
    return empty_counts
