"""Apply a delayed suspension to an account that was deactivated in the meantime (rule 20).

The account stays deactivated, but its user is barred from acting for a pharmacy, as if the suspension had come in time.
"""

from handlers.accounts.suspensions import record_account_change
from handlers.context import HandlerContext
from handlers.rights.users import lock_account
from messages.account import AccountSuspended
from store.accounts import suspensions


async def bar_if_deactivated_since(context: HandlerContext[AccountSuspended]) -> bool:
    """Store the suspension and return True if the account was deactivated after the message was sent."""
    message = context.message
    account = await lock_account(context, message.account_id)
    if account.state != "deactivated":
        return False
    if "deactivated" not in await suspensions.list_withdrawals_after(context.tx, account.account_id, context.sent_by):
        return False
    await suspensions.begin(
        context.tx, account.account_id, cause="administrator", until_on=message.until, now=context.now
    )
    await record_account_change(
        context,
        account.account_id,
        change_type="suspended",
        ground=message.ground,
        actor=message.administrator,
        reason=message.reason,
    )
    return True
