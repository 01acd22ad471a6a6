"""Store which contacts' addresses an account has left, and what administrators have confirmed about them (rule 61).

Both belong to the address, and so apply to all pharmacies that have it as a contact.

A *holder* is an account that has the address, or once had it. Its *situation* is a text that is only ever compared, such as
"suspended, barred, since …". A confirmation applies for as long as the holder's situation stays the same.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import date, datetime
from typing import Final

from messages.message import normalize_address
from store.contract import Transaction, parse_optional_timestamp
from store.fields import read_one

MOVED_AWAY: Final = "moved away"
"""The confirmed situation of an account that has another address now. It no longer affects the mailbox."""


@dataclass(frozen=True, slots=True)
class Vacancy:
    """An account has moved away from a contact's address, and no administrator has confirmed the contact since."""

    moved_at: datetime | None
    """When it moved. It is None for a move before release 0.9.0, which leaves the mailbox the access that it had."""


async def load_open_dispensers(tx: Transaction, today: date) -> Mapping[str, set[str]]:
    """Return the keys of the dispensers that have not closed, by the normalized address of each of their contacts."""
    keys_by_address = defaultdict(set)
    for row in await tx.rows("contact_access.of_open_dispensers", today=today):
        for address in filter(None, (row["contact_email"], *json.loads(row["further_contacts"]))):
            keys_by_address[normalize_address(address)].add(row["dispenser"])
    return keys_by_address


async def select_without_active_holder(tx: Transaction, addresses: Iterable[str]) -> list[str]:
    """Return those of these addresses, normalized, that an account may once have had, but no active account has now."""
    keys = sorted(set(map(normalize_address, addresses)))
    rows = await tx.rows("contact_access.without_active_holder", addresses=keys) if keys else ()
    return [row["address_key"] for row in rows]


async def find_last_loss(tx: Transaction, account_id: str) -> datetime | None:
    """Return when an account was last suspended, revoked or deactivated."""
    (row,) = await tx.rows("contact_access.last_loss", account_id=account_id)
    return parse_optional_timestamp(row["lost_at"])


async def get_vacancy(tx: Transaction, address: str) -> Vacancy | None:
    """Return the unconfirmed move away from an address, or None."""
    return await read_one(tx, Vacancy, "contact_access.vacancy", address_key=normalize_address(address))


async def put_vacancy(tx: Transaction, address: str, now: datetime) -> None:
    """Store that an account has moved away from a contact's address."""
    await tx.run("contact_access.put_vacancy", address_key=normalize_address(address), moved_at=now)


async def end_vacancy(tx: Transaction, address: str) -> None:
    """Store that a move away from an address needs no further attention."""
    await tx.run("contact_access.end_vacancy", address_key=normalize_address(address))


async def load_confirmations(tx: Transaction, address: str) -> Mapping[str, str]:
    """Return the confirmed situations of an address's current and former holders, by account ID."""
    rows = await tx.rows("contact_access.confirmations", address_key=normalize_address(address))
    return {row["account_id"]: row["situation"] for row in rows}


async def confirm(tx: Transaction, address: str, account_id: str, situation: str) -> None:
    """Store that an address stays a contact despite this situation of one of its holders."""
    await tx.run(
        "contact_access.confirm", address_key=normalize_address(address), account_id=account_id, situation=situation
    )


async def end_confirmation(tx: Transaction, address: str, account_id: str) -> None:
    """Store that what was confirmed about one holder of an address no longer applies."""
    await tx.run("contact_access.end_confirmation", address_key=normalize_address(address), account_id=account_id)
