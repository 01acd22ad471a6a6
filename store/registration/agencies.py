"""Store the lists of authorized staff that agencies send, and completed trainings (rules 8 and 9).

Some roles, such as law enforcement, require the person to be on their agency's current list. A person who was on an
earlier list but not on the current one is dropped, and an administrator then reviews their account.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import date, datetime

from messages.approval import ApprovalAgencyListReceived
from messages.message import normalize_address
from store.contract import Transaction
from store.fields import run_with_attribute_parameters
from store.paging import SortColumn, paged


@dataclass(frozen=True, slots=True)
class DelistedAccount:
    """An account whose holder is not on the agency's new list. An administrator checks it (rule 8)."""

    account_id: str
    agency: str
    dropped_on: date


def normalise_agency(name: str) -> str:
    """Return the form of an agency's name in which two names are compared, without regard to case and spaces."""
    return " ".join(name.split()).casefold()


async def get_list_date(tx: Transaction, agency: str) -> date | None:
    """Return the date of an agency's current list, or None if it never sent one."""
    row = await tx.row("agencies.last_list", agency_key=normalise_agency(agency))
    return None if row is None else date.fromisoformat(row["sent_on"])


async def replace_list(tx: Transaction, message: ApprovalAgencyListReceived, *, now: datetime, seq: int) -> None:
    """Replace an agency's list. People who are not on the new one are marked as dropped.

    ``seq`` is the inbox number of the message.
    """
    agency_key = normalise_agency(message.agency)
    sent_on = message.sent_on.isoformat()
    names_by_address = {normalize_address(person.email): person.name for person in message.persons}
    # The statement's other parameters are the message's fields of the same names.
    await run_with_attribute_parameters(
        tx,
        "agencies.insert_list",
        message,
        agency_key=agency_key,
        persons=len(names_by_address),
        recorded_by=message.administrator,
        received_at=now,
        seq=seq,
    )
    # Drop everyone first. Inserting the new list then reinstates those who are on it.
    await tx.run("agencies.drop_all", agency_key=agency_key, dropped_on=sent_on)
    rows = [(agency_key, address, name, sent_on) for address, name in names_by_address.items()]
    await tx.insert_all("agencies.list_person", rows)


async def is_listed(tx: Transaction, agency: str, email: str) -> bool:
    """Return whether an address is on the current list of this agency."""
    key = normalise_agency(agency)
    return await tx.row("agencies.is_listed", agency_key=key, email_key=normalize_address(email)) is not None


async def list_agencies(tx: Transaction, email: str) -> tuple[str, ...]:
    """Return the names of the agencies whose current lists have this address."""
    rows = await tx.rows("agencies.listing", email_key=normalize_address(email))
    return tuple(sorted(row["agency"] for row in rows))


async def delisted_accounts(tx: Transaction, *, page: int = 500) -> AsyncIterator[Sequence[DelistedAccount]]:
    """Yield accounts whose holders were on a list, but are on none now (rule 8)."""
    async for rows in paged(tx, "agencies.dropped", page=page, after={"after_no": SortColumn("no", starts_after=0)}):
        yield [DelistedAccount(row["account_id"], row["agency"], date.fromisoformat(row["dropped_on"])) for row in rows]


async def find_dropping_agency(tx: Transaction, email: str) -> str | None:
    """Return the agency that dropped this address, if the account still awaits an administrator's review, or None."""
    rows = await tx.rows("agencies.dropped_by", email_key=normalize_address(email))
    return min((row["agency"] for row in rows), default=None)


async def keep_account_open(tx: Transaction, email: str, today: date) -> bool:
    """Store that a dropped person's account stays open, until a list drops them again. Return False if none was dropped."""
    if await find_dropping_agency(tx, email) is None:
        return False
    await run_with_attribute_parameters(tx, "agencies.keep", email_key=normalize_address(email), kept_on=today)
    return True


async def record_training(tx: Transaction, registration_id: str, *, trained_on: date, by: str, now: datetime) -> bool:
    """Store a completed training. Return False if there is one already."""
    inserted = await run_with_attribute_parameters(
        tx, "agencies.train", registration_id=registration_id, recorded_by=by, trained_on=trained_on, recorded_at=now
    )
    return inserted == 1


async def is_trained(tx: Transaction, account_id: str) -> bool:
    """Return whether the holder of an account, or an applicant, completed the training."""
    return await tx.row("agencies.trained", registration_id=account_id) is not None
