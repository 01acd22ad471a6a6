"""Declare what each message or command decides about a dispenser, so that a replay does not undo a later one (rule 20).

For example, a pharmacy's registration with the submitters A and B fails, and an administrator then stops B. That withdrawal
supersedes the registration's decision on B. A replay calls that decision's ``leave_out``, and so registers the pharmacy with A
alone. Without ``leave_out``, the whole message would be rejected. ``declarations.py`` has all options.
"""

from collections.abc import AsyncIterator, Iterable, Iterator
from datetime import datetime
from functools import partial
from typing import Final

from handlers.context import HandlerContext
from handlers.dispensing.registry.entry_numbers import list_numbers
from handlers.dispensing.registry.sales import ends_excuse, is_sale
from handlers.ordering.declarations import NO_WITHDRAWAL, WITHDRAWAL, Decision, decides, replacing, without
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
from store.data_import import imports
from store.dispensing import dispensers
from store.dispensing.dispensers import Dispenser
from store.dispensing.treatment_statuses import PROGRAM
from store.messaging import decisions
from store.messaging.decisions import Subject

_ALL_OTHER_SENDERS: Final = ""
"""A stored subject without an item concerns every item."""


@decides(DispenserRegistered)
async def _declare_registered(context: HandlerContext[DispenserRegistered]) -> AsyncIterator[Decision]:
    message = context.message
    numbers = list_numbers(message)
    whole_entry = [Subject("dispenser registration", number) for number in numbers]
    leave_out = None
    existing = await find_holder(context.tx, numbers)
    if existing is not None:  # A first registration must not supersede the messages that have waited for it.
        whole_entry.append(Subject("closing", existing.dispenser))  # It reopens a dispenser that has closed.
        async for decision in _iter_details(context.tx, message, existing):
            yield decision
        for decision in _iter_submitters(message, existing):
            yield decision
        if message.facility == PROGRAM:
            leave_out = partial(_keep_only_facility, existing.dispenser, await _load_entry_fields(context.tx, existing))
    for subject in whole_entry:  # These come last, because their ``leave_out`` changes the message's type.
        yield Decision(subject, leave_out=leave_out)


def _keep_only_facility(
    key: str, stored_entry: dict[str, object], message: DispenserRegistered | DispenserChanged
) -> DispenserChanged:
    """Return a change that only protects a treatment program's patients, and reopens nothing (rule 98)."""
    kept = message.model_dump(include={"administrator", "facility", "keeps_protection"})
    number = stored_entry["dea"] or stored_entry["npi"] or stored_entry["ncpdp"] or key
    return DispenserChanged.model_validate({**stored_entry, **kept, "dispenser": number})


def _iter_submitters(message: DispenserRegistered, existing: Dispenser) -> Iterator[Decision]:
    """Yield a decision on each submitter that the list has or drops, and one on all others."""
    if message.submitters is None:
        return
    key = existing.dispenser
    for sender in message.submitters:
        is_new = sender not in existing.submitters
        yield Decision(_name_submitter(key, sender), leave_out=without("submitters", sender), can_be_superseded=is_new)
    dropped_senders = set(existing.submitters) - set(message.submitters)
    for sender in sorted(dropped_senders):
        yield Decision(_name_submitter(key, sender), WITHDRAWAL, leave_out=partial(_keep_submitter, sender))
    yield Decision.unconditional(_name_submitter(key, _ALL_OTHER_SENDERS), severity=WITHDRAWAL)


def _keep_submitter(sender: str, message: DispenserRegistered) -> DispenserRegistered:
    return message.model_copy(update={"submitters": (*(message.submitters or ()), sender)})


@decides(DispenserChanged)
async def _declare_changed(context: HandlerContext[DispenserChanged]) -> AsyncIterator[Decision]:
    message = context.message
    existing = await dispensers.get(context.tx, message.dispenser)
    if existing is None:
        return
    key, is_sold = existing.dispenser, is_sale(existing, message.dea, message.wrong_numbers)
    if message.reopens or ends_excuse(message.keeps_closure, is_sold=is_sold):
        yield Decision(Subject("closing", key), leave_out=replacing({"reopens": False, "keeps_closure": True}))
    if ends_excuse(message.keeps_exemptions, is_sold=is_sold):
        yield Decision(Subject("exemption end", key), leave_out=replacing({"keeps_exemptions": True}))
        yield Decision(
            Subject("exemption start", key), leave_out=replacing({"keeps_exemptions": True}), can_supersede=False
        )
    async for decision in _iter_details(context.tx, message, existing):
        yield decision


async def _iter_details(
    tx: Transaction, message: DispenserRegistered | DispenserChanged, existing: Dispenser
) -> AsyncIterator[Decision]:
    """Yield one decision on the values that every such message replaces, and one on each optional one that it has.

    A required field cannot be left out, so a superseded message repeats the stored value instead.
    """
    name_detail = partial(Subject, "dispenser details", existing.dispenser)
    stored_entry = await _load_entry_fields(tx, existing)
    # Repeating the stored facility must not end the protection of a treatment program's patients.
    stored_facility = {"facility": existing.facility or None, "keeps_protection": True}
    if message.facility is None:
        stored_entry |= stored_facility
    else:  # It may begin that protection, so a later message that omits the facility is not enough to stop it.
        yield Decision(name_detail("facility"), leave_out=replacing(stored_facility))
    yield Decision(name_detail("entry"), leave_out=replacing(stored_entry))
    for name in ("further_contacts", "closed_weekdays"):
        if getattr(message, name) is not None:
            yield Decision(name_detail(name), leave_out=replacing({name: None}))


async def _load_entry_fields(tx: Transaction, existing: Dispenser) -> dict[str, object]:
    """Return the stored entry as the fields of a message that would change nothing."""
    details = await imports.dispenser_details(tx, existing.dispenser)
    return {
        "name": existing.name,
        "dispenser_kind": existing.kind,
        "dea": existing.dea or None,
        "npi": existing.npi or None,
        "ncpdp": existing.ncpdp or None,
        "contact_email": existing.contact_email,
        "contact_phone": details.contact_phone or None,
        "removed": None,
    }


@decides(DispenserClosed)
async def _declare_closed(context: HandlerContext[DispenserClosed]) -> AsyncIterator[Decision]:
    if existing := await dispensers.get(context.tx, context.message.dispenser):
        yield Decision(Subject("closing", existing.dispenser))


@decides(DispenserExemptionDeclared, DispenserExemptionEnded)
async def _declare_exemption(
    context: HandlerContext[DispenserExemptionDeclared | DispenserExemptionEnded],
) -> AsyncIterator[Decision]:
    # A start and an end undo each other, but two starts or two ends have the same result in either order.
    existing = await dispensers.get(context.tx, context.message.dispenser)
    if existing is None:
        return
    start = Subject("exemption start", existing.dispenser)
    end = Subject("exemption end", existing.dispenser)
    own, opposite = (end, start) if isinstance(context.message, DispenserExemptionEnded) else (start, end)
    yield Decision.unconditional(own, despite="no_exemption")
    yield Decision.precondition(opposite)


@decides(DispenserSenderDecided)
async def _declare_submitter(context: HandlerContext[DispenserSenderDecided]) -> AsyncIterator[Decision]:
    message = context.message
    if existing := await dispensers.get(context.tx, message.dispenser):
        severity = NO_WITHDRAWAL if message.is_allowed else WITHDRAWAL
        yield Decision(_name_submitter(existing.dispenser, message.sender), severity)


async def record_submitter_command(
    tx: Transaction, sender: str, keys: Iterable[str], *, is_allowed: bool, now: datetime
) -> None:
    """Store that an operator has allowed or stopped a sender's reports for these dispensers."""
    severity = NO_WITHDRAWAL if is_allowed else WITHDRAWAL
    command = "pmp publishers add" if is_allowed else "pmp publishers remove"
    await decisions.put_command(tx, {_name_submitter(key, sender): severity for key in keys}, command, now=now)


@decides(DispenserSenderContactSet)
async def _declare_sender_contact(context: HandlerContext[DispenserSenderContactSet]) -> AsyncIterator[Decision]:
    yield Decision(Subject("sender contact", context.message.sender))


@decides(ImportDispensers)
async def _declare_imported(context: HandlerContext[ImportDispensers]) -> AsyncIterator[Decision]:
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
