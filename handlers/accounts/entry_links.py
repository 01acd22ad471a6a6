"""Email one-time sign-in links to people who cannot sign in with a password (rule 121).

Such a link proves only that the person can read a mailbox, so its session has few permissions. Only the hash of the
link's secret is stored.
"""

from datetime import timedelta

from handlers.accounts.passwords import decrypt_secret
from handlers.accounts.sessions import (
    check_session_still_active,
    check_session_unused,
    describe_new_session_user,
    start_session,
)
from handlers.accounts.signed_in import is_submission_contact
from handlers.context import HandlerContext, PrepareContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.program.dates import format_local_datetime
from handlers.registry import handles
from handlers.rights.administrators import is_address_listed
from handlers.secrets.links import Link, hash_link_secret, new_link
from messages.registration import RegistrationEmailVerified
from messages.session import SessionLinkOpened, SessionLinkRequested
from store.accounts import entry_links, sessions
from store.contract import Conflict
from store.messaging import bounces


def make_entry_link(_: SessionLinkRequested, context: PrepareContext) -> Link:
    """Make a link even if the address is unknown, so that the timing reveals nothing."""
    return new_link(context.programme.vault, page="/enter")


@handles(SessionLinkRequested, prepare=make_entry_link)
async def request_link(context: HandlerContext[SessionLinkRequested, Link]) -> Done:
    """Email a link to someone who has opened a ticket, a pharmacy's contact or an administrator in the settings (rule 121).

    Any other address gets the same reply after the same SQL statements, but no email.
    """
    tx = context.tx
    address = context.message.address
    policy = context.policy
    link = context.prepared
    recent_requests = await entry_links.count_requests(tx, address, context.now - timedelta(hours=1))
    # Sign-in links have the same hourly limit and lifetime as password reset links.
    if recent_requests >= policy.resets_per_hour:
        raise Refuse(
            "too_many_requests",
            "Too many sign-in links have been requested for this email address in the past hour. "
            "Please try again later (rule 121).",
            field="address",
        )
    expires_at = context.now + timedelta(minutes=policy.reset_minutes)
    await entry_links.insert(tx, link.link_id, address, link.secret_hash, now=context.now, expires_at=expires_at)
    # Both queries always run, so that the response time does not reveal whether the address is known.
    has_tickets = await sessions.has_tickets(tx, address)
    is_contact = await is_submission_contact(context, address)
    if has_tickets or is_contact or is_address_listed(address, context.programme.administrators):
        context.notify(
            "account.entry_link",
            address,
            {
                "link": link.fact,
                "minutes_valid": policy.reset_minutes,
                "expires_at_text": format_local_datetime(expires_at, policy),
            },
        )
    return DONE


def hash_token(message: SessionLinkOpened | RegistrationEmailVerified, context: PrepareContext) -> str:
    """Return the hash of the link's secret."""
    return hash_link_secret(decrypt_secret(message.token, field="token", context=context).secret)


# A duplicate of the message gets the same reply again, unless ``check_repeat`` refuses it.
@handles(SessionLinkOpened, prepare=hash_token, check_repeat=check_session_still_active)
async def open_link(context: HandlerContext[SessionLinkOpened, str]) -> Done:
    """Use up the link, and begin a session for its address (rule 121)."""
    message = context.message
    link = await entry_links.get_open(context.tx, message.link_id, context.now)
    # ``context.prepared`` is the hash of the token in the message, and ``message.session`` is the hash of the new session's
    # secret.
    if link is None or link.secret_hash != context.prepared:
        raise Refuse(
            "link_not_valid",
            "This link is invalid, has expired, has already been used, or was replaced by a newer link. "
            "Please request a new link (rule 121).",
            field="token",
        )
    await check_session_unused(context, message.session)
    if not await entry_links.use(context.tx, message.link_id):
        raise Conflict("This link was just used or replaced by another request.")
    if link.requested_at is not None:
        await bounces.restore_if_reached(context.tx, link.address_key, emailed_at=link.requested_at, now=context.now)
    # A link's user has no account ID, and is identified only by the normalized email address.
    session = await start_session(context, message.session, holder="link", holder_id="", address=link.address_key)
    return Done((await describe_new_session_user(context, session)).as_json())
