"""Check the permissions of a failed message, because its failure may have come before those checks (rule 61)."""

from __future__ import annotations

from handlers.context import AnyContext, Context
from handlers.outcomes import Defer, Refuse
from handlers.rights.check import check_person
from messages.envelope import Envelope
from messages.errors import NotAuthorised
from store.dispensing import publishers


async def may_send(context: Context, envelope: Envelope) -> bool:
    """Return whether the sender may send this type of message."""
    authorized = context.programme.publishers
    if unlisted := authorized.may_be_added([envelope.sender]):
        authorized.learn(unlisted, await publishers.select_active(context.tx, unlisted))
    try:
        authorized.check(envelope)
    except NotAuthorised:
        return False
    return True


async def is_authorized(context: AnyContext) -> bool:
    """Return whether both the sender and the acting person may send this message."""
    try:
        context.programme.publishers.check_person(context.envelope.sender, context.message)
        await check_person(context)
    except (NotAuthorised, Refuse, Defer):
        return False
    return await may_send(context, context.envelope)
