"""Open and end change requests, which are changes to an account that need an administrator's approval (rule 125)."""

from typing import Final

from handlers.context import Context
from handlers.outcomes import Refuse
from messages.values.role_titles import role_title
from store.accounts import change_requests, delegates, reset_links
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest, Ended

_OPEN_NUMBERS_MAX: Final = 10
"""A prescriber has one DEA number for each place of practice. More open requests would only fill the administrators' list."""


def describe_request(request: ChangeRequest) -> str:
    """Return what a request is about, as the account's history and emails name it."""
    match request.what:
        case "role":
            return f"Role: {role_title(request.value)}"
        case "dea_number":
            return f"Additional DEA number: {request.value}"
        case "address":
            return f"Email address: {request.value}"
        case "numbers":  # The value of an administrator's correction already describes each changed number.
            return request.value


async def store_pending_request(context: Context, account: Account, request: ChangeRequest) -> None:
    """Store a request. It replaces any open one about the same matter, so that nobody approves text they have not read."""
    tx = context.tx
    change_id = request.change_id
    if await change_requests.get(tx, change_id) or await reset_links.get_address_change(tx, change_id):
        raise Refuse("change_exists", "A change request with this ID already exists.", field="change_id")
    open_requests = await change_requests.list_open(tx, account.account_id)
    replaced = [other for other in open_requests if _is_same_matter(request, other)]
    remaining_numbers = [other for other in open_requests if other.what == "dea_number" and other not in replaced]
    if request.what == "dea_number" and len(remaining_numbers) >= _OPEN_NUMBERS_MAX:
        raise Refuse(
            "too_many_requests",
            f"No more than {_OPEN_NUMBERS_MAX} DEA number requests can be pending at the same time.",
            field="dea_number",
        )
    for other in replaced:
        await end_request(context, account, other, "replaced")
    await change_requests.insert(tx, request)


def _is_same_matter(request: ChangeRequest, other: ChangeRequest) -> bool:
    """Return whether two requests compete. An account has one role and one address, but can have several DEA numbers."""
    if request.what == other.what == "dea_number":
        return request.value == other.value
    return request.what == other.what


async def end_request(context: Context, account: Account, request: ChangeRequest, state: Ended) -> None:
    """End a request. Links to supervisors that were made only for a new role end with it, unless it is approved."""
    await change_requests.end(context.tx, request, state, now=context.now)
    if request.what == "role" and state != "approved" and not context.programme.roles.named(account.role).is_delegate:
        await delegates.end_all(context.tx, account.account_id, now=context.now)
