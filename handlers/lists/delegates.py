"""Lists of links between delegates and supervisors (rules 7, 23)."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import newest_first, shown
from messages.list import DelegateLink, EndedLink, LinkedPerson
from messages.registration import Applicant
from store.accounts import delegates as links
from store.contract import Row


@newest_first(owners.account, page=50, query="lists_delegates.open")
async def delegates(context: AnyContext, rows: Sequence[Row]) -> Sequence[DelegateLink]:
    """One's own delegates and supervisors, and requests for a link."""
    since = await links.roster_since(context.tx, context.message.reader)
    due_on = since and context.policy.local_date(since) + timedelta(days=context.policy.roster_days)
    return [
        shown(
            DelegateLink,
            row,
            **_sides(row),
            registration=row["delegate_state"] == "applicant",
            delegate_standing=_standing(row["delegate_state"]),
            supervisor_standing=_standing(row["supervisor_state"]),
            delegate_employer=row["facility"] or Applicant.model_validate_json(row["applicant"]).employer_name,
            roster_due_on=due_on if row["state"] == "approved" else None,
        )
        for row in rows
    ]


@newest_first(owners.account, page=50, query="lists_delegates.ended")
async def ended_links(_: AnyContext, rows: Sequence[Row]) -> Sequence[EndedLink]:
    """One's own links that were refused or have ended."""
    return [shown(EndedLink, row, **_sides(row)) for row in rows]


def _sides(row: Row) -> dict[str, LinkedPerson]:
    return {
        side: LinkedPerson(id=row[f"{side}_id"], name=row[f"{side}_name"], email=row[f"{side}_email"])
        for side in ("delegate", "supervisor")
    }


def _standing(state: str) -> str:
    """Return the state of an account as the other side may know it: not why it was closed."""
    return "closed" if state in ("revoked", "deactivated") else state
