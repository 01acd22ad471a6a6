"""Daily work after a switch: the next invitations."""

from __future__ import annotations

from collections.abc import AsyncIterator

from handlers.context import Context
from handlers.sweeps import daily
from handlers.switching.invitations import invite_next


# The staff has asked for these e-mails, so they also leave before the first day of duty.
@daily("08:00", is_for_staff=True)
async def invitations(context: Context) -> AsyncIterator[None]:
    """Invite the next imported users, after `pmp import invite` (rule 130)."""
    await invite_next(context)
    yield
