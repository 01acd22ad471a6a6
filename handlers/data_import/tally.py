"""Store the rows of an import one by one, and count what becomes of them.

An import from the state's previous system is sent in batches, one message each. A row is stored, repeats what is already
stored, or is rejected. A rejected row does not affect the rest of its batch.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Done, Outcome
from handlers.registry import handles
from messages.errors import FieldFault
from messages.import_ import FillsContained, ImportedRows, ImportStarted, RefusedRow, StartedImport
from messages.sheets.left_out import build_dropped_cell_warning, list_dropped_cells
from store.data_import import imports

type Warnings = AsyncIterator[tuple[int, FieldFault]]
"""Each warning with the position of its row in the batch."""


@dataclass
class RowRefused(Exception):
    """A row is rejected. Raise this before writing anything of the row, and keep the row's values out of the text."""

    field: str
    text: str


@dataclass(frozen=True, slots=True)
class AcceptedRow:
    """What became of a row that may have been applied only in part."""

    is_changed: bool
    differences: Sequence[FieldFault] = ()
    """A warning for each value in which the stored data differs from the row, and stays."""


@dataclass(slots=True)
class Tally:
    """What became of the rows of one batch."""

    stored: int = 0
    repeated: int = 0
    """The number of rows that changed nothing."""
    refused: list[RefusedRow] = field(default_factory=list)
    warnings: list[RefusedRow] = field(default_factory=list)
    contained: FillsContained | None = None
    """For a batch of fills: the time of its extract, and its days and pharmacies."""
    unknown_drugs: int | None = None
    """For a batch of fills: how many have a drug that is not in the drug table."""
    older: int | None = None
    """For a batch of licenses: how many rows are older than the stored status."""
    superseded: int = 0
    """How many of the repeated rows gave way to stored data."""

    def warn(self, row: int, field: str, text: str) -> None:
        """Add a warning about the accepted row at this position. The text must not contain the row's values."""
        self.warnings.append(RefusedRow(row=row, field=field, text=text))

    def accept(self, row: int, accepted: AcceptedRow) -> None:
        """Count the row at this position as stored or repeated."""
        if accepted.is_changed:
            self.stored += 1
        else:
            self.repeated += 1
            self.superseded += bool(accepted.differences)
        for difference in accepted.differences:
            self.warn(row, difference.field, difference.text)

    def refuse(self, row: int, field: str, text: str) -> None:
        """Count the row at this position as rejected."""
        self.refused.append(RefusedRow(row=row, field=field, text=text))

    def done(self, context: AnyContext, provides: Sequence[str] = ()) -> Done:
        """Return the outcome of the batch. ``provides`` names what now exists, so that messages waiting for it are retried."""
        result = ImportedRows(
            seq=context.seq,
            stored=self.stored,
            repeated=self.repeated,
            refused=tuple(self.refused),
            warnings=tuple(self.warnings),
            contained=self.contained,
            unknown_drugs=self.unknown_drugs,
            older=self.older,
            superseded=self.superseded,
        )
        return Done(result.as_json(), tuple(provides), status="partly_accepted" if self.refused else "accepted")


async def store_row_by_row(
    contexts: Sequence[AnyContext],
    store: Callable[[AnyContext, Any], Awaitable[bool | AcceptedRow]],
    provides: Callable[[Any], Sequence[str]] = lambda _: (),
    *,
    finish: Callable[[AnyContext, Mapping[int, Any]], Warnings] | None = None,
) -> list[Outcome]:
    """Store the rows of some batches, and return the outcome of each batch.

    Args:
        contexts: The batches.
        store: Stores one row, and returns whether that changed anything. It raises ``RowRefused`` to reject the row.
        provides: Names what a stored row provides, such as an account, so that messages that are waiting for it are retried.
        finish: Runs when a batch is stored. It gets the accepted rows by position, and yields warnings about them.
    """
    outcomes: list[Outcome] = []
    for context in contexts:
        tally = Tally()
        provided: list[str] = []
        accepted_rows: dict[int, Any] = {}
        for position, row in enumerate(context.message.rows):
            try:
                result = await store(context, row)
            except RowRefused as refusal:
                tally.refuse(position, refusal.field, refusal.text)
                continue
            accepted = result if isinstance(result, AcceptedRow) else AcceptedRow(is_changed=result)
            tally.accept(position, accepted)
            if accepted.is_changed:
                provided += provides(row)
            accepted_rows[position] = row
            for unreadable_cell in list_dropped_cells(row):  # The row was stored without these cells.
                warning = build_dropped_cell_warning(unreadable_cell)
                tally.warn(position, warning.field, warning.text)
        if finish is not None:
            async for position, warning in finish(context, accepted_rows):
                tally.warn(position, warning.field, warning.text)
        outcomes.append(tally.done(context, provided))
    return outcomes


@handles(ImportStarted)
async def start_import(context: HandlerContext[ImportStarted]) -> Done:
    """Put the operator and the reason into the audit trail (rule 60)."""
    message = context.message
    audit_text = f"{message.what} by {message.operator}: {message.why}"
    last_fills_seq = await imports.find_last_fills_seq(context.tx, context.envelope.sender)
    return Done(StartedImport(seq=context.seq, last_fills_seq=last_fills_seq).as_json(), record=audit_text)
