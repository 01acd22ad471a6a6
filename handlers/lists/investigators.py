"""Define the lists for law enforcement: cases, and the agencies with their staff and training (rules 8, 24)."""

import json
from collections.abc import Sequence

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import newest_first, row_to_model
from handlers.registration.states import PENDING_STATES
from messages.lists.investigators import AgencyMember, ListedAgency, ListedCase
from store.contract import Row


@newest_first(owners.account, page=50, states=("open", "closed"), query="lists_investigators.cases")
async def cases(_: AnyContext, rows: Sequence[Row]) -> Sequence[ListedCase]:
    """Your law enforcement cases."""
    return [row_to_model(ListedCase, row) for row in rows]


@newest_first(owners.administrator, page=50, is_searchable=True, query="lists_investigators.agencies")
async def agencies(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedAgency]:
    """Agencies that have submitted a personnel list; with `only`, one agency's personnel and their training."""
    return [row_to_model(ListedAgency, row, members=await _list_members(context, row)) for row in rows]


async def _list_members(context: AnyContext, agency: Row) -> Sequence[AgencyMember] | None:
    if context.message.only is None:
        return None
    rows = await context.tx.rows("lists_investigators.members", agency_key=agency["agency_key"])
    return [_describe_member(context, row) for row in rows]


def _describe_member(context: AnyContext, row: Row) -> AgencyMember:
    """Return a member with their status. Fields that are not passed come from the columns of the row."""
    status = _member_status(row)
    needs_training = (
        status not in ("not_registered", "closed")
        and row["trained_on"] is None
        and context.programme.roles.named(row["role"]).training  # whether the role requires training
    )
    registration_form = json.loads(row["applicant"] or "{}")
    return row_to_model(
        AgencyMember,
        row,
        standing=status,
        applied_for=registration_form.get("agency_name"),  # the agency that the member named when registering
        needs_training=needs_training,
    )


def _member_status(row: Row) -> str:
    """Return the state of a member's account, or how far they are from having one."""
    account_state: str | None = row["account_state"]
    if account_state is None:
        return "applicant" if row["registration_state"] in PENDING_STATES else "not_registered"
    return account_state if account_state in ("active", "suspended") else "closed"
