"""The scheduled job that sends each day's invitations to users who were imported from the state's previous system.

Once nobody is left to invite, it clears the queue of the users who no longer need an invitation.
"""

from collections.abc import AsyncIterator, Iterable
from functools import partial

from handlers.context import Context
from handlers.data_import.invitations import load_todays_invitees, send_invitation
from handlers.sweeps import change, scheduled
from store.data_import.invitations import page_queue, remove_if_needless


@scheduled
async def invitations(context: Context) -> AsyncIterator[None]:
    """Send the next batch of invitations to imported users, once `pmp import invite` has been run (rule 130)."""
    invitees = await load_todays_invitees(context)
    if invitees is None:  # Nobody needs an invitation. An empty list would only mean that today's limit is reached.
        async for page in page_queue(context.tx):
            await _prune_queue(context, page)
            yield  # The scheduler may commit at each of these.
    else:
        for invitee in invitees:
            await change(context, partial(send_invitation, invitee=invitee))
    yield


async def _prune_queue(context: Context, account_ids: Iterable[str]) -> None:
    """Remove those of these users who have set a password or lost their access."""
    for account_id in account_ids:
        await change(context, partial(_remove_from_queue, account_id=account_id))


async def _remove_from_queue(context: Context, account_id: str) -> None:
    await remove_if_needless(context.tx, account_id)
