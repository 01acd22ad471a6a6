"""Find the access that a message about a pharmacy's registry entry would end, without applying it (rules 61, 98)."""

from collections.abc import Iterator
from typing import NamedTuple

from handlers.context import AnyContext
from handlers.dispensing.registry.entry_numbers import list_numbers
from handlers.ordering.dispensers import find_holder
from handlers.ordering.ordering import leave_out_superseded
from messages.dispenser import DispenserChanged, DispenserExemptionDeclared, DispenserRegistered
from messages.import_ import ImportDispensers
from messages.message import normalize_address
from store.contract import Transaction
from store.dispensing import dispensers, number_holders, publishers, treatment_statuses
from store.dispensing.dispensers import Dispenser
from store.dispensing.treatment_statuses import PROGRAM


class RemainingAccess(NamedTuple):
    """Who can still do what, and how an administrator ends that."""

    description: str
    remedy: str


async def list_entry_access(context: AnyContext) -> list[RemainingAccess]:
    """Return what a replay of a registration or a change would still end."""
    tx = context.tx
    message: DispenserRegistered | DispenserChanged = (await leave_out_superseded(context)).message
    numbers = [number for number in (message.dea, message.npi, message.ncpdp) if number]
    if isinstance(message, DispenserChanged):
        pharmacy = await dispensers.get(tx, message.dispenser)
        can_apply = pharmacy is not None
    else:
        pharmacy = await find_holder(tx, numbers)
        can_apply = pharmacy is None or not message.is_new
    if not can_apply:
        return []
    access = await _list_visible_fills(tx, message.name, numbers) if message.facility == PROGRAM else []
    if pharmacy is not None:
        access += _iter_dropped_contacts(message, pharmacy)
    if pharmacy is not None and isinstance(message, DispenserRegistered) and message.submitters is not None:
        kept = {*message.submitters, *await publishers.load_dispenser_publishers(tx, pharmacy.dispenser)}
        access += [describe_submitter(sender, pharmacy) for sender in pharmacy.submitters if sender not in kept]
    return access


async def list_exemption_access(tx: Transaction, message: DispenserExemptionDeclared) -> list[RemainingAccess]:
    """Return the access that a treatment program's exemption would end."""
    pharmacy = await dispensers.get(tx, message.dispenser)
    if pharmacy is None or message.exemption != "treatment":
        return []
    return await _list_visible_fills(tx, pharmacy.name, list(pharmacy.current_numbers))


async def list_import_access(tx: Transaction, message: ImportDispensers) -> list[RemainingAccess]:
    """Return the access that the rows of treatment programs would end. An import overrules no administrator's denial."""
    access = []
    for row in message.rows:
        if row.facility != PROGRAM and row.exemption != "treatment":
            continue
        numbers = list_numbers(row)
        pharmacy = await find_holder(tx, numbers)
        if pharmacy is None or await treatment_statuses.load_status(tx, pharmacy.dispenser) != "denied":
            access += await _list_visible_fills(tx, row.name, numbers)
    return list(dict.fromkeys(access))  # A dispenser has one row for each exemption.


def describe_submitter(sender: str, pharmacy: Dispenser) -> RemainingAccess:
    """Return the access of a data submitter."""
    return RemainingAccess(
        f"The data submitter {sender} can still report for {_name(pharmacy)}", "remove that submitter"
    )


def _iter_dropped_contacts(
    message: DispenserRegistered | DispenserChanged, pharmacy: Dispenser
) -> Iterator[RemainingAccess]:
    further = pharmacy.further_contacts if message.further_contacts is None else message.further_contacts
    kept = {normalize_address(address) for address in (message.contact_email, *further)}
    for address in pharmacy.contacts:
        if normalize_address(address) not in kept:
            yield RemainingAccess(f"The contact {address} can still act for {_name(pharmacy)}", "remove that contact")


async def _list_visible_fills(tx: Transaction, name: str, numbers: list[str]) -> list[RemainingAccess]:
    hidden_numbers = await number_holders.find_treatment_numbers(tx, numbers)
    visible_numbers = [number for number in numbers if number not in hidden_numbers]
    if not visible_numbers:
        return []
    description = f"Law enforcement can still see the fills of {name} ({visible_numbers[0]})"
    return [RemainingAccess(description, "enter that dispenser in the registry as an opioid treatment program")]


def _name(pharmacy: Dispenser) -> str:
    return f"{pharmacy.name} ({pharmacy.numbers[0]})"
