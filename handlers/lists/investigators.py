"""Lists of what law enforcement needs before a request: its agencies' lists, trainings and cases (rules 8, 24)."""

from __future__ import annotations

import json
from collections.abc import Sequence

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import newest_first, shown
from handlers.registration.states import PENDING
from messages.lists.investigators import AgencyMember, ListedAgency, ListedCase
from store.contract import Row


@newest_first(owners.account, page=50, states=("open", "closed"), query="lists_investigators.cases")
async def cases(_: AnyContext, rows: Sequence[Row]) -> Sequence[ListedCase]:
    """One's own cases of law enforcement."""
    return [shown(ListedCase, row) for row in rows]


@newest_first(owners.administrator, page=50, is_searchable=True, query="lists_investigators.agencies")
async def agencies(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedAgency]:
    """Agencies that sent a list; with `only`, its people and their training."""
    return [shown(ListedAgency, row, members=await _members(context, row)) for row in rows]


async def _members(context: AnyContext, agency: Row) -> Sequence[AgencyMember] | None:
    if context.message.only is None:
        return None
    rows = await context.tx.rows("lists_investigators.members", agency_key=agency["agency_key"])
    return [_member(context, row) for row in rows]


def _member(context: AnyContext, row: Row) -> AgencyMember:
    if row["account_state"] is not None:
        standing = row["account_state"] if row["account_state"] in ("active", "suspended") else "closed"
    else:
        standing = "applicant" if row["registration_state"] in PENDING else "not_registered"
    needs_training = (
        standing not in ("not_registered", "closed")
        and row["trained_on"] is None
        and context.programme.roles.named(row["role"]).training
    )
    applied_for = json.loads(row["applicant"] or "{}").get("agency_name")
    return shown(AgencyMember, row, standing=standing, applied_for=applied_for, needs_training=needs_training)
