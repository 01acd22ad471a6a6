"""The scheduled job that sends each day's invitations to users who were imported from the state's previous system."""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial

from handlers.context import Context
from handlers.program.schedule import DAILY_TIMES
from handlers.sweeps import change, daily
from handlers.switching.invitations import load_todays_invitees, send_invitation
from store.switching.invitations import page_queue, remove_if_needless


# The staff has requested these emails, so they are sent even before the program's first day of operation.
@daily(DAILY_TIMES["invitations"], is_for_staff=True)
async def invitations(context: Context) -> AsyncIterator[None]:
    """Send the next batch of invitations to imported users, once `pmp import invite` has been run (rule 130)."""
    share = await load_todays_invitees(context)
    for invitee in share or ():
        await change(context, partial(send_invitation, invitee=invitee))
    if share is None:  # Nobody needs an invitation. Remove the users who have set a password or lost access.
        async for page in page_queue(context.tx):
            for account_id in page:
                await change(context, partial(_remove_from_queue, account_id=account_id))
            yield
    yield


async def _remove_from_queue(context: Context, account_id: str) -> None:
    await remove_if_needless(context.tx, account_id)
