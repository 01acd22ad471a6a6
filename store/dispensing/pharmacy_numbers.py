"""Find a pharmacy by any number under which its records may be stored, and list those numbers (rule 48).

A record keeps the number under which it arrived. For example, a pharmacy that is registered with only its NPI reports with
that NPI and its DEA number. Its records are then stored under the DEA number, which the registry lacks.

A match says whose number it is, and not whether its records are protected. That depends on the number itself, so ask
``number_holders.find_treatment_numbers`` about the number under which a record arrived (rule 98).
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Literal, NamedTuple

from store.contract import Transaction
from store.dispensing import dispensers, number_holders, treatment_statuses
from store.dispensing.dispensers import Dispenser

NumberKind = Literal["current", "former", "unregistered"]
"""How a number belongs to a pharmacy:

- ``current``: Its entry has the number.
- ``former``: It has given the number up, and nobody has registered it since.
- ``unregistered``: No entry has the number, and the records under it came with the pharmacy's NPI or NCPDP number.
"""


class PharmacyMatch(NamedTuple):
    """The pharmacy that a number identifies, and how."""

    dispenser: Dispenser
    kind: NumberKind


async def find_pharmacies(tx: Transaction, numbers: Collection[str]) -> dict[str, PharmacyMatch]:
    """Return the pharmacy of each of these numbers that has one. A number's own entry wins.

    If all numbers are registered, or no pharmacy is, this costs no more statements than ``dispensers.load_by_number``.
    """
    register = await dispensers.load_by_number(tx, numbers)
    if register is None:
        return {}
    matches = {
        number: PharmacyMatch(dispenser, "current" if number in dispenser.current_numbers else "former")
        for number, dispenser in register.items()
    }
    if unregistered := set(numbers).difference(register):
        matches |= await _match_unregistered(tx, unregistered)
    return matches


async def load_entries(tx: Transaction, numbers: Collection[str]) -> dict[str, Dispenser]:
    """Do the same as ``find_pharmacies``, for a caller that treats all kinds of numbers alike."""
    return {number: match.dispenser for number, match in (await find_pharmacies(tx, numbers)).items()}


async def list_record_numbers(tx: Transaction, dispenser: Dispenser) -> list[str]:
    """Return the current, former and unregistered numbers that identify a pharmacy, in this order."""
    sites = await treatment_statuses.load_other_sites(tx, dispenser.dispenser)
    entries = await load_entries(tx, sites) if sites else {}
    unregistered = [number for number, entry in entries.items() if entry.dispenser == dispenser.dispenser]
    return [*dispenser.numbers, *sorted(unregistered)]


async def load_unregistered_numbers(tx: Transaction, keys: Collection[str]) -> dict[str, list[str]]:
    """Return the unregistered numbers of these pharmacies by their keys, even if no record under them is active."""
    rows = await tx.rows("pharmacy_numbers.reported", dispensers=sorted(keys)) if keys else ()
    matches = await find_pharmacies(tx, {row["number"] for row in rows}) if rows else {}
    numbers: dict[str, list[str]] = {}
    for number, match in sorted(matches.items()):
        if match.kind == "unregistered" and match.dispenser.dispenser in keys:
            numbers.setdefault(match.dispenser.dispenser, []).append(number)
    return numbers


async def load_all_aliases(tx: Transaction, numbers: Collection[str]) -> dict[str, Sequence[str]]:
    """Return the other numbers, of any kind, of these numbers' pharmacies. One that was never used may be left out."""
    aliases = dict(await number_holders.load_aliases(tx, numbers))
    entries = await load_entries(tx, numbers)
    unregistered = await load_unregistered_numbers(tx, {entry.dispenser for entry in entries.values()})
    for number, entry in entries.items():
        if entry.dispenser in unregistered:
            aliases[number] = [alias for alias in (*entry.numbers, *unregistered[entry.dispenser]) if alias != number]
    return aliases


def map_to_registered_numbers(numbers: Collection[str], entries: Mapping[str, Dispenser]) -> dict[str, str]:
    """Return for each number a current one of its entry, for statements that know only the registry. Without one, it stays."""
    return {number: entries[number].numbers[0] if number in entries else number for number in numbers}


async def _match_unregistered(tx: Transaction, numbers: Collection[str]) -> Mapping[str, PharmacyMatch]:
    registered_numbers: dict[str, str] = {}
    for row in await tx.rows("pharmacy_numbers.senders", numbers=sorted(numbers)):
        registered_numbers.setdefault(row["number"], row["registered_number"])
    if not registered_numbers:
        return {}
    register = await dispensers.load_by_number(tx, set(registered_numbers.values())) or {}
    senders = {number: register[known] for number, known in registered_numbers.items() if known in register}
    # The sites of a treatment program often share an NPI, so a second DEA number is another site, and not a sale.
    second_numbers = [number for number, sender in senders.items() if sender.dea]
    program_sites = await number_holders.find_treatment_numbers(tx, second_numbers) if second_numbers else ()
    return {
        number: PharmacyMatch(sender, "unregistered")
        for number, sender in senders.items()
        if number not in program_sites
    }
