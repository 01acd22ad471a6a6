"""Daily work after a switch: the next invitations."""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial

from handlers.context import Context
from handlers.sweeps import change, daily
from handlers.switching.invitations import invite, todays_share
from store.switching.invitations import forget_if_needless, in_line


# The staff has asked for these e-mails, so they also leave before the first day of duty.
@daily("08:00", is_for_staff=True)
async def invitations(context: Context) -> AsyncIterator[None]:
    """Invite the next imported users, after `pmp import invite` (rule 130)."""
    share = await todays_share(context)
    for one in share or ():
        await change(context, partial(invite, one=one))
    if share is None:
        async for page in in_line(context.tx):
            for account_id in page:
                await change(context, partial(_call_off, account_id=account_id))
            yield
    yield


async def _call_off(context: Context, account_id: str) -> None:
    await forget_if_needless(context.tx, account_id)
