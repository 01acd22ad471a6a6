"""Lists for the administrators' work with dispensers: the register, open errors and senders (rules 42, 43, 47, 61)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict
from datetime import date
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.deadlines import check_overdue, find_unprocessed_day
from handlers.dispensing.senders import configured_senders, is_sender
from handlers.lists import owners
from handlers.lists.reading import computed, newest_first, oldest_first, shown
from handlers.lists.word_patterns import search_words
from handlers.outcomes import Refuse
from messages.list import ListRequested
from messages.lists.dispensers import (
    ErrorClosing,
    ListedContactChange,
    ListedDispenser,
    ListedGap,
    ListedSender,
    UncorrectedFile,
)
from messages.values.typed import plain_number
from store.contract import Row, Value
from store.dispensing import contact_changes, publishers, reporting_gaps, submissions
from store.dispensing import dispensers as register
from store.dispensing.dispensers import Dispenser, OverdueDispenser
from store.dispensing.reporting_gaps import Gap
from store.fields import count_with

_CLOSINGS_MAX: Final = 20
_CONTACT_CHANGES_MAX: Final = 100
"""Contacts change a few times a year, so this covers decades and still fits on a page."""
_BY_STATE: Final = {"late": "lists_dispensers.late", "errors": "lists_dispensers.errors"}


def _query(asked: ListRequested) -> str:
    if asked.only:
        return "lists_dispensers.one"
    if asked.search:
        return "lists_dispensers.found"
    return _BY_STATE[asked.state] if asked.state else "lists_dispensers.all"


def _wanted(asked: ListRequested) -> Mapping[str, Value]:
    """Return the search as a number, and as the patterns of its words."""
    words = search_words(asked.search or "")
    if asked.search and asked.state:
        raise Refuse("not_valid", "This list takes a state or a search, not both.", field="state")
    return {"number": plain_number(asked.only or asked.search or ""), **words}


@oldest_first(
    owners.administrator,
    page=25,
    states=tuple(_BY_STATE),
    is_searchable=True,
    is_slow=True,
    query=_query,
    values=_wanted,
)
async def dispensers(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedDispenser]:
    """Dispensers by name, or those of a `state`; `search` takes parts of a name or address, or a number."""
    known = await register.by_number(context.tx, [_number(row) for row in rows]) or {}
    duties = await register.with_periods(context.tx, rows)
    processed_before = await find_unprocessed_day(context.tx, context.today, context.policy)
    listed = [
        await _dispenser(context, row, known[_number(row)], duty, processed_before)
        for row, duty in zip(rows, duties, strict=True)
    ]
    return [dispenser for dispenser in listed if dispenser.missing_from or context.message.state != "late"]


def _number(row: Row) -> str:
    return str(row["dea"] or row["npi"] or row["ncpdp"])


async def _dispenser(
    context: AnyContext, row: Row, known: Dispenser, duty: OverdueDispenser, processed_before: date
) -> ListedDispenser:
    tx, key = context.tx, known.dispenser
    stops_reminders = bool(row["closed_on"] and row["stops_reminders"])
    overdue = (
        None
        if stops_reminders
        else check_overdue(duty, context.today, context.policy, processed_before=processed_before)
    )
    gaps = await reporting_gaps.load_for_dispenser(tx, key) if known.has_gaps else ()
    closings = (
        await tx.rows("lists_dispensers.closings", dispenser=key, most=_CLOSINGS_MAX) if context.message.only else ()
    )
    return shown(
        ListedDispenser,
        row,
        **{name: row[name] or None for name in ("facility", "dea", "npi", "ncpdp", "contact_phone", "last_report_on")},
        number=_number(row),
        dispenser_kind=known.kind,
        contacts=known.contacts,
        submitters=known.submitters,
        missing_from=overdue and overdue.missing_from,
        days_overdue=overdue and overdue.business_days,
        open_errors=await count_with(tx, "lists_dispensers.open_errors", dispenser=key),
        exemptions=[
            {"exemption": reason, "from_on": from_on, "to_on": None if to_on == date.max.isoformat() else to_on}
            for reason, from_on, to_on in known.exemptions
        ],
        stops_reminders=stops_reminders,
        closings=[shown(ErrorClosing, closing) for closing in closings],
        contact_changes=await _list_contact_changes(context, key) if context.message.only else (),
        gaps=_list_gaps(gaps),
    )


async def _list_contact_changes(context: AnyContext, dispenser_key: str) -> list[ListedContactChange]:
    changes = await contact_changes.load_changes(context.tx, dispenser_key, limit=_CONTACT_CHANGES_MAX)
    return [ListedContactChange(**asdict(change)) for change in changes]


def _list_gaps(gaps: Sequence[Gap]) -> list[ListedGap]:
    return [
        ListedGap(missing_from=gap.missing_from, missing_to=gap.missing_to, file=gap.seq, number=gap.number)
        for gap in gaps
    ]


def _query_of_errors(asked: ListRequested) -> str:
    if asked.only:
        return "lists_dispensers.errors_in_file"
    return "lists_dispensers.errors_of_number" if asked.search else "lists_dispensers.errors_of_all"


def _file_or_number(asked: ListRequested) -> Mapping[str, Value]:
    only = asked.only or ""
    return {"file": int(only) if only.isdecimal() and len(only) < 19 else 0, "number": plain_number(asked.search or "")}


@newest_first(
    owners.administrator,
    page=50,
    is_searchable=True,
    query=_query_of_errors,
    values=_file_or_number,
)
async def uncorrected_files(context: AnyContext, rows: Sequence[Row]) -> Sequence[UncorrectedFile]:
    """Open errors by file and pharmacy; `only` takes a file, `search` a number."""
    known = await register.by_number(context.tx, {row["number"] for row in rows}) or {}
    listed = []
    for row in rows:
        found = await context.tx.rows(
            "lists_dispensers.checks", file=row["file"], number=row["number"], problem=row["problem"]
        )
        checks = sorted({check for error in found for check in error["checks"].split()})
        if pharmacy := known.get(row["number"]):
            whose: tuple[str, str] | None = (row["number"], pharmacy.name)
        else:
            whose = await submissions.only_pharmacy(context.tx, row["file"])
        dispenser, name = whose or (None, None)
        gaps: Sequence[Gap] = ()
        if row["problem"] == "missing_days":
            gaps = await reporting_gaps.load_for_error(context.tx, row["file"], row["number"])
        listed.append(shown(UncorrectedFile, row, dispenser=dispenser, name=name, checks=checks, gaps=_list_gaps(gaps)))
    return listed


@computed(owners.administrator)
async def senders(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedSender]:
    """Senders of records in the settings; `only` takes any sender."""
    names, only = configured_senders(context.programme), context.message.only
    if only:
        exists = await is_sender(context, only) or await context.tx.row("lists_dispensers.has_sent", sender=only)
        names = [only] if exists else []
    return [ListedSender(sender=name, contact_email=await publishers.contact_of(context.tx, name)) for name in names]
