"""Store why accounts are suspended, the history of changes to each account, and eligibility checks (rules 20–23).

An account can be suspended for several causes at once: by an administrator, or because a credential has lapsed (``csp``
is the state's controlled substance registration). When a user reports a change that may end their eligibility for an
account, an administrator must check it.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Literal

from store.contract import Transaction, parse_timestamp
from store.fields import run_with_attribute_parameters
from store.paging import PageKey, SortColumn, paged

Cause = Literal["administrator", "credential:csp", "credential:dea", "credential:license"]


@dataclass(frozen=True, slots=True)
class Suspension:
    """A suspended account, with the cause."""

    account_id: str
    cause: Cause
    sanction: str | None = field(default=None, compare=False)
    """The status of the credential that is the cause, if it is suspended, surrendered or revoked."""


@dataclass(frozen=True, slots=True)
class AccountChange:
    """One entry in an account's history."""

    what: str
    """What happened to the account."""
    ground: str
    """The cause, as a fixed code."""
    actor: str
    """Who made the change."""
    reason: str | None
    """An explanation in words. For a profile change, the names of the changed fields, separated by commas."""
    changed_at: datetime


@dataclass(frozen=True, slots=True)
class EligibilityReport:
    """A reported change after which an account may no longer be eligible."""

    account_id: str
    why: str
    """Which reported change puts the eligibility in question."""
    reported_at: datetime


async def begin(tx: Transaction, account_id: str, cause: Cause, *, until_on: date | None, now: datetime) -> None:
    """Suspend an account. If it is already suspended for the same cause, change the end."""
    await run_with_attribute_parameters(
        tx, "standing.begin", account_id=account_id, cause=cause, until_on=until_on, since_at=now
    )


async def end(tx: Transaction, account_id: str, cause: Cause, *, now: datetime) -> bool:
    """End the suspension for this cause. Return False if there is none."""
    return await tx.run("standing.end", account_id=account_id, cause=cause, ended_at=now) == 1


async def list_causes(tx: Transaction, account_id: str) -> list[Cause]:
    """Return why an account is suspended. The list is empty if it is not."""
    return [row["cause"] for row in await tx.rows("standing.causes", account_id=account_id)]


async def expired(tx: Transaction, today: date, *, page: int = 500) -> AsyncIterator[Sequence[Suspension]]:
    """Yield the temporary suspensions whose end date has come, page by page."""
    after: PageKey = {"after_on": SortColumn("until_on", starts_after=""), "after_no": SortColumn("no", starts_after=0)}
    async for rows in paged(tx, "standing.over", page=page, after=after, today=today):
        yield [Suspension(row["account_id"], row["cause"]) for row in rows]


async def expired_causes(tx: Transaction, account_id: str, today: date) -> Sequence[Cause]:
    """Return the causes of an account's temporary suspensions that are over."""
    return [row["cause"] for row in await tx.rows("standing.over_for", account_id=account_id, today=today)]


async def record(tx: Transaction, account_id: str, change: AccountChange) -> None:
    """Add a change to the history of the account (rule 20)."""
    await run_with_attribute_parameters(tx, "standing.record", change, account_id=account_id)


async def list_withdrawals_after(tx: Transaction, account_id: str, moment: datetime) -> set[str]:
    """Return which of ``suspended``, ``deactivated`` and ``revoked`` an account has become after this moment."""
    rows = await tx.rows("standing.withdrawals_after", account_id=account_id, moment=moment)
    return {row["what"] for row in rows}


async def has_changed_during_absence(tx: Transaction, account_id: str, *, absent_id: str) -> bool:
    """Return whether a restriction of an account has begun or ended since another account last lost its access."""
    return await tx.row("standing.change_during_absence", account_id=account_id, absent_id=absent_id) is not None


async def reported_changes(tx: Transaction, since: datetime, until: datetime) -> dict[str, list[str]]:
    """Return the fields that users changed between two times, by account (rule 22)."""
    changed: dict[str, set[str]] = {}
    for row in await tx.rows("standing.reported_changes", since=since, until=until):
        # The rows have the columns of ``AccountChange``. An entry without field names is listed by what happened.
        field_names = row["reason"] or row["what"]
        changed.setdefault(row["account_id"], set()).update(field_names.split(", "))
    return {account_id: sorted(fields) for account_id, fields in changed.items()}


async def report_eligibility(tx: Transaction, account_id: str, reason: str, now: datetime) -> None:
    """Ask the administrators to check a reported change (rule 22)."""
    await tx.run("standing.report_eligibility", account_id=account_id, why=reason, reported_at=now)


async def decide_eligibility(
    tx: Transaction, account_id: str, state: Literal["kept", "closed"], *, by: str, now: datetime
) -> bool:
    """Store that an administrator checked the change. Return False if there is nothing to check.

    ``state`` says what happened to the account: it was ``kept``, or it was ``closed`` (revoked or deactivated).
    """
    changed = await tx.run(
        "standing.decide_eligibility",
        account_id=account_id,
        state=state,
        decided_by=by,
        decided_at=now,
    )
    return changed == 1


async def open_eligibility_reports(tx: Transaction, *, page: int = 500) -> AsyncIterator[Sequence[EligibilityReport]]:
    """Yield the changes that administrators must check, oldest first (rule 22)."""
    async for rows in paged(
        tx, "standing.eligibility_to_look_at", page=page, after={"after_no": SortColumn("no", starts_after=0)}
    ):
        yield [EligibilityReport(row["account_id"], row["why"], parse_timestamp(row["reported_at"])) for row in rows]
