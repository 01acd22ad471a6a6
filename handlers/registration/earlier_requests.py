"""End an investigator's requests for reports when a new role is approved (rule 97).

A new role may come with a new agency. A move that only the rosters show is found by ``agencies.has_moved_since``.
"""

from typing import Final

from handlers.context import HandlerContext
from messages.account import AccountChangeDecided
from messages.history import Period
from store.history import approvals, requests, role_changes
from store.history.requests import Request

_ROLE_CHANGED: Final = "The requester's role has changed."


async def end_earlier_requests(context: HandlerContext[AccountChangeDecided]) -> None:
    """Record the change, which ends the access. Close the open requests too, so that nobody is asked to act on them."""
    message = context.message
    await role_changes.record(context.tx, message.change_id, seq=context.seq)
    for request_id in await role_changes.list_open_request_ids(context.tx, message.account_id):
        request = await requests.get(context.tx, request_id)
        assert request is not None, "requests are never deleted"
        is_undecided = request.state == "received"
        if is_undecided:
            await _deny(context, request)
        else:  # The only other open state is "approved".
            await approvals.take_back(context.tx, request_id, reason=_ROLE_CHANGED, now=context.now)


async def _deny(context: HandlerContext[AccountChangeDecided], request: Request) -> None:
    """Deny a request. A decision overwrites the period and the purpose, so the investigator's own are stored again."""
    requested_period = Period(from_on=request.from_on, to_on=request.to_on)
    purpose = request.reason
    await requests.decide(
        context.tx,
        request.request_id,
        "denied",
        requested_period,
        by=context.message.administrator,
        reason=purpose,
        collect_until=context.today,
        now=context.now,
    )
    await approvals.set_decision(context.tx, request.request_id, reason=_ROLE_CHANGED, seq=context.seq)
