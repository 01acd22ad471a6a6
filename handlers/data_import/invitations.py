"""Email imported users how to set a password, a limited number each day (rule 130).

Accounts from the state's previous system have no password. An operator puts them into a queue and sets the daily limit. A
scheduled job then sends each day's share.
"""

from collections.abc import Sequence

from handlers.accounts.access_notices import notify_invited
from handlers.accounts.validity import assess_validity
from handlers.context import Context, HandlerContext
from handlers.data_import.accounts import apply_silently
from handlers.outcomes import Done, Outcome
from handlers.registry import handles
from messages.import_ import INVITATIONS_MAX, ImportInvitations, PlannedInvitations
from store.accounts import credentials
from store.data_import import invitations
from store.data_import.invitations import Invitee

_SENT_A_STEP = 500
"""The most invitations in one transaction if the operator works in steps, so that other writers do not wait long."""


# With ``bulk``, the handler gets several messages at once and returns the outcome of each.
@handles(ImportInvitations, bulk=True)
async def plan_invitations(contexts: Sequence[HandlerContext[ImportInvitations]]) -> list[Outcome]:
    """Line up all who were never invited, and invite today's share."""
    outcomes: list[Outcome] = []
    for context in contexts:
        step = context.message.step  # "line_up" only fills the queue, "send" only sends, and None does both.
        if step == "send":
            waiting = await invitations.count_queued(context.tx)
        else:
            waiting = await invitations.fill_queue(context.tx, context.message.per_day)
        sent = 0
        if step != "line_up":
            limit = _SENT_A_STEP if step == "send" else INVITATIONS_MAX
            sent = await invite_next_users(context, limit)
        outcomes.append(Done(PlannedInvitations(sent=sent, waiting=waiting - sent).as_json()))
    return outcomes


async def invite_next_users(context: Context, limit: int = INVITATIONS_MAX) -> int:
    """Invite the next users in the queue, until the daily limit or the given limit is reached. Return how many were invited."""
    share = await load_todays_invitees(context, limit)
    if share is None:
        # Anybody who is still queued has set a password or lost access.
        await invitations.clear_queue(context.tx)
        return 0
    sent = 0
    for invitee in share:
        if await send_invitation(context, invitee):
            sent += 1
    return sent


async def load_todays_invitees(context: Context, limit: int = INVITATIONS_MAX) -> Sequence[Invitee] | None:
    """Return the next users in the queue who may still be invited today, or None if nobody needs an invitation."""
    head_of_queue = await invitations.load_next_invitees(context.tx, limit=1)
    if not head_of_queue:
        return None
    # Every entry of the queue has the same ``per_day``, which the operator chose when filling it.
    daily_limit = head_of_queue[0].per_day
    while True:
        invited_today = await invitations.count_invited(context.tx, context.today)
        remaining_today = max(daily_limit - invited_today, 0)
        share = await invitations.load_next_invitees(context.tx, limit=min(remaining_today, limit))
        # If another machine has invited some users in the meantime, the share is too large, so it is read again.
        if invited_today == await invitations.count_invited(context.tx, context.today):
            return share


async def send_invitation(context: Context, invitee: Invitee) -> bool:
    """Email an invitation to a user. Return False if the user is no longer in the queue."""
    # The daily job may not have suspended the account for a lapsed license yet, for example right after an upgrade.
    # ``apply_silently`` suspends it without sending an email.
    held_credentials = await credentials.list_for_account(context.tx, invitee.account_id)
    await apply_silently(
        context, [credential for credential in held_credentials if assess_validity(context, credential) == "lapsed"]
    )
    if not await invitations.mark_invited(context.tx, invitee.account_id, context.today):
        return False
    notify_invited(context, invitee)
    return True
