"""Run the workers' validation on a batch of imported fills, and attribute each result to a column of the import table.

Each check has a code such as ``R09``, and may have cases such as ``R09.hyphens``. A cell with a warning counts as
understood, empty or unusable.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import cache
from typing import Any, Final, cast

from handlers.program.policy import Policy
from handlers.switching.fills import check_fill_batch
from messages.asap.fields import ANIMAL, resolve_species
from messages.asap.severities import CHECKS, CheckRules
from messages.asap.validation_errors import ErrorCollector, Fault, Finding, Subject
from messages.asap.values import Pharmacy, Record
from messages.errors import FieldFault
from messages.fill_columns import COLUMNS, FIELDS, INGREDIENTS
from messages.import_ import ImportFills
from messages.record_layout import JSON_NAMES
from workers.data_import.batches import ReadBatch, SourceRow
from workers.data_import.profile import EMPTY, UNDERSTOOD, UNUSABLE

_HARMLESS_CASES: Final = frozenset(
    "R02.length R07.age R08.refills R09.hyphens R10.ingredients R12.year R15 R16 R24.pairs R26.human".split()
)
"""These checks warn of a value that is nevertheless stored with its meaning. messages/asap/checks.csv describes each one."""
_NO_INGREDIENTS: Final = "R10"
"""This check names DSP07, which marks the fill as a compound. In a table, the column to repair is ``ingredients``."""
_SEGMENTS: Final = ("PHA", "PAT", "DSP", "PRE", "AIR")

_INGREDIENT_SEGMENT: Final = "CDI"
_SPECIES_FIELD: Final = 20
"""The number of the species code, PAT20, within the patient segment."""
_SPECIES_WARNING: Final = "R26.species"
_FIELD_POSITIONS: Final = {column: (_SEGMENTS.index(field[:3]), int(field[3:])) for column, field in FIELDS.items()}
"""For each column, the index of its segment in ``_SEGMENTS`` and its field number. For example, PAT07 is ``(1, 7)``."""

_Segments = tuple[Sequence[str], ...]


@dataclass(frozen=True, slots=True)
class _FaultWithCase(Fault):
    """A validation error that also has the case of its check, such as ``R09.hyphens``."""

    case: str = ""


class _CachingLedger(ErrorCollector):
    """Builds each kind of validation error once instead of once per row, and leaves the row's values out of its text."""

    def __init__(self, rules: CheckRules) -> None:
        super().__init__(rules)
        self._cache: dict[tuple[str, str], _FaultWithCase | None] = {}

    def note(self, finding: Finding, line: int, *, of: Subject = "record", **_: Any) -> Fault | None:
        """Return the validation error for this check and field, or None if the site has turned the check off."""
        key = (finding.check, finding.field)
        if key not in self._cache:
            fault = super().note(Finding(finding.check, finding.field), line, of=of)
            self._cache[key] = _FaultWithCase(**asdict(fault), case=finding.check) if fault else None
        return self._cache[key]


def validate_fill_batch(batch: ReadBatch, message: ImportFills, now: datetime, policy: Policy) -> ReadBatch:
    """Return the batch with its message, and with the errors and warnings that can be found without the database."""
    records, pharmacies, refused = check_fill_batch(message, now, policy, _CachingLedger)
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
            column = _find_column(fault.segment, fault.field)
            case = cast("_FaultWithCase", fault).case
            if case == _SPECIES_WARNING and not record.pat[_SPECIES_FIELD]:
                column = "patient.animal_name"  # Without a species, the name alone made this an animal's fill.
            elif case == _NO_INGREDIENTS:
                column = INGREDIENTS
            cell_state = _classify_cell(column, case, record, pharmacies)
            yield origin, _build_warning(column, case, cell_state)


@cache
def _find_column(segment: str | None, field: str | None) -> str:
    return INGREDIENTS if segment == _INGREDIENT_SEGMENT else JSON_NAMES.get(field or "", "")


def _classify_cell(column: str, case: str, record: Record, pharmacies: Sequence[Pharmacy]) -> str:
    """Return whether the cell that caused a warning counts as understood, empty or unusable."""
    if case == _NO_INGREDIENTS:
        return EMPTY
    if column in _FIELD_POSITIONS:
        segment_index, field_number = _FIELD_POSITIONS[column]
        value = _list_segments(record, pharmacies)[segment_index][field_number]
        if not value:
            return EMPTY
        # The warning is harmless if the name alone identified an animal, or if the nonstandard species still means one.
        if case == _SPECIES_WARNING and (column != "patient.species" or resolve_species(value, "") == ANIMAL):
            return UNDERSTOOD
    return UNDERSTOOD if case in _HARMLESS_CASES else UNUSABLE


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
    if not records:
        return empty_counts
    # Transpose twice, first by segment and then by field, so that ``count`` does the work for each cell.
    # Older versions of ASAP have fewer fields, and a segment may have too many.
    by_segment = zip(*(_list_segments(record, pharmacies) for record in records), strict=True)
    empty_by_field = [[values.count("") for values in zip(*segments, strict=False)] for segments in by_segment]
    for column, (segment_index, field_number) in _FIELD_POSITIONS.items():
        if field_number < len(empty_by_field[segment_index]):
            empty_counts[column] = empty_by_field[segment_index][field_number]
    empty_counts[INGREDIENTS] = sum(not record.cdi for record in records)
    # A batch from an ASAP file has no header of its own, and is given the ``COLUMNS`` object itself.
    is_spreadsheet = batch.header is not COLUMNS
    if is_spreadsheet:  # The columns after the ingredients have no ASAP field, so count them in the source rows.
        for column in COLUMNS[COLUMNS.index(INGREDIENTS) + 1 :]:
            heading_in_file = batch.name_of(column)  # The previous system may have exported it under another name.
            if heading_in_file in batch.header:
                index = batch.header.index(heading_in_file)
                # ``origins`` has the source rows, and a record's ``line`` is its index among them.
                empty_counts[column] = sum(not batch.origins[record.line].cells[index] for record in records)
    return empty_counts
