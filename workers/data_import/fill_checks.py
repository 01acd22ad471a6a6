"""Run the workers' checks on a batch of fills, and say by column what they find."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import cache
from typing import Any, Final, cast

from handlers.program.policy import Policy
from handlers.switching.fills import check_fills
from messages.asap.fields import ANIMAL, species_of
from messages.asap.severities import CHECKS, CheckRules
from messages.asap.validation_errors import Fault, Finding, Ledger, Subject
from messages.asap.values import Pharmacy, Record
from messages.errors import FieldFault
from messages.fill_columns import COLUMNS, FIELDS, INGREDIENTS
from messages.import_ import ImportFills
from messages.record_layout import JSON_NAMES
from workers.data_import.batches import Origin, ReadBatch
from workers.data_import.profile import EMPTY, UNDERSTOOD, UNUSABLE

_REMARKS: Final = frozenset(
    "R02.length R07.age R08.refills R09.hyphens R10.ingredients R12.year R15 R16 R24.pairs R26.human".split()
)
"""These checks warn of a value that is nevertheless stored with its meaning."""
_NO_INGREDIENTS: Final = "R10"
"""This check names DSP07, which marks the fill as a compound. In a table, the column to repair is ``ingredients``."""
_SEGMENTS: Final = ("PHA", "PAT", "DSP", "PRE", "AIR")
_PLACES: Final = {column: (_SEGMENTS.index(field[:3]), int(field[3:])) for column, field in FIELDS.items()}

_Segments = tuple[Sequence[str], ...]


@dataclass(frozen=True, slots=True)
class _Case(Fault):
    """A fault that also has the case of its check, such as ``R09.hyphens``."""

    case: str = ""


class _CaseLedger(Ledger):
    """Words each kind of fault once instead of once a row, and without anything that was found."""

    def __init__(self, rules: CheckRules) -> None:
        super().__init__(rules)
        self._cases: dict[tuple[str, str], _Case | None] = {}

    def note(self, finding: Finding, line: int, *, of: Subject = "record", **_: Any) -> Fault | None:
        """Return the fault of this check and field."""
        if (kind := (finding.check, finding.field)) not in self._cases:
            fault = super().note(Finding(*kind), line, of=of)
            self._cases[kind] = _Case(**asdict(fault), case=finding.check) if fault else None
        return self._cases[kind]


def checked(batch: ReadBatch, message: ImportFills, now: datetime, policy: Policy) -> ReadBatch:
    """Return the batch with its message, and with all that the workers will find in it before they ask the store."""
    records, pharmacies, refused = check_fills(message, now, policy, _CaseLedger)
    faults = [(batch.origins[row.row], FieldFault(row.field, "not_valid", row.text)) for row in refused]
    return replace(
        batch,
        message=message,
        fills=records,
        pharmacies=pharmacies,
        faults=[*batch.faults, *faults],
        warnings=[*batch.warnings, *_warnings(batch, records, pharmacies)],
        empty=_empty_cells(batch, records, pharmacies),
    )


def _segments_of(record: Record, pharmacies: Sequence[Pharmacy]) -> _Segments:
    return pharmacies[record.pharmacy].fields, record.pat, record.dsp, record.pre, record.air


def _warnings(
    batch: ReadBatch, records: Sequence[Record], pharmacies: Sequence[Pharmacy]
) -> Iterator[tuple[Origin, FieldFault]]:
    for record in records:
        for fault in pharmacies[record.pharmacy].faults + record.faults:
            column, case = _column_of(fault.segment, fault.field), cast("_Case", fault).case
            if case == "R26.species" and not record.pat[20]:
                column = "patient.animal_name"  # It alone has decided.
            elif case == _NO_INGREDIENTS:
                column = INGREDIENTS
            yield batch.origins[record.line], _warning(column, case, _verdict(column, case, record, pharmacies))


@cache
def _column_of(segment: str | None, field: str | None) -> str:
    return INGREDIENTS if segment == "CDI" else JSON_NAMES.get(field or "", "")


def _verdict(column: str, case: str, record: Record, pharmacies: Sequence[Pharmacy]) -> str:
    if case == _NO_INGREDIENTS:
        return EMPTY
    if column in _PLACES:
        segment, place = _PLACES[column]
        if not (value := _segments_of(record, pharmacies)[segment][place]):
            return EMPTY
        if case == "R26.species" and (column != "patient.species" or species_of(value, "") == ANIMAL):
            return UNDERSTOOD
    return UNDERSTOOD if case in _REMARKS else UNUSABLE


@cache
def _warning(column: str, case: str, verdict: str) -> FieldFault:
    problem = CHECKS[case].problem.replace(": {found}", "").format_map(defaultdict(str, field_name="The value"))
    return FieldFault(column, verdict, problem.removesuffix("."))


def _empty_cells(batch: ReadBatch, records: Sequence[Record], pharmacies: Sequence[Pharmacy]) -> Mapping[str, int]:
    empty = dict.fromkeys(COLUMNS, len(records))
    if not records:
        return empty
    segments = zip(*(_segments_of(record, pharmacies) for record in records), strict=True)
    # Older versions of ASAP have fewer fields, and a segment may have too many.
    counts = [[values.count("") for values in zip(*rows, strict=False)] for rows in segments]
    for column, (segment, place) in _PLACES.items():
        if place < len(counts[segment]):
            empty[column] = counts[segment][place]
    empty[INGREDIENTS] = sum(not record.cdi for record in records)
    if batch.header is not COLUMNS:  # a table, whose last columns a record does not show
        for column in COLUMNS[COLUMNS.index(INGREDIENTS) + 1 :]:
            if (title := batch.name_of(column)) in batch.header:
                place = batch.header.index(title)
                empty[column] = sum(not batch.origins[record.line].cells[place] for record in records)
    return empty
