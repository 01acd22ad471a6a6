"""Maintain the register of dispensers and their exemptions from reporting (rules 40 to 43, 61)."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from datetime import date, timedelta

from pydantic import JsonValue

from handlers.context import AnyContext, HandlerContext
from handlers.dispensing.contact_access import ContactAdvice, confirm_contact
from handlers.dispensing.contact_changes import refuse_own_address, refuse_own_contact, track_contacts
from handlers.dispensing.gaps import (
    keep_days_before_closing,
    restore_gaps,
    restore_gaps_of_former_veterinarian,
    restore_gaps_of_wrong_entry,
    update_gaps,
)
from handlers.dispensing.revealed_fills import describe_revealed_fills, find_hidden_numbers
from handlers.dispensing.treatment_programs import (
    apply_decision,
    follow_program,
    is_protected,
    is_undecided,
    protect_exempt_dispenser,
)
from handlers.outcomes import DONE, Defer, Done, Refuse
from handlers.program.dates import format_long_date
from handlers.registry import handles
from messages.dispenser import (
    WEEKDAYS,
    DispenserChanged,
    DispenserClosed,
    DispenserExemptionDeclared,
    DispenserExemptionEnded,
    DispenserRegistered,
    Weekday,
)
from messages.message import normalize_address
from store.dispensing import dispensers, number_holders, publishers, reported_days, submissions
from store.dispensing.dispensers import Dispenser
from store.dispensing.treatment_statuses import PROGRAM

UNKNOWN = Defer("dispenser_unknown", "No dispenser is registered with this number.")
_DAY = timedelta(days=1)
_UNDECIDED_WARNING = (
    "This dispenser may be an opioid treatment program, so its fills stay hidden from law enforcement until that is decided. "
    "Set the facility type to opioid treatment program, to another type, or to none."
)
_SAME_TYPE_ADVICE = (
    "A registration, or a repeated type, decides nothing unless the message sets keeps_protection to false."
)


@handles(DispenserRegistered)
async def registered(context: HandlerContext[DispenserRegistered]) -> Done:
    """Store the dispenser and its numbers. From now on it must report through its submitters (rules 40, 41, 61)."""
    message = context.message
    holders = await _find_number_holders(context)  # The keys are the field names "dea", "npi" and "ncpdp".
    # With ``is_new``, the message must create a dispenser. Otherwise it updates the one that has its numbers, if any.
    if message.is_new and holders:
        raise _refuse_taken_number(next(iter(holders)))
    if len({holder.dispenser for holder in holders.values()}) > 1:
        raise Refuse("number_taken", "These identifiers belong to more than one registered dispenser.", field="dea")
    existing = next(iter(holders.values()), None) or await _find_by_former_numbers(context)
    await _refuse_second_site(context, holders)
    key = await _choose_key(context) if existing is None else existing.dispenser
    warnings = [await _describe_former_holder(context) if existing is None else ""]
    # Keep the submitters that were added with ``pmp publishers add``, because the message does not list them.
    added_submitters = await publishers.load_dispenser_publishers(context.tx, key)
    submitters = tuple(dict.fromkeys((*message.submitters, *added_submitters)))
    dispenser = replace(_build_dispenser(message, key, existing), submitters=submitters)
    await refuse_own_contact(context, dispenser)  # Administrators may not add themselves as contacts.
    hidden = await _find_hidden_numbers(context, existing)
    histories = await dispensers.lock_histories(context.tx, [key] if existing else ())
    # ``track_contacts`` records how the block changes the contacts, and notifies the previous ones.
    async with track_contacts(context, [key], administrator=message.administrator):
        await dispensers.register_dispenser(context.tx, dispenser, on=context.today, seq=context.seq)
        brings = await _announce_registration(context, dispenser, existing)
    if before := histories.get(key):
        await keep_days_before_closing(context, dispenser, before)
    await restore_gaps_of_former_veterinarian(context, dispenser, existing)
    result: dict[str, JsonValue] = {"dispenser": dispensers.choose_public_number(dispenser)}
    warnings.append(await _update_protection(context, existing, dispenser, hidden))
    if not submitters:
        warnings.append(
            "No submitter is authorized to report for this dispenser. List its broker users in the submitters field (rule 61)."
        )
    if any(warnings):
        result["warning"] = " ".join(filter(None, warnings))
    return Done(result, brings=brings)


@handles(DispenserChanged)
async def _changed(context: HandlerContext[DispenserChanged]) -> Done:
    """Store new particulars of a dispenser. Who may report for it stays as it is."""
    existing = await dispensers.get(context.tx, context.message.dispenser)
    if existing is None:
        raise UNKNOWN
    for field, holder in (await _find_number_holders(context)).items():
        if holder.dispenser != existing.dispenser:
            raise _refuse_taken_number(field)
    dispenser = _build_dispenser(context.message, existing.dispenser, existing)
    await refuse_own_contact(context, dispenser)
    await _check_confirmed_contacts(context, dispenser)
    (before,) = (await dispensers.lock_histories(context.tx, [existing.dispenser])).values()
    await _check_wrong_numbers(context, existing, dispenser)
    hidden = await _find_hidden_numbers(context, existing)
    async with track_contacts(context, [existing.dispenser], administrator=context.message.administrator):
        if context.message.reopens:
            if context.message.was_mistake:  # The dispenser then does not start again from today.
                await dispensers.cancel_closing(context.tx, existing.dispenser)
            await dispensers.register_dispenser(context.tx, dispenser, on=context.today, seq=context.seq)
            await dispensers.cancel_closing(context.tx, existing.dispenser)
        else:
            await dispensers.change(context.tx, dispenser, seq=context.seq)
        for address in context.message.confirmed_contacts or ():
            await confirm_contact(context, address)
        for number in context.message.wrong_numbers:
            await number_holders.erase_number(context.tx, number, existing.dispenser)
        brings = await _announce_registration(context, dispenser, existing)
    await keep_days_before_closing(context, dispenser, before)
    await restore_gaps_of_former_veterinarian(context, dispenser, existing)
    if context.message.was_mistake:
        await restore_gaps_of_wrong_entry(context, dispenser, before, is_reopened=context.message.reopens)
    await update_gaps(context, dispenser)
    warning = await _update_protection(context, existing, dispenser, hidden)
    return Done({"warning": warning} if warning else None, brings=brings)


async def _refuse_second_site(context: HandlerContext[DispenserRegistered], holders: Mapping[str, Dispenser]) -> None:
    """Keep a treatment program's second site from replacing the entry that has their shared NPI (rule 48)."""
    message = context.message
    holder = holders.get("npi")
    if holder is None or not (holder.dea and message.dea) or holder.dea == message.dea:
        return
    if message.facility == PROGRAM or await is_protected(context.tx, [holder.dea]):
        text = (
            "This NPI belongs to a dispenser with another DEA number. Register another site of a treatment program without "
            "the shared NPI. After a sale, change the existing entry with dispenser.changed."
        )
        raise Refuse("number_taken", text, field="npi")


async def _find_hidden_numbers(context: AnyContext, existing: Dispenser | None) -> set[str]:
    """Return the protected ones among the numbers that the dispenser has before or after the message."""
    in_entry = await find_hidden_numbers(context.tx, [existing] if existing else [])
    in_message = await number_holders.find_treatment_numbers(context.tx, _list_numbers(context.message).values())
    return in_message.union(*in_entry.values())


async def _update_protection(
    context: AnyContext, before: Dispenser | None, after: Dispenser, hidden_before: Collection[str]
) -> str:
    """Apply what the message says about being a treatment program, and return a warning or an empty text (rule 98)."""
    message = context.message
    await apply_decision(context.tx, message, before, after, hidden_before)
    await follow_program(context.tx, after)
    if await is_undecided(context.tx, after):
        is_repeated = message.facility is not None and message.keeps_protection is None
        return f"{_UNDECIDED_WARNING} {_SAME_TYPE_ADVICE}" if is_repeated else _UNDECIDED_WARNING
    return await describe_revealed_fills(context.tx, after.dispenser, hidden_before)


async def _check_confirmed_contacts(context: HandlerContext[DispenserChanged], dispenser: Dispenser) -> None:
    contacts = set(map(normalize_address, dispenser.contacts))
    for address in context.message.confirmed_contacts or ():
        if normalize_address(address) not in contacts:
            text = "Only an address that remains one of this dispenser's contacts can be confirmed."
            raise Refuse("not_a_contact", text, field="confirmed_contacts")
        await refuse_own_address(context, address, field="confirmed_contacts")


async def _check_wrong_numbers(context: HandlerContext[DispenserChanged], before: Dispenser, after: Dispenser) -> None:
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


def _list_numbers(message: DispenserRegistered | DispenserChanged) -> Mapping[str, str]:
    return {field: number for field in ("dea", "npi", "ncpdp") if (number := getattr(message, field))}


async def _find_number_holders(context: AnyContext) -> Mapping[str, Dispenser]:
    """Return the registered dispensers that have the numbers of the message now, by its fields."""
    numbers = _list_numbers(context.message)
    register = await dispensers.load_by_number(context.tx, numbers.values()) or {}
    holders = {number: holder for number, holder in register.items() if number in holder.current_numbers}
    return {field: holders[number] for field, number in numbers.items() if number in holders}


async def _find_by_former_numbers(context: HandlerContext[DispenserRegistered]) -> Dispenser | None:
    """Return the dispenser that had all of the message's numbers. A single number may be another dispenser's by now."""
    first, *others = _list_numbers(context.message).values()
    if context.message.is_new or not others:
        return None
    former_holder = await dispensers.get(context.tx, first)
    return former_holder if former_holder and set(others) <= set(former_holder.former_numbers) else None


async def _describe_former_holder(context: HandlerContext[DispenserRegistered]) -> str:
    """Return a warning if a new entry has a number that another dispenser has given up, or else an empty text."""
    if context.message.is_new:
        return ""
    for number in _list_numbers(context.message).values():
        if former_holder := await dispensers.get(context.tx, number):
            return (
                f"{number} is a former number of the dispenser {dispensers.choose_public_number(former_holder)}, and now "
                "belongs to a second entry. If they are one dispenser, close the new entry, and use dispenser.changed."
            )
    return ""


def _refuse_taken_number(field: str) -> Refuse:
    return Refuse("number_taken", "This number belongs to another registered dispenser.", field=field)


async def _choose_key(context: HandlerContext[DispenserRegistered]) -> str:
    """Return the key for a dispenser whose numbers nobody has now."""
    numbers = _list_numbers(context.message)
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


def _build_dispenser(
    message: DispenserRegistered | DispenserChanged, key: str, existing: Dispenser | None
) -> Dispenser:
    """Return the dispenser as the message describes it, with its present submitters."""
    further = message.further_contacts
    if further is None:
        further = existing.further_contacts if existing else ()
    return Dispenser(
        dispenser=key,
        name=message.name,
        kind=message.dispenser_kind,
        facility="" if message.facility is None or message.facility == "none" else message.facility,
        dea=message.dea or "",
        npi=message.npi or "",
        ncpdp=message.ncpdp or "",
        contact_email=message.contact_email,
        further_contacts=further,
        contact_phone=message.contact_phone or "",
        submitters=existing.submitters if existing else (),
        closed_weekdays=choose_closed_weekdays(message.closed_weekdays, existing),
    )


def choose_closed_weekdays(names: Iterable[Weekday] | None, existing: Dispenser | None) -> tuple[int, ...]:
    """Return the numbers of the closed weekdays that a message names. If it omits them, the existing ones stay."""
    if names is None:
        return existing.closed_weekdays if existing else ()
    return tuple(sorted({WEEKDAYS.index(name) for name in names}))


async def _announce_registration(
    context: AnyContext, dispenser: Dispenser, before: Dispenser | None
) -> tuple[str, ...]:
    """Store the additional contacts and welcome the new ones. Return the keys that deferred messages wait for."""
    message = context.message
    if message.further_contacts is not None:
        await dispensers.set_additional_contacts(context.tx, dispenser)
    # Systems that copy a whole register here send neither field, and must not cause an email to every pharmacy.
    if message.administrator or message.further_contacts is not None:
        await _welcome_new_contacts(context, dispenser, before)
    context.publish("dispenser.registered", {**_identify(dispenser), "kind": dispenser.kind})
    return tuple(f"dispenser:{number}" for number in sorted({dispenser.dispenser, *dispenser.numbers}))


def _identify(dispenser: Dispenser) -> dict[str, JsonValue]:
    """Return the fields by which an event names a dispenser: its permanent key, and the number that replies use now."""
    return {"dispenser": dispenser.dispenser, "number": dispensers.choose_public_number(dispenser)}


async def _welcome_new_contacts(context: AnyContext, dispenser: Dispenser, before: Dispenser | None) -> None:
    """Tell each new contact how to report, and ask for the records that were rejected before the registration (check R21)."""
    previous_addresses = {normalize_address(address) for address in (before.contacts if before else ())}
    addresses = [address for address in dispenser.contacts if normalize_address(address) not in previous_addresses]
    if not addresses:
        return
    # Each call returns how many records were rejected for that number and sender.
    rejected_counts = [
        await submissions.record_resend_request(context.tx, number, sender)
        for number in dispenser.numbers
        for sender in dispenser.submitters
    ]
    variables: dict[str, JsonValue] = {
        "pharmacy": dispenser.name,
        "report_days": context.policy.veterinarian_report_days if dispenser.kind == "veterinarian" else None,
        "reportable_drugs": context.policy.reportable_drugs,
        "refused_records": sum(rejected_counts),
    }
    advice = await ContactAdvice.load(context, addresses)
    for address in addresses:
        context.notify("submission.new_contact", address, variables | advice.variables_for(address))


@handles(DispenserExemptionDeclared)
async def exemption_declared(context: HandlerContext[DispenserExemptionDeclared]) -> Done:
    """Store an exemption. The dispenser need not report in that time, but may (rules 42, 43)."""
    message = context.message
    existing = await dispensers.get(context.tx, message.dispenser)
    if existing is None:
        raise UNKNOWN
    if last_day := await find_contradicting_fill(context, existing, message.exemption, message.from_on, message.to_on):
        text = (
            f"This dispenser has reported fills as late as {format_long_date(last_day)}. An exemption for having nothing to "
            "report must start after that day."
        )
        raise Refuse("period_has_fills", text, field="from_on")
    await dispensers.exempt(
        context.tx,
        existing.dispenser,
        reason=message.exemption,
        from_on=message.from_on,
        to_on=message.to_on,
        seq=context.seq,
    )
    await protect_exempt_dispenser(context.tx, existing.dispenser, message.exemption)
    await update_gaps(context, existing)
    context.publish("dispenser.exemption_declared", {**_identify(existing), "exemption": message.exemption})
    return DONE


async def find_contradicting_fill(
    context: AnyContext, dispenser: Dispenser, reason: str, from_on: date, to_on: date | None
) -> date | None:
    """Return the last day with fills in a period for which a dispenser is said to have nothing to report (rule 43).

    Only a new fill ends that exemption, so it would hide the days that are missing after the stored ones.
    """
    if reason != dispensers.NOTHING_TO_REPORT:
        return None
    return await reported_days.find_last_day_with_fills(context.tx, dispenser.dispenser, from_on, to_on or date.max)


@handles(DispenserExemptionEnded)
async def exemption_ended(context: HandlerContext[DispenserExemptionEnded]) -> Done:
    """End all exemptions that last beyond a day. The dispenser must report what it dispenses after that day."""
    existing = await dispensers.get(context.tx, context.message.dispenser)
    if existing is None:
        raise UNKNOWN
    ended_on = context.message.ended_on
    if not await dispensers.end_exemption(context.tx, existing.dispenser, ended_on=ended_on):
        raise Refuse("no_exemption", "This dispenser has no exemption that extends beyond that date.", field="ended_on")
    for exemption in existing.exemptions:
        last_day = date.fromisoformat(exemption.to_on)
        if last_day > ended_on:
            await restore_gaps(context, existing, max(date.fromisoformat(exemption.from_on), ended_on + _DAY), last_day)
    context.publish("dispenser.exemption_ended", _identify(existing))
    return DONE


@handles(DispenserClosed)
async def closed(context: HandlerContext[DispenserClosed]) -> Done:
    """Close a dispenser. It must report up to that day (rule 42)."""
    existing = await dispensers.get(context.tx, context.message.dispenser)
    if existing is None:
        raise UNKNOWN
    closed_on = context.message.closed_on
    stops_reminders = context.message.stops_reminders
    if stops_reminders and closed_on > context.today:
        raise Refuse(
            "in_the_future", "Reminders cannot be stopped before the dispenser's closing date.", field="closed_on"
        )
    (before,) = (await dispensers.lock_histories(context.tx, [existing.dispenser])).values()
    if not await dispensers.close(
        context.tx,
        existing.dispenser,
        closed_on=closed_on,
        today=context.today,
        # Only an administrator may change the date of an earlier closing.
        corrects=context.message.administrator is not None,
        stops_reminders=stops_reminders,
    ):
        raise Refuse("closed_before", "This dispenser has already been closed.", field="dispenser")
    if before.closed_on is not None and before.closed_on < closed_on:
        await restore_gaps(context, existing, before.closed_on + _DAY, closed_on)
    await update_gaps(context, existing)
    context.publish("dispenser.closed", {**_identify(existing), "closed_on": closed_on.isoformat()})
    return DONE
