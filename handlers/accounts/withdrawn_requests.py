"""End a change request because of something that its user has done (rule 125)."""

from handlers.accounts.change_requests import describe_request, end_request
from handlers.accounts.suspensions import record_account_change
from handlers.context import Context
from store.accounts.accounts import Account
from store.accounts.change_requests import ChangeRequest


async def withdraw_request(context: Context, account: Account, request: ChangeRequest, cause: str = "") -> None:
    """End the request, and add that to the account's history."""
    await end_request(context, account, request, "withdrawn")
    reason = "\n".join(filter(None, (describe_request(request), cause)))
    await record_account_change(
        context, account.account_id, change_type="change_withdrawn", ground="reported", actor="user", reason=reason
    )
