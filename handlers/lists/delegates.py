"""Define the lists of links between delegates and supervisors (rules 7, 23)."""

from collections.abc import Sequence
from datetime import timedelta

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import newest_first, row_to_model
from messages.list import DelegateLink, EndedLink, LinkedPerson
from messages.registration import Applicant
from store.accounts import delegates as links
from store.contract import Row


@newest_first(owners.account, page=50, query="lists_delegates.open")
async def delegates(context: AnyContext, rows: Sequence[Row]) -> Sequence[DelegateLink]:
    """Your delegates and supervisors, and pending delegate requests."""
    confirmed_at = await links.get_roster_period_start(context.tx, context.message.reader)
    due_on = None
    if confirmed_at is not None:
        due_on = context.policy.local_date(confirmed_at) + timedelta(days=context.policy.roster_days)
    return [
        row_to_model(
            DelegateLink,
            row,
            **_describe_both_people(row),
            registration=row["delegate_state"] == "applicant",
            delegate_standing=_public_state(row["delegate_state"]),
            supervisor_standing=_describe_supervisor_state(context, row),
            delegate_employer=row["facility"] or Applicant.model_validate_json(row["applicant"]).employer_name,
            roster_due_on=due_on if row["state"] == "approved" else None,
        )
        for row in rows
    ]


@newest_first(owners.account, page=50, query="lists_delegates.ended")
async def ended_links(_: AnyContext, rows: Sequence[Row]) -> Sequence[EndedLink]:
    """Your delegate relationships that were declined or have ended."""
    return [row_to_model(EndedLink, row, **_describe_both_people(row)) for row in rows]


def _describe_both_people(row: Row) -> dict[str, LinkedPerson]:
    return {
        side: LinkedPerson(id=row[f"{side}_id"], name=row[f"{side}_name"], email=row[f"{side}_email"])
        for side in ("delegate", "supervisor")
    }


def _describe_supervisor_state(context: AnyContext, row: Row) -> str:
    """Return the supervisor's public state. A role that may not have delegates pauses the link, as a suspension does."""
    state = _public_state(row["supervisor_state"])
    is_paused = state == "active" and not context.programme.roles.named(row["supervisor_role"]).delegates
    return "suspended" if is_paused else state


def _public_state(state: str) -> str:
    """Return an account's state as the other person in a link may see it, which hides why an account was closed."""
    return "closed" if state in ("revoked", "deactivated") else state
