"""Check the DEA, NPI and NCPDP numbers of a message that registers or changes a dispenser (rule 48).

A number belongs to at most one entry at a time, which is its *holder*. A number that an entry has given up is a *former* number.
It identifies that entry until another one registers it.
"""

from collections.abc import Mapping

from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Refuse
from messages.dispenser import DispenserChanged, DispenserRegistered
from store.dispensing import dispensers, number_holders
from store.dispensing.dispensers import Dispenser


def get_numbers_by_field(message: DispenserRegistered | DispenserChanged) -> Mapping[str, str]:
    """Return the numbers that a message has, in the order ``dea``, ``npi``, ``ncpdp``."""
    return {field: number for field in ("dea", "npi", "ncpdp") if (number := getattr(message, field))}


async def find_entry_to_replace(context: HandlerContext[DispenserRegistered]) -> Dispenser | None:
    """Return the entry that has a registration's numbers, if any. With ``is_new``, the message must create one instead."""
    holders = await _find_number_holders(context)
    if context.message.is_new and holders:
        raise _refuse_taken_number(next(iter(holders)))
    if len({holder.dispenser for holder in holders.values()}) > 1:
        raise Refuse("number_taken", "These identifiers belong to more than one registered dispenser.", field="dea")
    entry = next(iter(holders.values())) if holders else await _find_by_former_numbers(context)
    if entry is not None and entry.dea and entry.dea != context.message.dea:
        text = (
            "This number belongs to a dispenser whose DEA number is not in the message. To update that dispenser, send its DEA "
            "number in dea. Register another site without the shared NPI and NCPDP number. After a sale, use dispenser.changed."
        )
        raise Refuse("number_taken", text, field=next(iter(holders), "dea") if context.message.dea else "dea")
    return entry


async def _find_number_holders(context: AnyContext) -> Mapping[str, Dispenser]:
    """Return the registered dispensers that have the numbers of the message now, by its fields."""
    numbers = get_numbers_by_field(context.message)
    register = await dispensers.load_by_number(context.tx, numbers.values()) or {}
    holders = {number: holder for number, holder in register.items() if number in holder.current_numbers}
    return {field: holders[number] for field, number in numbers.items() if number in holders}


async def _find_by_former_numbers(context: HandlerContext[DispenserRegistered]) -> Dispenser | None:
    """Return the dispenser that had all of the message's numbers. A single number may be another dispenser's by now."""
    first, *others = get_numbers_by_field(context.message).values()
    if context.message.is_new or not others:
        return None
    former_holder = await dispensers.get(context.tx, first)
    return former_holder if former_holder and set(others) <= set(former_holder.former_numbers) else None


async def choose_key(context: HandlerContext[DispenserRegistered]) -> str:
    """Return the key for a dispenser whose numbers nobody has now."""
    numbers = get_numbers_by_field(context.message)
    key = await dispensers.choose_key(context.tx, list(numbers.values()), seq=context.seq)
    field, number = next(iter(numbers.items()))
    # All of its numbers are those under which others were first registered, so it may well be one of them.
    if context.message.is_new and key not in numbers.values() and await dispensers.get(context.tx, number):
        text = (
            "This is a former number of another registered dispenser. If this is a different dispenser, enter one of its "
            "other numbers too, or first mark the number as wrong in the other dispenser's entry."
        )
        raise Refuse("number_taken", text, field=field)
    return key


async def describe_former_holder(context: HandlerContext[DispenserRegistered]) -> str:
    """Return a warning if a new entry has a number that another dispenser has given up, or else an empty text."""
    if context.message.is_new:
        return ""
    for number in get_numbers_by_field(context.message).values():
        if former_holder := await dispensers.get(context.tx, number):
            return (
                f"{number} is a former number of the dispenser {dispensers.choose_public_number(former_holder)}, and now "
                "belongs to a second entry. If they are one dispenser, close the new entry, and use dispenser.changed."
            )
    return ""


async def refuse_numbers_of_others(context: HandlerContext[DispenserChanged], dispenser: Dispenser) -> None:
    """Refuse a change that would give a dispenser a number that another one has now."""
    for field, holder in (await _find_number_holders(context)).items():
        if holder.dispenser != dispenser.dispenser:
            raise _refuse_taken_number(field)


async def check_wrong_numbers(context: HandlerContext[DispenserChanged], before: Dispenser, after: Dispenser) -> None:
    """Refuse to mark a number as a mistake, unless the dispenser has given it up and has no active records under it."""
    message = context.message
    given_up = {*before.numbers, *before.shared_numbers}.difference(after.current_numbers)
    if not given_up.issuperset(message.wrong_numbers):
        text = "Only a former number of this dispenser, or one that this change replaces, can be marked as wrong."
        raise Refuse("not_a_former_number", text, field="wrong_numbers")
    for number in message.wrong_numbers:
        # No void could reach those records afterward, and a treatment program's would no longer be hidden.
        if await number_holders.has_active_records(context.tx, number, before.dispenser):
            text = (
                f"This dispenser has active records under {number}. If that number really was a mistake, the dispenser must "
                "void those records first, and resend them after this change."
            )
            raise Refuse("number_has_records", text, field="wrong_numbers")


def _refuse_taken_number(field: str) -> Refuse:
    return Refuse("number_taken", "This number belongs to another registered dispenser.", field=field)
