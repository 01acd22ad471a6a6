"""Remember which values of a registered dispenser a person or message has changed, so that no import undoes that (rule 130).

The column ``edited_values`` lists them by the names of their columns, such as ``contact_email``. A removed submitter or contact
is listed with its name, as in ``submitters:gateway``. Nothing ever leaves the list, because an old file can
be imported at any time.
"""

import json
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from typing import Final

from messages.message import normalize_address
from store.contract import Row, Transaction

_COLUMNS: Final = ("name", "kind", "facility", "dea", "npi", "ncpdp", "contact_phone", "closed_weekdays", "closed_on")
"""The columns in which any difference is a change."""


def name_submitter(sender: str) -> str:
    """Return the item that says that this submitter was removed."""
    return f"submitters:{sender}"


def name_contact(address: str) -> str:
    """Return the item that says that this contact was removed."""
    return f"contacts:{normalize_address(address)}"


async def lock(tx: Transaction, dispenser: str) -> frozenset[str]:
    """Return the edited values of a dispenser, and let no other transaction change its entry until this one ends."""
    (entry,) = await tx.rows("edited_values.entry", dispenser=dispenser)
    return frozenset(json.loads(entry["edited_values"]))


async def add(tx: Transaction, dispenser: str, *items: str) -> None:
    """Record decisions about a dispenser, even if they only confirm what is stored."""
    known = await lock(tx, dispenser)
    if not known.issuperset(items):
        await tx.run("edited_values.set", dispenser=dispenser, edited_values=sorted(known.union(items)))


@asynccontextmanager
async def track(tx: Transaction, dispenser: str) -> AsyncIterator[None]:
    """Record the values that the block changes. A dispenser's first registration changes none."""
    before = await tx.row("edited_values.entry", dispenser=dispenser)
    yield
    if before is not None:
        (after,) = await tx.rows("edited_values.entry", dispenser=dispenser)
        await add(tx, dispenser, *_list_differences(before, after))


def _list_differences(before: Row, after: Row) -> Iterator[str]:
    yield from (column for column in _COLUMNS if before[column] != after[column])
    if normalize_address(before["contact_email"]) != normalize_address(after["contact_email"]):
        yield "contact_email"
    yield from _name_members(before) - _name_members(after)


def _name_members(entry: Row) -> set[str]:
    submitters = map(name_submitter, json.loads(entry["submitters"]))
    contacts = map(name_contact, json.loads(entry["further_contacts"]))
    return {*submitters, *contacts}
