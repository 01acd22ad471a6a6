"""Import dispensers from a state's previous system, with their closing days and exemptions (rules 40 to 43, 130)."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import date, timedelta
from typing import Any, Final

from handlers.context import AnyContext, HandlerContext
from handlers.data_import.dispenser_updates import plan_update, read_entry_values
from handlers.data_import.exemptions import check_exemption, store_exemption
from handlers.data_import.tally import AcceptedRow, RowRefused, Warnings, store_row_by_row
from handlers.dispensing.days.gaps import restore_gaps, restore_gaps_of_former_veterinarian, update_gaps
from handlers.dispensing.registry.contact_changes import track_contacts
from handlers.dispensing.registry.entry_numbers import list_numbers
from handlers.dispensing.registry.treatment_programs import (
    counts_as_program,
    follow_program,
    is_undecided,
    protect_imported_program,
    protect_stored_records,
)
from handlers.outcomes import Outcome
from handlers.registry import handles
from messages.errors import FieldFault
from messages.import_ import ImportDispensers, ImportedDispenser
from store.data_import import imports
from store.dispensing import dispensers, edited_values, publishers, treatment_statuses
from store.dispensing.dispensers import Dispenser
from store.dispensing.treatment_statuses import PROGRAM

_OTHER_DEA: Final = (
    "does not match the registered dispenser with the same NPI or NCPDP number. If that dispenser was sold, enter its new DEA "
    "number in the portal. If this is another site, leave the shared number out of this row, because only one "
    "dispenser can have it"
)
_FORMER_NUMBER: Final = "is a former number of a registered dispenser. Use that dispenser's current number"
_ENDS_PROTECTION: Final = (
    "cannot be imported, because this dispenser's fills are protected as those of an opioid treatment program. If it is not a "
    'treatment program, an administrator must set its facility type in the portal, under "Edit pharmacy details"'
)
_EDITED: Final = "was not applied, because the value was changed in this system. Use the portal to change it again"
_PROGRAM_IS_HIDDEN: Final = (
    "was not applied, because the value was changed in this system. The dispenser's fills are hidden from law enforcement "
    "until an administrator decides in the portal whether it is an opioid treatment program"
)
_PROGRAM_IS_DENIED: Final = (
    "was not applied, because it was decided in this system that the dispenser is not an opioid treatment program. Its fills "
    "are not hidden from law enforcement. If it is a treatment program, set its facility type in the portal immediately"
)
_REMOVED_SUBMITTER: Final = "has a submitter that was not added, because that would undo a change in this system"
_MISSING_EMAIL: Final = (
    "is missing, so this dispenser will not receive emails and cannot sign in to the "
    "portal until you import an email address"
)


# With ``bulk``, the handler gets several messages at once and returns the outcome of each.
@handles(ImportDispensers, bulk=True)
async def import_dispensers(contexts: Sequence[HandlerContext[ImportDispensers]]) -> list[Outcome]:
    """Store each dispenser. What was added or changed here stays."""
    outcomes: list[Outcome] = []
    for context in contexts:
        numbers = {number for row in context.message.rows for number in list_numbers(row)}
        registered = await dispensers.load_by_number(context.tx, numbers) or {}
        keys = {dispenser.dispenser for dispenser in registered.values()}
        await imports.lock_dispensers(context.tx, keys)
        # ``track_contacts`` records in each dispenser's history how the batch changed its contacts. A number can itself be a key.
        async with track_contacts(context, numbers | keys):
            outcomes += await store_row_by_row(
                [context], store=_store_row, provides=_list_prerequisites, finish=_warn_of_missing_email
            )
    return outcomes


async def _warn_of_missing_email(context: AnyContext, rows: Mapping[int, ImportedDispenser]) -> Warnings:
    """Yield a warning for each dispenser that has no email address, either in its row or from before."""
    for position, row in rows.items():
        if row.contact_email or not list_numbers(row):
            continue
        stored = await dispensers.get(context.tx, list_numbers(row)[0])
        if stored is not None and not stored.contact_email:
            yield position, FieldFault(field="contact_email", code="missing", text=_MISSING_EMAIL)


def _list_prerequisites(row: ImportedDispenser) -> list[str]:
    """Name what a stored row provides, so that messages that are waiting for this dispenser are retried."""
    return [f"dispenser:{number}" for number in list_numbers(row)]


async def _store_row(context: AnyContext, row: ImportedDispenser) -> AcceptedRow:
    """Store the row's dispenser, if it has one, and protect the numbers that it lists (rule 98)."""
    accepted = await _store_dispenser(context, row) if list_numbers(row) else AcceptedRow(is_changed=True)
    for number in row.protected_numbers:
        await protect_stored_records(context.tx, dispenser="", number=number)
    return accepted


async def _store_dispenser(context: AnyContext, row: ImportedDispenser) -> AcceptedRow:
    """Register a dispenser, or update the one that has one of its numbers."""
    existing = await _find_existing(context, row)
    if existing is None:
        await _register(context, row)
        return AcceptedRow(is_changed=True)
    await _check_protection(context, row, existing)
    await check_exemption(context, row, existing)
    return await _update(context, row, existing)


async def _register(context: AnyContext, row: ImportedDispenser) -> None:
    tx = context.tx
    key = await dispensers.choose_key(tx, list_numbers(row), seq=context.seq)
    empty_values: dict[str, Any] = dict.fromkeys(("facility", "dea", "npi", "ncpdp", "contact_email"), "")
    dispenser = Dispenser(dispenser=key, submitters=row.submitters, **empty_values | read_entry_values(row))
    await dispensers.register_dispenser(tx, dispenser, on=context.today, seq=context.seq)
    await follow_program(tx, dispenser)
    if row.closed_on is not None:
        await imports.close_dispenser(tx, key, row.closed_on)
    await store_exemption(context, row, dispenser)


async def _update(context: AnyContext, row: ImportedDispenser, existing: Dispenser) -> AcceptedRow:
    """Apply a row to a registered dispenser, and bring the days that it owes up to date."""
    tx, key = context.tx, existing.dispenser
    details = await imports.dispenser_details(tx, key)  # An ordinary lookup leaves these out.
    existing = replace(existing, contact_phone=details.contact_phone)
    update = plan_update(row, existing, details.closed_on, await _load_edited_values(context, key))
    dispenser = update.dispenser
    if dispenser != existing:
        await _save_entry(context, dispenser, existing)
    await _move_closing_date(context, dispenser, old=details.closed_on, new=update.closed_on)
    exemption = await store_exemption(context, row, dispenser)
    await restore_gaps_of_former_veterinarian(context, dispenser, existing)
    is_changed = dispenser != existing or update.closed_on != details.closed_on or exemption.is_changed
    if is_changed and existing.has_gaps:
        await update_gaps(context, dispenser)
    warnings = {column: _REMOVED_SUBMITTER if column == "submitters" else _EDITED for column in update.kept_columns}
    if "facility" in update.kept_columns and row.facility == PROGRAM:  # The protection begins anyway (rule 98).
        is_changed |= await protect_imported_program(tx, dispenser)
        warnings["facility"] = _PROGRAM_IS_HIDDEN if await is_undecided(tx, dispenser) else _PROGRAM_IS_DENIED
    differences = [FieldFault(field=column, code="changed", text=text) for column, text in warnings.items()]
    return AcceptedRow(is_changed, [*differences, *exemption.differences])


async def _save_entry(context: AnyContext, dispenser: Dispenser, existing: Dispenser) -> None:
    """Store a changed entry, and let its new submitters report for it."""
    await dispensers.change_by_import(context.tx, dispenser, seq=context.seq)
    await follow_program(context.tx, dispenser)
    for sender in dispenser.submitters:
        if sender not in existing.submitters:
            await publishers.allow(context.tx, sender, dispenser.dispenser)


async def _move_closing_date(context: AnyContext, dispenser: Dispenser, *, old: date | None, new: date | None) -> None:
    """Store a changed closing date. If it is later, the dispenser owes reports for the days in between."""
    if new is None or new == old:
        return
    await imports.close_dispenser(context.tx, dispenser.dispenser, new)
    if old is not None and old < new:
        await restore_gaps(context, dispenser, old + timedelta(days=1), new)


async def _load_edited_values(context: AnyContext, key: str) -> frozenset[str]:
    edited = await edited_values.lock(context.tx, key)
    # The decision that a dispenser is not a treatment program may have left its facility type as it was.
    is_denied = await treatment_statuses.load_status(context.tx, key) == "denied"
    return edited | {"facility"} if is_denied else edited


async def _check_protection(context: AnyContext, row: ImportedDispenser, existing: Dispenser) -> None:
    """Reject a row that says that a protected dispenser is not a treatment program (rule 98)."""
    if row.facility in (None, PROGRAM, existing.facility or "none"):
        return
    if await counts_as_program(context.tx, existing):
        raise RowRefused("facility", _ENDS_PROTECTION)


async def _find_existing(context: AnyContext, row: ImportedDispenser) -> Dispenser | None:
    """Return the registered dispenser that has one of the row's numbers. Reject the row if its numbers conflict."""
    by_number = await dispensers.load_by_number(context.tx, list_numbers(row)) or {}
    by_key = {holder.dispenser: holder for number, holder in by_number.items() if number in holder.current_numbers}
    first_number = list_numbers(row)[0]
    # An outdated list must not register a pharmacy that was sold a second time.
    if not by_key and first_number in by_number:
        field = next(name for name in ("dea", "npi", "ncpdp") if getattr(row, name) == first_number)
        raise RowRefused(field, _FORMER_NUMBER)
    if len(by_key) > 1:
        raise RowRefused("", "These identifiers belong to more than one dispenser")
    existing = next(iter(by_key.values()), None)
    if existing is not None and existing.dea and row.dea and existing.dea != row.dea:
        raise RowRefused("dea", _FORMER_NUMBER if row.dea in existing.former_numbers else _OTHER_DEA)
    return existing
