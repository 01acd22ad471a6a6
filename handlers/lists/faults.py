"""Define the list of all errors and warnings of one submission, of which its status report has only the first (rule 47).

A cursor such as ``17-500`` stands for the 500th fault of submission 17. Later pages thus stay with that submission, even if its
transaction number is used again in the meantime.
"""

import json
import re
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from typing import Any, Final

from handlers.context import AnyContext
from handlers.dispensing.feedback.closed_faults import load_marker
from handlers.dispensing.feedback.stored_reports import list_labels, read_report
from handlers.lists import owners
from handlers.lists._visible_files import pair_with_visible_pharmacies
from handlers.lists.reading import (
    build_cursor_refusal,
    choose_page_size,
    computed_list,
    load_first_row,
    require_field,
)
from handlers.outcomes import Refuse
from messages.asap.validation_errors import Fault
from messages.lists.pharmacies import ListedFault
from store.contract import Row, Transaction
from store.dispensing import unlisted_faults

_PAGE_FAULTS: Final = 500
"""Such a page has about 300 kB."""
_CURSOR: Final = re.compile(r"([0-9]{1,18})-([0-9]{1,9})")


def _find_next_cursor(context: AnyContext, items: Sequence[ListedFault]) -> str | None:
    return items[-1].cursor if len(items) == choose_page_size(context, _PAGE_FAULTS) else None


@computed_list(owners.uploader, find_next=_find_next_cursor)
async def faults(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedFault]:
    """All errors and warnings of the latest submission that has the message ID or transaction number in `only`."""
    submission, after = await _find_place(context)
    ((_row, visible_numbers),) = await pair_with_visible_pharmacies(context, [submission])
    report = json.loads(submission["report"])
    labels = None if visible_numbers is None else list_labels(report, visible_numbers)
    mark = await load_marker(context, read_report(report, report["pharmacies"]), sender=submission["sender"])
    page_size = choose_page_size(context, _PAGE_FAULTS)
    items: list[ListedFault] = []
    async for position, fault in _iter_faults(context.tx, submission["seq"], report["faults"], after=after):
        if labels is None or _is_visible(fault, labels):
            marked = mark(Fault(**fault, ending="")).as_json()
            items.append(ListedFault.model_validate(marked | {"cursor": f"{submission['mark']}-{position}"}))
        if len(items) == page_size:
            break
    return items


async def _find_place(context: AnyContext) -> tuple[Row, int]:
    """Return the submission as the list ``submissions`` has it, and the position of the last fault before the page."""
    require_field(context, "only")
    if context.message.after is None:
        submission = await load_first_row(context, "submissions")
        if submission is None:
            text = (
                "You have no such submission. A file that was only sent again is listed under its transaction number."
            )
            raise Refuse("not_valid", text, field="only")
        return submission, 0
    if cursor := _CURSOR.fullmatch(context.message.after):
        number, position = map(int, cursor.groups())
        submission = await load_first_row(context, "submissions", after=number + 1)
        if submission and submission["mark"] == number:
            return submission, position
    raise build_cursor_refusal()


async def _iter_faults(
    tx: Transaction, seq: int, listed: Sequence[Mapping[str, Any]], *, after: int
) -> AsyncIterator[tuple[int, Mapping[str, Any]]]:
    for position, fault in enumerate(listed[after:], start=after + 1):
        yield position, fault
    async for position, fault in unlisted_faults.iter_faults(tx, seq, after=max(after - len(listed), 0)):
        yield len(listed) + position, fault


def _is_visible(fault: Mapping[str, Any], labels: Collection[str | None]) -> bool:
    """Return whether a fault is about one of these pharmacies, or about the whole file."""
    return fault["pharmacy"] in labels or not (fault["pharmacy"] or fault["prescription"])
