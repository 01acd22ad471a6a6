"""The changes of accounts that wait for a decision (rule 125)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import newest_first
from handlers.registration.amending import approved_registration
from handlers.registration.change_requests import as_registration, may_approve, requirements
from handlers.registration.form import warnings_about
from handlers.registration.newer_data import find_newer_data
from handlers.rights.administrators import administrators_to_tell, held_by
from messages.lists.accounts import ListedChange
from messages.lists.registrations import Need
from messages.values.role_titles import role_title
from store.accounts import accounts, change_requests
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest
from store.contract import Row


@newest_first(owners.administrator, page=20, query="change_requests.open", is_slow=True)
async def changes(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedChange]:
    """Open requests for a new role, a further DEA number, a new address or a correction of numbers, the newest first."""
    return [await listed_change(context, change_requests.from_row(row), is_for_staff=True) for row in rows]


async def listed_change(context: AnyContext, request: ChangeRequest, *, is_for_staff: bool) -> ListedChange:
    """Return a request with what it lacks."""
    account = await accounts.get(context.tx, request.account_id)
    assert account is not None, "accounts are never deleted"
    asked, needs = await as_registration(context, account, request), await requirements(context, account, request)
    return ListedChange(
        change_id=request.change_id,
        account_id=account.account_id,
        name=account.name,
        what=request.what,
        value=role_title(request.value) if request.what == "role" else request.value,
        asked_at=request.asked_at,
        form=request.form,
        needs=tuple(Need(field=need.field, code=need.code, text=need.text) for need in needs),
        warnings=tuple([warning async for warning in warnings_about(context, asked)]) if is_for_staff else (),
        started_by=request.started_by if is_for_staff else None,
        approver=await _approver(context, request) if is_for_staff else None,
        reason=request.reason if is_for_staff else None,
        newer_data=await _describe_newer_data(context, account, request) if is_for_staff else None,
    )


async def _describe_newer_data(context: AnyContext, account: Account, request: ChangeRequest) -> tuple[str, ...] | None:
    if request.what != "role":
        return None
    registration = await approved_registration(context, account)
    newer_data = await find_newer_data(context, request, registration.applicant)
    return tuple(newer_data.describe()) or None


async def _approver(context: AnyContext, request: ChangeRequest) -> Literal["reader", "another", "nobody"]:
    if await may_approve(context, context.message.administrator, request):
        return "reader"
    for address in await administrators_to_tell(context):
        # An address that only the settings name cannot sign in.
        if await held_by(context, address) != "nothing" and await may_approve(context, address, request):
            return "another"
    return "nobody"
