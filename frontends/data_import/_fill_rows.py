"""Define the table of fills, and the form in which the readers of spreadsheets and of ASAP files return its rows."""

from datetime import date, datetime
from functools import cached_property
from typing import Final, NamedTuple, override

from frontends.data_import.batches import (
    SourceRow,
)
from messages import fill_columns
from messages.dispenser import Exempt
from messages.fill_columns import COLUMNS, EXTRACTED_AT
from messages.import_ import ImportFills
from messages.sheets.sheet import Column, Sheet

CREATED_SEPARATOR: Final = ", created "
"""The ``extracted_at`` cell of a refused row can end with this and the time of its ASAP file, so that it keeps its order."""
EXTRACTED_AT_INDEX: Final = COLUMNS.index(EXTRACTED_AT)


class _FillSheet(Sheet):
    """The table of fills. It has no model for a row, because that would take most of the time of an import."""

    @cached_property
    @override
    def columns(self) -> tuple[Column, ...]:
        """Return all columns, in the order of an export."""
        types = dict.fromkeys(fill_columns.DATES, date) | {EXTRACTED_AT: datetime}
        return tuple(Column(name, (name,), types.get(name, str), name in fill_columns.REQUIRED) for name in COLUMNS)


FILLS: Final = _FillSheet("fills", ImportFills)


class BatchHeader(NamedTuple):
    """The fields of an ``ImportFills`` message that all its rows share."""

    version: str
    """The ASAP version."""
    separator: str
    terminator: str
    extracted_at: datetime | None
    """It is None only for rows that are refused."""
    created_at: datetime | None = None
    """The time in an ASAP file's header, if the operator has given the extract another."""


class FillRow(NamedTuple):
    """One fill that has been read, but is not in a batch yet."""

    batch_header: BatchHeader
    origin: SourceRow
    """The source row, with its line number."""
    text: str = ""
    """The fill as ASAP text."""
    exemption: Exempt | None = None
    reason: str = ""
    """Why the row is refused. Empty if it can be sent."""
    column: str = ""
    """The column that caused the refusal, if any."""
