"""Keep the register of dispensers, with their exemptions (rules 40 to 43, 61)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from pydantic import JsonValue

from handlers.context import AnyContext, HandlerContext
from handlers.dispensing.contact_changes import refuse_own_contact, track_contacts
from handlers.dispensing.gaps import excuse_days
from handlers.outcomes import DONE, Defer, Done, Refuse
from handlers.registry import handles
from messages.dispenser import (
    DispenserChanged,
    DispenserClosed,
    DispenserExemptionDeclared,
    DispenserExemptionEnded,
    DispenserRegistered,
)
from messages.message import normalise_address
from store.dispensing import dispensers, publishers, submissions
from store.dispensing.dispensers import Dispenser

UNKNOWN = Defer("dispenser_unknown", "No dispenser of this number is registered.")


@handles(DispenserRegistered)
async def registered(context: HandlerContext[DispenserRegistered]) -> Done:
    """Store the dispenser and its numbers. From now on it must report through its submitters (rules 40, 41, 61)."""
    message = context.message
    holders = await _holders(context)
    if message.is_new and holders:
        raise _taken(next(iter(holders)))
    if len({holder.dispenser for holder in holders.values()}) > 1:
        raise Refuse("number_taken", "Its numbers belong to more than one registered dispenser.", field="dea")
    known = next(iter(holders.values()), None)
    key = await _new_key(context) if known is None else known.dispenser
    submitters = tuple(dict.fromkeys((*message.submitters, *await publishers.added_for(context.tx, key))))
    dispenser = replace(_particulars(message, key, known), submitters=submitters)
    await refuse_own_contact(context, dispenser)
    async with track_contacts(context, [key], administrator=message.administrator):
        await dispensers.register(context.tx, dispenser, on=context.today, seq=context.seq)
        brings = await _finish(context, dispenser, known)
    result: dict[str, JsonValue] = {"dispenser": key}
    if not submitters:
        result["warning"] = (
            "Nobody may report for this dispenser: name its broker users in the field submitters (rule 61)."
        )
    return Done(result, brings=brings)


@handles(DispenserChanged)
async def _changed(context: HandlerContext[DispenserChanged]) -> Done:
    """Store new particulars of a dispenser. Who may report for it stays as it is."""
    known = await dispensers.get(context.tx, context.message.dispenser)
    if known is None:
        raise UNKNOWN
    for field, holder in (await _holders(context)).items():
        if holder.dispenser != known.dispenser:
            raise _taken(field)
    dispenser = _particulars(context.message, known.dispenser, known)
    await refuse_own_contact(context, dispenser)
    async with track_contacts(context, [known.dispenser], administrator=context.message.administrator):
        if context.message.reopens:
            await dispensers.register(context.tx, dispenser, on=context.today, seq=context.seq)
            await dispensers.cancel_closing(context.tx, known.dispenser)
        else:
            await dispensers.change(context.tx, dispenser, seq=context.seq)
        brings = await _finish(context, dispenser, known)
    return Done(brings=brings)


def _numbers(message: DispenserRegistered | DispenserChanged) -> Mapping[str, str]:
    return {field: number for field in ("dea", "npi", "ncpdp") if (number := getattr(message, field))}


async def _holders(context: AnyContext) -> Mapping[str, Dispenser]:
    """Return the registered dispensers that have the numbers of the message, by its fields."""
    numbers = _numbers(context.message)
    known = await dispensers.by_number(context.tx, numbers.values()) or {}
    return {field: known[number] for field, number in numbers.items() if number in known}


def _taken(field: str) -> Refuse:
    return Refuse("number_taken", "This number belongs to another registered dispenser.", field=field)


async def _new_key(context: HandlerContext[DispenserRegistered]) -> str:
    """Return the key for a dispenser of unknown numbers. One that ``is_new`` must not replace their former holder."""
    numbers = _numbers(context.message)
    for number in numbers.values():
        if not (context.message.is_new and await dispensers.is_key(context.tx, number)):
            return number
    raise _taken(next(iter(numbers)))


def _particulars(message: DispenserRegistered | DispenserChanged, key: str, known: Dispenser | None) -> Dispenser:
    """Return the dispenser as the message describes it, with its present submitters."""
    further = message.further_contacts
    if further is None:
        further = known.further_contacts if known else ()
    return Dispenser(
        dispenser=key,
        name=message.name,
        kind=message.dispenser_kind,
        facility=message.facility or "",
        dea=message.dea or "",
        npi=message.npi or "",
        ncpdp=message.ncpdp or "",
        contact_email=message.contact_email,
        further_contacts=further,
        contact_phone=message.contact_phone or "",
        submitters=known.submitters if known else (),
    )


async def _finish(context: AnyContext, dispenser: Dispenser, before: Dispenser | None) -> tuple[str, ...]:
    """Store the further contacts and tell the new ones. Return what waiting messages need."""
    message = context.message
    if message.further_contacts is not None:
        await dispensers.set_further_contacts(context.tx, dispenser)
    # Systems that copy a whole register here send neither field, and must not cause an e-mail to every pharmacy.
    if message.administrator or message.further_contacts is not None:
        await _welcome(context, dispenser, before)
    context.publish("dispenser.registered", {"dispenser": dispenser.dispenser, "kind": dispenser.kind})
    return tuple(f"dispenser:{number}" for number in sorted({dispenser.dispenser, *dispenser.numbers}))


async def _welcome(context: AnyContext, dispenser: Dispenser, before: Dispenser | None) -> None:
    """Tell each new contact how to report, and ask for the records that the register kept out (check R21)."""
    told = {normalise_address(address) for address in (before.contacts if before else ())}
    addresses = [address for address in dispenser.contacts if normalise_address(address) not in told]
    if not addresses:
        return
    refused = [
        await submissions.ask_for_kept_out(context.tx, number, sender)
        for number in dispenser.numbers
        for sender in dispenser.submitters
    ]
    facts: dict[str, JsonValue] = {
        "pharmacy": dispenser.name,
        "report_days": context.policy.veterinarian_report_days if dispenser.kind == "veterinarian" else None,
        "refused_records": sum(refused),
    }
    for address in addresses:
        context.notify("submission.new_contact", address, facts)


@handles(DispenserExemptionDeclared)
async def exemption_declared(context: HandlerContext[DispenserExemptionDeclared]) -> Done:
    """Store an exemption. The dispenser need not report in that time, but may (rules 42, 43)."""
    message = context.message
    known = await dispensers.get(context.tx, message.dispenser)
    if known is None:
        raise UNKNOWN
    await dispensers.exempt(
        context.tx,
        known.dispenser,
        reason=message.exemption,
        from_on=message.from_on,
        to_on=message.to_on,
        seq=context.seq,
    )
    if message.exemption == "temporarily_closed" and message.to_on is not None:
        # Only a closing means that nothing was dispensed. After any other exemption, the fills are still unknown.
        await excuse_days(context, known, (message.from_on, message.to_on))
    context.publish("dispenser.exemption_declared", {"dispenser": known.dispenser, "exemption": message.exemption})
    return DONE


@handles(DispenserExemptionEnded)
async def exemption_ended(context: HandlerContext[DispenserExemptionEnded]) -> Done:
    """End an exemption. The dispenser must report what it dispenses after that day."""
    known = await dispensers.get(context.tx, context.message.dispenser)
    if known is None:
        raise UNKNOWN
    if not await dispensers.end_exemption(context.tx, known.dispenser, ended_on=context.message.ended_on):
        raise Refuse("no_exemption", "No exemption of this dispenser holds beyond that day.", field="ended_on")
    context.publish("dispenser.exemption_ended", {"dispenser": known.dispenser})
    return DONE


@handles(DispenserClosed)
async def closed(context: HandlerContext[DispenserClosed]) -> Done:
    """Close a dispenser. It must report up to that day (rule 42)."""
    known = await dispensers.get(context.tx, context.message.dispenser)
    if known is None:
        raise UNKNOWN
    closed_on, stops_reminders = context.message.closed_on, context.message.stops_reminders
    if stops_reminders and closed_on > context.today:
        raise Refuse("in_the_future", "Reminders can stop only when the dispenser has closed.", field="closed_on")
    if not await dispensers.close(
        context.tx,
        known.dispenser,
        closed_on=closed_on,
        today=context.today,
        corrects=context.message.administrator is not None,
        stops_reminders=stops_reminders,
    ):
        raise Refuse("closed_before", "The dispenser has closed before.", field="dispenser")
    context.publish("dispenser.closed", {"dispenser": known.dispenser, "closed_on": closed_on.isoformat()})
    return DONE
