"""Keep the rows of one extract from silently replacing each other when they have the same record key (rule 130).

An extract is a file of fills from the state's previous system, which is imported in batches.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from handlers.dispensing.checks.differing import is_other_name
from messages.asap.fields import ANIMAL
from messages.asap.values import Status
from messages.import_ import BatchRange, RefusedRow
from store.contract import Transaction
from store.data_import import imports
from store.data_import.imports import FillVersion
from store.dispensing.dispensations import Content
from store.dispensing.order import MessageStamp

_COLUMN: Final = "prescription_number"
_SAME_KEY: Final = "An earlier row has the same pharmacy, prescription number, date filled, fill number and quantity"
_HOW_TO_REPLACE: Final = "If this row corrects the earlier row, enter revise in the status column"
_OTHER_PATIENT: Final = (
    f"{_SAME_KEY}, but a different patient. Check that this is the correct column. {_HOW_TO_REPLACE}"
)
_OTHER_DRUG: Final = (
    f"{_SAME_KEY}, but a different drug. Give each drug its own prescription number, and enter a compound as "
    f"one row with the ingredients column. {_HOW_TO_REPLACE}"
)
_OTHER_DETAILS: Final = f"{_SAME_KEY}, but different details. This row replaced the earlier row"


class FillRow(NamedTuple):
    """A row of a batch that is ready to be stored."""

    position: int
    """The row's position in the batch, from 0."""
    status: Status
    """Whether the row is new, a revision or a void."""
    content: Content
    """The values to store."""


@dataclass(slots=True)
class KeyConflicts:
    """Decides which rows of a batch may replace a stored fill, and collects what the operator must be told."""

    tx: Transaction
    """The transaction that stores the batch."""
    rows: Sequence[FillRow]
    """The rows, in the order in which they are stored."""
    earlier_batches: Sequence[BatchRange]
    """The batches that belong to the same extract although they have another time."""
    refused: list[RefusedRow] = field(default_factory=list)
    """The rows that would have replaced another drug or another patient's fill."""
    warnings: list[RefusedRow] = field(default_factory=list)
    """The rows that replaced an earlier row for the same drug and patient."""

    async def may_replace(self, index: int, last_message: MessageStamp) -> bool:
        """Return whether a row may replace the active fill with its key, which ``last_message`` last contained."""
        row = self.rows[index]
        if row.status != "new" or not self._is_same_extract(row.content, last_message):
            return True
        # The stored versions of the fill come newest first.
        current, *superseded = await imports.load_fill_versions(self.tx, row.content)
        conflict = _describe_conflict(row.content, current)
        if conflict is None:
            # A ``RefusedRow`` is only a position, a column and a text, so it also serves as a warning about an accepted row.
            self.warnings.append(RefusedRow(row=row.position, field=_COLUMN, text=_OTHER_DETAILS))
            return True
        # When an extract is imported again, a row meets the revision that followed it. That is no conflict.
        if not any(_is_same_row(row.content, version) for version in superseded):
            self.refused.append(RefusedRow(row=row.position, field=_COLUMN, text=conflict))
        return False

    def _is_same_extract(self, content: Content, message: MessageStamp) -> bool:
        if message.at == content.reported_at:
            return True
        return any(batches.first_seq <= message.seq <= batches.last_seq for batches in self.earlier_batches)


def _describe_conflict(content: Content, stored: FillVersion) -> str | None:
    """Return why a row must not replace the stored fill, or None if both have the same patient and drug."""
    if _is_other_patient(content, stored):
        return _OTHER_PATIENT
    stored_products = stored.ingredients.split() or [stored.product_id]
    if set(content.products) != set(stored_products):
        return _OTHER_DRUG
    return None


def _is_other_patient(content: Content, stored: FillVersion) -> bool:
    return (
        content.patient_born_on != stored.patient_born_on
        or is_other_name(content.patient_last_name, stored.patient_last_name)
        or is_other_name(content.patient_first_name, stored.patient_first_name)
        or (content.species == ANIMAL) != (stored.species == ANIMAL)
    )


def _is_same_row(content: Content, version: FillVersion) -> bool:
    return content.reported_at == version.reported_at and content.original == version.original
