"""Describe an incomplete request for a new role as a wait, with its reminder and its expiration (rules 12, 125)."""

from collections.abc import Sequence
from functools import partial

from handlers.accounts.change_requests import describe_request, end_request
from handlers.accounts.suspensions import CALENDAR_ACTOR, record_account_change
from handlers.context import Context
from handlers.registration.change_requests import (
    MissingItems,
    load_missing_items,
    load_role_wait_start,
    name_role_wait,
    send_missing_items,
)
from handlers.registration.waits import Reminder, Wait, list_reminder_days, restart_wait
from store.accounts import accounts, change_requests
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest


async def load_role_wait(context: Context, change_id: str) -> Wait | None:
    """Return the wait of a role change, or None if it has ended, awaits an administrator, or its user cannot sign in."""
    request = await change_requests.get(context.tx, change_id)
    if request is None or request.state != "open":
        return None
    account = await accounts.get(context.tx, request.account_id)
    assert account is not None, "accounts are never deleted"
    missing = await load_missing_items(context, account, request)
    if not missing.texts or account.state != "active":
        return None
    return Wait(
        key=name_role_wait(request),
        since=await load_role_wait_start(context, request),
        requester_id=account.account_id,
        requester_email=account.email,
        reminder_days=list_reminder_days(context.policy),
        is_stranded=missing.is_stranded,
        remind=partial(_remind, account, request, missing),
        expire=partial(_expire, request, missing.texts),
    )


async def restart_role_wait(context: Context, request: ChangeRequest) -> None:
    """Keep the time for which a request does not wait for its user from counting, in case it does so again."""
    await restart_wait(context, name_role_wait(request))


async def _remind(
    account: Account, request: ChangeRequest, missing: MissingItems, context: Context, reminder: Reminder
) -> None:
    key = f"{request.change_id}:{context.today.isoformat()}"
    send_missing_items(context, account, request, missing, reminder.expires_on, reminder_key=key)


async def _expire(request: ChangeRequest, missing_texts: Sequence[str], context: Context) -> None:
    account = await accounts.get_for_update(context.tx, request.account_id)
    assert account is not None, "accounts are never deleted"
    if request not in await change_requests.list_open(context.tx, account.account_id):
        return  # It ended while we waited for the account.
    await end_request(context, account, request, "expired")
    missing = "".join(f"\n- {text}" for text in missing_texts)
    reason = f"The request expired because the following items were still outstanding:{missing}"
    await record_account_change(
        context,
        account.account_id,
        change_type="change_withdrawn",
        ground="expired",
        actor=CALENDAR_ACTOR,
        reason=f"{describe_request(request)}\n{reason}",
    )
    template_vars = {
        "name": account.name,
        "change": describe_request(request),
        "outcome": "rejected",  # A state's own template would present an unknown outcome as an approval.
        "reason": reason,
        "expired_on": context.today.isoformat(),
    }
    context.notify("account.change_decided", account.email, template_vars, dedup_key=request.change_id)
