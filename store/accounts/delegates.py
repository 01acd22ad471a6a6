"""Store the links between delegates and supervisors (rules 7 and 23)."""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from store.contract import Transaction, parse_timestamp
from store.fields import build_from_row, full_name, run_with_attribute_parameters
from store.paging import SortColumn, paged


@dataclass(frozen=True, slots=True)
class SupervisorLink:
    """A supervisor whom a delegate named, and the state of the link."""

    supervisor_id: str
    # A link is "asked" until the supervisor decides on it.
    state: Literal["asked", "approved", "refused", "ended"]
    is_supervisor_active: bool
    email: str
    name: str
    role: str = ""

    @property
    def is_open(self) -> bool:
        """Return whether the supervisor approved the link or can still do so."""
        return self.is_supervisor_active and self.state in ("asked", "approved")

    @property
    def is_in_force(self) -> bool:
        """Return whether the supervisor approved the link and is still active."""
        return self.is_supervisor_active and self.state == "approved"


@dataclass(frozen=True, slots=True)
class OpenLink:
    """A link that is requested or approved."""

    state: Literal["asked", "approved"]
    delegate_id: str
    delegate_email: str
    delegate_state: str
    """The state of the delegate's account, or ``applicant`` if the registration is still pending."""
    supervisor_id: str
    supervisor_email: str


@dataclass(frozen=True, slots=True)
class LinkRequest:
    """A link that the supervisor has yet to decide."""

    delegate_id: str
    supervisor_id: str
    asked_at: datetime


@dataclass(frozen=True, slots=True)
class RosterEntry:
    """One delegate on a supervisor's list."""

    account_id: str
    email: str
    name: str


@dataclass(frozen=True, slots=True)
class Roster:
    """A summary of a supervisor's list of delegates (rule 23)."""

    supervisor_id: str
    email: str
    name: str
    delegates: int
    """The number of approved delegates."""
    since: datetime
    """When the supervisor last confirmed the list, or else approved its first delegate."""


async def request_link(tx: Transaction, delegate_id: str, supervisor_id: str, *, now: datetime) -> bool:
    """Ask a supervisor for a link. Return False if there is already a request or an approved link."""
    ids = {"delegate_id": delegate_id, "supervisor_id": supervisor_id}
    return await tx.run("delegates.ask", **ids, asked_at=now) == 1


async def reopen_approvals(tx: Transaction, delegate_id: str, *, now: datetime) -> bool:
    """Turn a delegate's approved links back into requests. Return whether there were any."""
    return await tx.run("delegates.ask_again", delegate_id=delegate_id, asked_at=now) > 0


async def count_past_requests(tx: Transaction, delegate_id: str, supervisor_id: str) -> int:
    """Return how often a delegate has asked a supervisor, or 0 if their link is requested or approved now."""
    row = await tx.row("delegates.past_requests", delegate_id=delegate_id, supervisor_id=supervisor_id)
    return 0 if row is None else int(row["request_count"])


async def get_request(tx: Transaction, delegate_id: str, supervisor_id: str) -> LinkRequest | None:
    """Return the undecided request of a delegate to a supervisor, or None."""
    row = await tx.row("delegates.request", delegate_id=delegate_id, supervisor_id=supervisor_id)
    return None if row is None else build_from_row(LinkRequest, row)


async def iter_requests(tx: Transaction, *, page: int = 500) -> AsyncIterator[Sequence[LinkRequest]]:
    """Yield all undecided requests, page by page."""
    after = {"after_no": SortColumn("no", starts_after=0)}
    async for rows in paged(tx, "delegates.requests", page=page, after=after):
        yield [build_from_row(LinkRequest, row) for row in rows]


async def end_request(tx: Transaction, request: LinkRequest, *, now: datetime, reason: str | None) -> bool:
    """End a request without a decision. Return False if it has changed since it was read."""
    return await run_with_attribute_parameters(tx, "delegates.end_request", request, ended_at=now, reason=reason) == 1


async def decide(
    tx: Transaction,
    delegate_id: str,
    supervisor_id: str,
    state: Literal["approved", "refused"],
    *,
    now: datetime,
    reason: str | None = None,
) -> bool:
    """Store a supervisor's decision. Return False if there is no open request."""
    ids = {"delegate_id": delegate_id, "supervisor_id": supervisor_id}
    return await tx.run("delegates.decide", **ids, state=state, decided_at=now, reason=reason) == 1


async def get_approval_time(tx: Transaction, delegate_id: str, supervisor_id: str) -> datetime | None:
    """Return when the supervisor approved the link, or None if the delegate may not act for the supervisor now.

    It is None if the link is not approved, or if one of the accounts is suspended or closed.
    """
    row = await tx.row("delegates.may_act", delegate_id=delegate_id, supervisor_id=supervisor_id)
    return None if row is None else parse_timestamp(row["decided_at"])


async def list_supervisors(tx: Transaction, delegate_id: str) -> Sequence[SupervisorLink]:
    """Return each supervisor whom a delegate has named, with the state of the link."""
    return [
        build_from_row(SupervisorLink, row, is_supervisor_active=row["account_state"] == "active", name=full_name(row))
        for row in await tx.rows("delegates.links", delegate_id=delegate_id)
    ]


async def list_open_links(tx: Transaction, account_id: str) -> Sequence[OpenLink]:
    """Return the open links of an account, as delegate or as supervisor."""
    return [build_from_row(OpenLink, row) for row in await tx.rows("delegates.of_account", account_id=account_id)]


async def get_roster_period_start(tx: Transaction, supervisor_id: str) -> datetime | None:
    """Return when the period until the next roster confirmation began, or None without delegates (rule 23)."""
    row = await tx.row("delegates.roster_since", supervisor_id=supervisor_id)
    return None if row is None or row["since"] is None else parse_timestamp(row["since"])


async def end(tx: Transaction, delegate_id: str, supervisor_id: str, *, now: datetime, reason: str | None) -> bool:
    """End a link at once. Return False if there was none (rule 23)."""
    ids = {"delegate_id": delegate_id, "supervisor_id": supervisor_id}
    return await tx.run("delegates.end", **ids, ended_at=now, reason=reason) == 1


async def end_all(tx: Transaction, delegate_id: str, *, now: datetime) -> None:
    """End all links of a registration that was not approved."""
    await tx.run("delegates.end_all", delegate_id=delegate_id, ended_at=now)


async def active_delegates(
    tx: Transaction, supervisor_id: str, *, page: int = 500
) -> AsyncIterator[Sequence[RosterEntry]]:
    """Yield the active delegates with an approved link to a supervisor, even if the supervisor is suspended (rule 23)."""
    after = {"after_no": SortColumn("no", starts_after=0)}
    async for rows in paged(tx, "standing.linked_delegates", page=page, after=after, supervisor_id=supervisor_id):
        yield [RosterEntry(row["account_id"], row["email"], full_name(row)) for row in rows]


async def confirm(tx: Transaction, supervisor_id: str, *, now: datetime) -> None:
    """Store that a supervisor confirmed the list of delegates."""
    await tx.run("delegates.confirm", supervisor_id=supervisor_id, confirmed_at=now)


async def rosters_unconfirmed(tx: Transaction, *, before: datetime, page: int = 500) -> AsyncIterator[Sequence[Roster]]:
    """Yield the lists of active supervisors that nobody confirmed since the given time (rule 23)."""
    after = {"after_id": SortColumn("account_id", starts_after="")}
    async for rows in paged(tx, "delegates.rosters_unconfirmed", page=page, after=after, before=before):
        yield [build_from_row(Roster, row, supervisor_id=row["account_id"], name=full_name(row)) for row in rows]
