"""List the numbers by which a message or an imported row names a dispenser."""

from messages.dispenser import DispenserRegistered
from messages.import_ import ImportedDispenser


def list_numbers(entry: DispenserRegistered | ImportedDispenser) -> list[str]:
    """Return those of an entry's DEA, NPI and NCPDP numbers that it has, in this order."""
    return [number for number in (entry.dea, entry.npi, entry.ncpdp) if number]
