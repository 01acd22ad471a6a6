"""Find the holders of a CSP registration who have no account, and store when they were reminded to register (rule 5)."""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import date

from store.accounts.credentials import match_key
from store.contract import (
    Transaction,
)
from store.fields import build_from_row
from store.paging import SortColumn, paged


@dataclass(frozen=True, slots=True)
class UnregisteredHolder:
    """A holder of a CSP registration without an account (rule 5)."""

    number: str
    name: str
    email: str
    npi: str
    invited_on: date | None
    """When the holder was last reminded to register, or None."""
    invitation_count: int = 0


async def unregistered_holders(
    tx: Transaction, today: date, *, page: int = 500
) -> AsyncIterator[Sequence[UnregisteredHolder]]:
    """Yield holders of a valid CSP registration who have no account and no open registration (rule 5)."""
    # The license list often lacks the email address, or has another one than the applicant uses.
    applied_for = await list_applied_for(tx)
    after = {"after_number": SortColumn("number_key", starts_after="")}
    async for rows in paged(tx, "credentials.unregistered", page=page, after=after, today=today):
        yield [
            build_from_row(
                UnregisteredHolder, row, number=row["number_key"], name=row["holder_name"], email=row["holder_email"]
            )
            for row in rows
            if match_key("csp", row["number_key"]) not in applied_for
        ]


async def list_applied_for(tx: Transaction) -> set[str]:
    """Return the match keys of the CSP numbers on open registrations."""
    return {match_key("csp", row["number"]) for row in await tx.rows("credentials.applied_for") if row["number"]}


async def record_invitations(tx: Transaction, numbers: Sequence[str], today: date) -> None:
    """Store that these holders got a reminder today."""
    for number in numbers:
        await tx.run("credentials.invited", number_key=number, invited_on=today)
