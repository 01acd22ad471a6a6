"""Store the account changes that require an administrator's approval (rule 125).

Lock the account before you call a function that writes.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, Literal

from messages.account import AccountCorrected
from messages.registration import Applicant
from store.accounts.suspensions import AccountChange
from store.contract import Row, Transaction
from store.fields import build_from_row, run_with_attribute_parameters
from store.paging import SortColumn, paged

# A request is "replaced" when a newer request or change of the same type supersedes it.
Ended = Literal["approved", "rejected", "withdrawn", "replaced", "expired"]
_PAST_ALL_ROWS: Final = 1 << 62
"""Higher than any row number, so that paging backward starts at the newest request."""


@dataclass(frozen=True, slots=True)
class ChangeRequest:
    """A request for a new role, an additional DEA number, a new email address, or a correction of license numbers."""

    change_id: str
    account_id: str
    what: Literal["role", "dea_number", "address", "numbers"]
    """Which of these changes is requested."""
    value: str
    """The requested role, number or address, or a summary of the correction."""
    asked_at: datetime
    state: Literal["open", Ended] = "open"
    form: Applicant | None = None
    """For a new role, the registration form that goes with it."""
    correction: AccountCorrected | None = None
    """For a correction, the message with the corrected numbers."""
    started_by: str | None = None
    """The administrator who started the change, if the user did not."""
    reason: str | None = None
    """The explanation that was given with the request, if any."""
    secret_hash: str | None = None
    """For a new address, the hash of the secret in the confirmation link that was sent to it."""
    expires_at: datetime | None = None
    """When that link expires."""
    confirmed_at: datetime | None = None
    """When that link was opened."""

    def has_open_link(self, now: datetime) -> bool:
        """Return whether the link to the new address still works."""
        is_unused = self.state == "open" and self.confirmed_at is None
        return is_unused and self.expires_at is not None and self.expires_at > now


def from_row(row: Row) -> ChangeRequest:
    """Build a request from a row of any query on this table."""
    form = row["form"] and Applicant.model_validate_json(row["form"])
    correction = row["correction"] and AccountCorrected.model_validate_json(row["correction"])
    return build_from_row(ChangeRequest, row, form=form, correction=correction)


async def insert(tx: Transaction, request: ChangeRequest) -> None:
    """Store a new request."""
    form = request.form and request.form.model_dump_json(exclude_none=True)
    correction = request.correction and request.correction.model_dump_json(exclude_none=True)
    await run_with_attribute_parameters(tx, "change_requests.insert", request, form=form, correction=correction)


async def get(tx: Transaction, change_id: str) -> ChangeRequest | None:
    """Return a request in any state, or None."""
    row = await tx.row("change_requests.one", change_id=change_id)
    return None if row is None else from_row(row)


async def list_open(tx: Transaction, account_id: str) -> list[ChangeRequest]:
    """Return the open requests of an account, oldest first."""
    return [from_row(row) for row in await tx.rows("change_requests.open_of", account_id=account_id)]


async def iter_open(tx: Transaction, *, page: int = 500) -> AsyncIterator[Sequence[ChangeRequest]]:
    """Yield all open requests, newest first, page by page."""
    # The column ``mark`` is the request's row number.
    async for rows in paged(
        tx, "change_requests.open", page=page, after={"after": SortColumn("mark", starts_after=_PAST_ALL_ROWS)}
    ):
        yield [from_row(row) for row in rows]


async def load_history_since(tx: Transaction, request: ChangeRequest) -> list[AccountChange]:
    """Return the entries in the account's history from the time of a request on, newest first."""
    rows = await tx.rows("change_requests.history_since", account_id=request.account_id, asked_at=request.asked_at)
    return [build_from_row(AccountChange, row) for row in rows]


async def confirm(tx: Transaction, request: ChangeRequest, *, now: datetime) -> None:
    """Store that the link to the new address was opened."""
    await run_with_attribute_parameters(tx, "change_requests.confirm", request, confirmed_at=now)


async def end(tx: Transaction, request: ChangeRequest, state: Ended, *, now: datetime) -> None:
    """Store how a request ended."""
    await run_with_attribute_parameters(tx, "change_requests.end", request, state=state, ended_at=now)
