"""Declare what messages and commands decide about dispensers and their submitters."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator
from datetime import datetime
from functools import partial

from handlers.context import HandlerContext
from handlers.dispensing.entry_numbers import list_numbers
from handlers.replays.declarations import WITHDRAWAL, Decision, decides, replacing, without
from messages.dispenser import (
    DispenserChanged,
    DispenserClosed,
    DispenserExemptionDeclared,
    DispenserExemptionEnded,
    DispenserRegistered,
    DispenserSenderContactSet,
    DispenserSenderDecided,
)
from messages.import_ import ImportDispensers
from store.contract import Transaction
from store.dispensing import dispensers
from store.dispensing.dispensers import Dispenser
from store.messaging import decisions
from store.messaging.decisions import Subject
from store.switching import imports


@decides(DispenserRegistered)
async def _registered(context: HandlerContext[DispenserRegistered]) -> AsyncIterator[Decision]:
    message = context.message
    numbers = list_numbers(message)
    for number in numbers:
        yield Decision(Subject("dispenser registration", number))
    existing = await find_holder(context.tx, numbers)
    if existing is None:  # A first registration must not supersede the messages that have waited for it.
        return
    yield Decision(Subject("closing", existing.dispenser))  # It reopens a dispenser that has closed.
    async for decision in _iter_details(context.tx, message, existing):
        yield decision
    for decision in _iter_submitters(message, existing):
        yield decision


def _iter_submitters(message: DispenserRegistered, existing: Dispenser) -> Iterator[Decision]:
    """Yield a decision on each submitter that the list has or drops, and one on all others."""
    key = existing.dispenser
    for sender in message.submitters:
        is_new = sender not in existing.submitters
        yield Decision(_name_submitter(key, sender), leave_out=without("submitters", sender), can_be_superseded=is_new)
    for sender in sorted({*existing.submitters} - {*message.submitters}):
        yield Decision(_name_submitter(key, sender), WITHDRAWAL, leave_out=partial(_keep_submitter, sender))
    yield Decision(_name_submitter(key, ""), WITHDRAWAL, can_be_superseded=False)


def _keep_submitter(sender: str, message: DispenserRegistered) -> DispenserRegistered:
    return message.model_copy(update={"submitters": (*message.submitters, sender)})


@decides(DispenserChanged)
async def _changed(context: HandlerContext[DispenserChanged]) -> AsyncIterator[Decision]:
    message = context.message
    existing = await dispensers.get(context.tx, message.dispenser)
    if existing is None:
        return
    if message.reopens:
        yield Decision(Subject("closing", existing.dispenser), leave_out=replacing({"reopens": False}))
    async for decision in _iter_details(context.tx, message, existing):
        yield decision


async def _iter_details(
    tx: Transaction, message: DispenserRegistered | DispenserChanged, existing: Dispenser
) -> AsyncIterator[Decision]:
    """Yield one decision on the values that every such message replaces, and one on each optional one that it has."""
    key = existing.dispenser
    current_values: dict[str, object] = {
        "name": existing.name,
        "dispenser_kind": existing.kind,
        "dea": existing.dea or None,
        "npi": existing.npi or None,
        "ncpdp": existing.ncpdp or None,
        "contact_email": existing.contact_email,
        "contact_phone": (await imports.dispenser_details(tx, key)).contact_phone or None,
    }
    current_facility = {"facility": existing.facility or None, "keeps_protection": True}
    if message.facility is None:
        current_values |= current_facility
    else:  # It may protect a treatment program's patients, so a later message that omits it is not enough to stop it.
        yield Decision(Subject("dispenser details", key, "facility"), leave_out=replacing(current_facility))
    yield Decision(Subject("dispenser details", key, "entry"), leave_out=replacing(current_values))
    for name in ("further_contacts", "closed_weekdays"):
        if getattr(message, name) is not None:
            yield Decision(Subject("dispenser details", key, name), leave_out=replacing({name: None}))


@decides(DispenserClosed)
async def _closed(context: HandlerContext[DispenserClosed]) -> AsyncIterator[Decision]:
    if existing := await dispensers.get(context.tx, context.message.dispenser):
        yield Decision(Subject("closing", existing.dispenser))


@decides(DispenserExemptionDeclared, DispenserExemptionEnded)
async def _exemption(
    context: HandlerContext[DispenserExemptionDeclared | DispenserExemptionEnded],
) -> AsyncIterator[Decision]:
    # A start and an end undo each other, but two starts or two ends have the same result in either order.
    existing = await dispensers.get(context.tx, context.message.dispenser)
    if existing is None:
        return
    start = Subject("exemption start", existing.dispenser)
    end = Subject("exemption end", existing.dispenser)
    own, opposite = (end, start) if isinstance(context.message, DispenserExemptionEnded) else (start, end)
    yield Decision(own, can_be_superseded=False, despite="no_exemption")
    yield Decision(opposite, can_supersede=False)


@decides(DispenserSenderDecided)
async def _submitter(context: HandlerContext[DispenserSenderDecided]) -> AsyncIterator[Decision]:
    message = context.message
    if existing := await dispensers.get(context.tx, message.dispenser):
        yield Decision(_name_submitter(existing.dispenser, message.sender), 0 if message.is_allowed else WITHDRAWAL)


async def record_submitter_command(
    tx: Transaction, sender: str, keys: Iterable[str], *, is_allowed: bool, now: datetime
) -> None:
    """Store that an operator has allowed or stopped a sender's reports for these dispensers."""
    severity = 0 if is_allowed else WITHDRAWAL
    command = "pmp publishers add" if is_allowed else "pmp publishers remove"
    await decisions.put_command(tx, {_name_submitter(key, sender): severity for key in keys}, command, now=now)


@decides(DispenserSenderContactSet)
async def _sender_contact(context: HandlerContext[DispenserSenderContactSet]) -> AsyncIterator[Decision]:
    yield Decision(Subject("sender contact", context.message.sender))


@decides(ImportDispensers)
async def _imported(context: HandlerContext[ImportDispensers]) -> AsyncIterator[Decision]:
    # A row gives way to that of a later extract. The import itself keeps what was changed here (rule 130).
    for position, row in enumerate(context.message.rows):
        for number in list_numbers(row):
            yield Decision(Subject("imported dispenser", number), row=position)


def _name_submitter(key: str, sender: str) -> Subject:
    return Subject("submitter", key, sender)


async def find_holder(tx: Transaction, numbers: list[str]) -> Dispenser | None:
    """Return the dispenser that has one of these numbers now, or else the one that had all of them."""
    by_number = await dispensers.load_by_number(tx, numbers) or {}
    current = (holder for number, holder in by_number.items() if number in holder.current_numbers)
    former = (holder for holder in by_number.values() if {*numbers} <= {*holder.former_numbers})
    return next(current, None) or next(former, None)
