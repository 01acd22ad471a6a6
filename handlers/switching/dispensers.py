"""Import dispensers with their closing days and exemptions (rules 40 to 43, 130)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import date

from handlers.context import AnyContext, HandlerContext
from handlers.dispensing.contact_changes import track_contacts
from handlers.outcomes import Outcome
from handlers.registry import handles
from handlers.switching.tally import RowRefused, Warnings, row_by_row
from messages.errors import FieldFault
from messages.import_ import ImportDispensers, ImportedDispenser
from store.dispensing import dispensers
from store.dispensing.dispensers import Dispenser
from store.switching import imports


@handles(ImportDispensers, bulk=True)
async def import_dispensers(contexts: Sequence[HandlerContext[ImportDispensers]]) -> list[Outcome]:
    """Store each dispenser. What was added here stays: its submitters, its closing and its exemptions."""
    outcomes: list[Outcome] = []
    for context in contexts:
        async with track_contacts(context, await _find_affected_keys(context)):
            outcomes += await row_by_row([context], _store_dispenser, _list_prerequisites, finish=_unreachable)
    return outcomes


async def _find_affected_keys(context: HandlerContext[ImportDispensers]) -> set[str]:
    """Return the keys of the dispensers that a batch may change. A number can itself be a key."""
    numbers: set[str] = set()
    for row in context.message.rows:
        numbers.update(_numbers(row))
    registered = await dispensers.by_number(context.tx, numbers) or {}
    return numbers | {dispenser.dispenser for dispenser in registered.values()}


def _list_prerequisites(row: ImportedDispenser) -> list[str]:
    return [f"dispenser:{number}" for number in _numbers(row)]


async def _unreachable(context: AnyContext, rows: Mapping[int, ImportedDispenser]) -> Warnings:
    text = "is lacking, so this dispenser gets no e-mail and cannot sign in to the portal until you import an address"
    for place, row in rows.items():
        stored = None if row.contact_email else await dispensers.get(context.tx, _numbers(row)[0])
        if stored is not None and not stored.contact_email:
            yield place, FieldFault("contact_email", "missing", text)


def _numbers(row: ImportedDispenser) -> list[str]:
    return [number for number in (row.dea, row.npi, row.ncpdp) if number]


async def _store_dispenser(context: AnyContext, row: ImportedDispenser) -> bool:
    tx, numbers = context.tx, _numbers(row)
    owners = {one.dispenser: one for one in (await dispensers.by_number(tx, numbers) or {}).values()}
    if len(owners) > 1:
        raise RowRefused("", "Its numbers belong to more than one dispenser")
    known = next(iter(owners.values()), None)
    if known is not None and known.dea and row.dea and known.dea != row.dea:
        raise RowRefused("dea", "differs from that of the dispenser with the same NPI or NCPDP number")
    new = Dispenser(
        numbers[0], row.name, row.dispenser_kind, row.facility or "", row.dea or "", row.npi or "", row.ncpdp or "",
        row.contact_email or "", row.submitters, row.contact_phone or "",
    )  # fmt: skip
    closed_on, is_changed = row.closed_on, True
    if known is not None:
        details = await imports.dispenser_details(tx, known.dispenser)
        new = replace(
            new, dispenser=known.dispenser, submitters=tuple(dict.fromkeys((*known.submitters, *row.submitters))),
            covered_to=known.covered_to, exemptions=known.exemptions, further_contacts=known.further_contacts,
            # An empty cell may be one that was left out. Without its number, a pharmacy's reports would not count.
            dea=new.dea or known.dea, npi=new.npi or known.npi, ncpdp=new.ncpdp or known.ncpdp,
            contact_email=new.contact_email or known.contact_email,
        )  # fmt: skip
        closed_on = closed_on or details.closed_on
        is_changed = (new, closed_on) != (replace(known, contact_phone=details.contact_phone), details.closed_on)
    if is_changed:
        await dispensers.register(tx, new, on=context.today, seq=context.seq)
        if closed_on is not None:
            await dispensers.close(tx, new.dispenser, closed_on=closed_on, today=context.today)
    if row.exemption and row.exempt_from_on and not _has_exemption(new, row.exemption, row.exempt_from_on):
        await dispensers.exempt(
            tx, new.dispenser, reason=row.exemption, from_on=row.exempt_from_on, to_on=row.exempt_to_on, seq=context.seq
        )
        return True
    return is_changed


def _has_exemption(dispenser: Dispenser, reason: str, from_on: date) -> bool:
    """Return whether the exemption is known. Its end does not count, because it may have been ended here."""
    return any((one.reason, one.from_on) == (reason, from_on.isoformat()) for one in dispenser.exemptions)
