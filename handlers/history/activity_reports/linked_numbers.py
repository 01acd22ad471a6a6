"""Keep a hidden fill from adding other fills to an investigator's report on a prescriber (rule 98).

A fill without a usable NPI is selected by name, if another fill links its DEA number to the prescriber's NPI. That other fill
must be in the report too. Otherwise the totals would reveal that a hidden one exists.
"""

import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import batched
from typing import Any, Final

from handlers.context import HandlerContext
from handlers.history.activity_reports._subject_fills import read_prescriber_fills
from handlers.history.activity_reports.prescriber_fills import is_selected_by_name
from handlers.history.activity_reports.subjects import Subject
from handlers.history.contents.supplies import build_fills_from_rows
from handlers.history.contents.visibility import select_visible_fills
from handlers.reviews.attribution import read_number_pair
from messages.history import Period
from store.contract import Row

_CHECKED_AT_ONCE: Final = 200
"""The first fill is nearly always visible, and a run of hidden ones should cost few statements."""


@dataclass(slots=True)
class LinkedNumbers:
    """The DEA numbers that visible fills of the approved period link to the subject's NPI."""

    context: HandlerContext[Any]
    subject: Subject
    period: Period
    _is_linked: dict[str, bool] = field(default_factory=dict)
    _rows_with_npi: Sequence[Row] | None = None
    """All such records of the period. They are read only if the current page lacks a link."""

    async def drop_unlinked(self, visible_rows: Sequence[Row]) -> Sequence[Row]:
        """Return these visible records of the subject, without those that only hidden ones have brought into the report."""
        numbers = self.subject.numbers
        if self.subject.is_pharmacy or not any(is_selected_by_name(row, numbers) for row in visible_rows):
            return visible_rows
        self._is_linked |= {dea: True for dea, npi in map(read_number_pair, visible_rows) if npi in numbers}
        return [row for row in visible_rows if not is_selected_by_name(row, numbers) or await self._has_link(row)]

    async def _has_link(self, row: Row) -> bool:
        dea, _ = read_number_pair(row)
        if dea not in self._is_linked:
            linking_rows = [other for other in await self._load_rows_with_npi() if read_number_pair(other)[0] == dea]
            self._is_linked[dea] = await self._is_any_visible(linking_rows)
        return self._is_linked[dea]

    async def _load_rows_with_npi(self) -> Sequence[Row]:
        if self._rows_with_npi is None:
            found = await read_prescriber_fills(self.context.tx, self.subject, self.period, sys.maxsize)
            self._rows_with_npi = [row for row in found.rows if row["prescriber_npi"].strip() in self.subject.numbers]
        return self._rows_with_npi

    async def _is_any_visible(self, rows: Sequence[Row]) -> bool:
        context = self.context
        for batch in batched(rows, _CHECKED_AT_ONCE):
            fills = await build_fills_from_rows(context.tx, batch, context.policy, context.today)
            if await select_visible_fills(context.tx, fills, "investigator"):
                return True
        return False
