"""Define the sale of a dispenser, for the workers and for the portal's questions (rule 43)."""

from collections.abc import Collection
from typing import Final, Protocol

_DEA_LENGTH: Final = 9
"""An NPI and an NCPDP number have other lengths."""


class Entry(Protocol):
    """An entry of the register, as the store or a list has it."""

    @property
    def dea(self) -> str | None:
        """Return its DEA number, if it has one."""

    @property
    def former_numbers(self) -> Collection[str]:
        """Return the numbers that it has given up."""


def is_sale(entry: Entry, new_dea: str | None, wrong_numbers: Collection[str] = ()) -> bool:
    """Return whether a DEA number that an entry never had follows another one, which was not merely mistyped."""
    former = {number for number in entry.former_numbers if len(number) == _DEA_LENGTH}
    replaced = {entry.dea} if entry.dea else former
    return bool(new_dea) and new_dea not in (entry.dea, *former) and bool(replaced.difference(wrong_numbers))


def ends_excuse(keeps: bool | None, *, is_sold: bool) -> bool:
    """Return whether a change ends a closure or the exemptions. If the message does not say, only a sale ends them."""
    return is_sold if keeps is None else not keeps
