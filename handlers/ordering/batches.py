"""Take the superseded rows out of a batch of an import, and report them as rejected."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from operator import attrgetter

from pydantic_core import to_json

from handlers.outcomes import Done
from messages.import_ import ImportedRows, RefusedRow, TableBatch


def remove_rows(batch: TableBatch, positions: Collection[int]) -> TableBatch:
    """Return the batch without the rows at these positions."""
    rows = tuple(row for position, row in enumerate(batch.rows) if position not in positions)
    return batch.model_copy(update={"rows": rows})


def add_superseded_rows(outcome: Done, batch: TableBatch, reasons_by_row: Mapping[int, str]) -> Done:
    """Turn the outcome of a batch's other rows into that of the whole batch."""
    result = _read_result(outcome)
    positions = [position for position in range(len(batch.rows)) if position not in reasons_by_row]

    def renumber(entry: RefusedRow) -> RefusedRow:
        return entry.model_copy(update={"row": positions[entry.row]})

    superseded = [RefusedRow(row=position, field="", text=text) for position, text in reasons_by_row.items()]
    refused = sorted([*map(renumber, result.refused), *superseded], key=attrgetter("row"))
    changes = {"refused": tuple(refused), "warnings": tuple(map(renumber, result.warnings))}
    return replace(outcome, result=result.model_copy(update=changes).as_json())


def list_rejected_rows(outcome: Done) -> set[int]:
    """Return the positions of the rows that a batch's outcome rejects."""
    return {entry.row for entry in _read_result(outcome).refused}


def _read_result(outcome: Done) -> ImportedRows:
    return ImportedRows.model_validate_json(to_json(outcome.result))
