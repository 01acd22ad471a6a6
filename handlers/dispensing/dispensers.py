"""Keep the register of dispensers, with their exemptions (rules 40 to 43, 61)."""

from __future__ import annotations

from pydantic import JsonValue

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Defer, Done, Refuse
from handlers.registry import handles
from messages.dispenser import DispenserClosed, DispenserExemptionDeclared, DispenserExemptionEnded, DispenserRegistered
from store.dispensing import dispensers, publishers
from store.dispensing.dispensers import Dispenser

UNKNOWN = Defer("dispenser_unknown", "No dispenser of this number is registered.")


@handles(DispenserRegistered)
async def registered(context: HandlerContext[DispenserRegistered]) -> Done:
    """Store the dispenser and its numbers. From now on it must report through its submitters (rules 40, 41, 61)."""
    message = context.message
    numbers = [number for number in (message.dea, message.npi, message.ncpdp) if number]
    owners = {known.dispenser for known in ((await dispensers.by_number(context.tx, numbers)) or {}).values()}
    if len(owners) > 1:
        raise Refuse("number_taken", "Its numbers belong to more than one registered dispenser.", field="dea")
    (dispenser,) = owners or {numbers[0]}
    submitters = tuple(dict.fromkeys((*message.submitters, *await publishers.added_for(context.tx, dispenser))))
    particulars = Dispenser(
        dispenser,
        message.name,
        message.dispenser_kind,
        message.facility or "",
        message.dea or "",
        message.npi or "",
        message.ncpdp or "",
        message.contact_email,
        submitters,
        message.contact_phone or "",
    )
    await dispensers.register(context.tx, particulars, on=context.today, seq=context.seq)
    context.publish("dispenser.registered", {"dispenser": dispenser, "kind": message.dispenser_kind})
    result: dict[str, JsonValue] = {"dispenser": dispenser}
    if not submitters:
        result["warning"] = (
            "Nobody may report for this dispenser: name its broker users in the field submitters (rule 61)."
        )
    return Done(result, brings=tuple(f"dispenser:{number}" for number in sorted({dispenser, *numbers})))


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
    closed_on = context.message.closed_on
    if not await dispensers.close(context.tx, known.dispenser, closed_on=closed_on, today=context.today):
        raise Refuse("closed_before", "The dispenser has closed before.", field="dispenser")
    context.publish("dispenser.closed", {"dispenser": known.dispenser, "closed_on": closed_on.isoformat()})
    return DONE
