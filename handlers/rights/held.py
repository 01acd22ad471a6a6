"""Check the permissions of a failed message, because its failure may have come before those checks (rule 61)."""

from handlers.context import AnyContext, Context
from handlers.outcomes import Defer, Refuse
from handlers.rights.check import check_person
from messages.envelope import Envelope
from messages.errors import NotAuthorised
from store.dispensing import publishers


async def may_send(context: Context, envelope: Envelope) -> bool:
    """Return whether the sender, a broker user, may send this type of message. The acting person is not checked."""
    await _refresh_sender(context, envelope.sender)
    try:
        context.programme.publishers.check(envelope)
    except NotAuthorised:
        return False
    return True


async def _refresh_sender(context: Context, sender: str) -> None:
    """Update the cached permission of a sender that is not in the settings, but may have been added in the database."""
    cache = context.programme.publishers
    if unlisted := cache.may_be_added([sender]):
        cache.learn(unlisted, await publishers.select_active(context.tx, unlisted))


async def is_authorized(context: AnyContext) -> bool:
    """Return whether both the sender and the acting person may send this message."""
    try:
        context.programme.publishers.check_person(context.envelope.sender, context.message)
        await check_person(context)
    except NotAuthorised, Refuse, Defer:  # A person whose account is not known yet has no permission today.
        return False
    return await may_send(context, context.envelope)
