"""Define the administrators' list of files whose errors have not been corrected (rule 47)."""

from collections.abc import Mapping, Sequence
from typing import Final

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists._gaps import describe_gaps
from handlers.lists.reading import newest_first, row_to_model
from messages.list import ListRequested
from messages.lists.dispensers import (
    UncorrectedFile,
)
from messages.values.typed import normalize_identifier
from store.contract import Row, Value
from store.dispensing import dispensers as register
from store.dispensing import reporting_gaps, submissions
from store.dispensing.dispensers import Dispenser

_FILE_ID_DIGITS_MAX: Final = 18
"""A longer number might not fit into a 64-bit integer."""


def _choose_error_query(request: ListRequested) -> str:
    if request.only:
        return "lists_dispensers.errors_in_file"
    return "lists_dispensers.errors_of_number" if request.search else "lists_dispensers.errors_of_all"


def _error_parameters(request: ListRequested) -> Mapping[str, Value]:
    only = request.only or ""
    is_file_id = only.isdecimal() and len(only) <= _FILE_ID_DIGITS_MAX
    return {
        "file": int(only) if is_file_id else 0,
        "number": normalize_identifier(request.search or ""),
        "is_dismissed": int(request.state == "dismissed"),
    }


@newest_first(
    owners.administrator,
    page=50,
    is_searchable=True,
    states=("dismissed",),
    query=_choose_error_query,
    values=_error_parameters,
)
async def uncorrected_files(context: AnyContext, rows: Sequence[Row]) -> Sequence[UncorrectedFile]:
    """Uncorrected errors by file and pharmacy; `only` accepts a file, and `search` accepts an identifier."""
    dispensers_by_number = await register.load_by_number(context.tx, {row["number"] for row in rows}) or {}
    return [await _describe_file(context, row, dispensers_by_number.get(row["number"])) for row in rows]


async def _describe_file(context: AnyContext, row: Row, registered: Dispenser | None) -> UncorrectedFile:
    """Describe the errors of one kind that a file has for one pharmacy's number, which may not be registered."""
    tx, file = context.tx, row["file"]
    errors = await tx.rows("lists_dispensers.checks", file=file, number=row["number"], problem=row["problem"])
    failed_checks = sorted({check for error in errors for check in error["checks"].split()})
    # A file with an unknown number may still be from a single pharmacy.
    pharmacy = (row["number"], registered.name) if registered else await submissions.find_only_pharmacy(tx, file)
    number, name = pharmacy or (None, None)
    has_skipped_days = row["problem"] == "missing_days"
    gaps = await reporting_gaps.load_for_error(tx, file, row["number"]) if has_skipped_days else ()
    return row_to_model(
        UncorrectedFile,
        row,
        dispenser=number,
        name=name,
        checks=failed_checks,
        gaps=describe_gaps(gaps, context.policy),
    )
