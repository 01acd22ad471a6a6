"""Begin and end the protection of opioid treatment programs' records (rule 98).

``number_holders.find_treatment_numbers`` says which records are protected. A disclosure cannot be taken back, so any sign of a
program begins the protection, and only an explicit decision ends it. Until somebody decides, administrators have a task.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from handlers.dispensing.register_checks import PharmacyRegistration
from store.contract import Transaction
from store.dispensing import number_holders, treatment_statuses
from store.dispensing.dispensations import Content
from store.dispensing.dispensers import Dispenser
from store.dispensing.treatment_statuses import PROGRAM, TREATMENT_MARK, UNDECIDED


async def is_protected(tx: Transaction, numbers: Collection[str]) -> bool:
    """Return whether the records under any of these numbers are protected."""
    return bool(await number_holders.find_treatment_numbers(tx, numbers))


async def is_undecided(tx: Transaction, dispenser: Dispenser) -> bool:
    """Return whether a dispenser is protected only until an administrator decides whether it is a program."""
    return dispenser.facility != PROGRAM and await treatment_statuses.load_status(tx, dispenser.dispenser) in UNDECIDED


async def protect_exempt_dispenser(tx: Transaction, dispenser: str, reason: str) -> None:
    """Protect a dispenser whose new exemption is a treatment program's. The protection outlasts the exemption."""
    if reason == "treatment":
        await treatment_statuses.set_status(tx, dispenser, "exemption")


async def protect_records(tx: Transaction, runs: Iterable[tuple[PharmacyRegistration, Iterable[Content]]]) -> None:
    """Protect the senders of these records, and the unregistered numbers in them, if they are a program's."""
    dispensers = set()
    numbers = set()
    for source, contents in runs:
        stored_under = {
            content.dispenser for content in contents if source.is_program or TREATMENT_MARK in content.marks
        }
        if stored_under and source.known is not None:
            dispensers.add(source.known.dispenser)
            stored_under.difference_update(source.known.numbers, source.known.shared_numbers)
        numbers |= stored_under
    for dispenser in sorted(dispensers):
        await treatment_statuses.add_claim(tx, dispenser=dispenser)
    for number in sorted(numbers):
        await treatment_statuses.add_claim(tx, number=number)


async def apply_decision(
    tx: Transaction, facility: str | None, before: Dispenser | None, after: Dispenser, hidden_before: Collection[str]
) -> None:
    """Apply the facility type that a registry message has decided on, if any, after the entry has been stored.

    ``hidden_before`` has those of the dispenser's old and new numbers that were protected before the message.
    """
    if after.facility == PROGRAM:
        return
    if facility is None:
        if before is not None and before.facility == PROGRAM:
            await treatment_statuses.set_status(tx, after.dispenser, "omitted")
        return
    if before is not None and await is_undecided(tx, before):
        # A decision that comes with a sale is about the buyer, and says nothing about the seller's numbers.
        given_up = set(before.current_numbers) - set(after.current_numbers)
        for number in sorted(given_up.intersection(hidden_before)):
            await number_holders.keep_protected(tx, number, before.dispenser)
    if facility == "none" or hidden_before:
        await treatment_statuses.set_status(tx, after.dispenser, "denied")
