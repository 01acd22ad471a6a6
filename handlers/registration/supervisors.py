"""Decide and end links between delegates and supervisors, and update the registrations that depend on them (rules 7, 23).

A delegate may still be an applicant, whose registration is waiting for a supervisor's approval. The handlers load the links
before they change them, because a refused or ended link can no longer be found.
"""

from collections.abc import Iterable

from handlers.accounts.delegates import decide_link, end_link, find_links_for_message
from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Done
from handlers.registration import notices
from handlers.registration.states import PENDING_STATES
from handlers.registration.transitions import save_registration, store_emailed_registration_deadline
from handlers.registry import handles
from messages.delegate import DelegateDecided, DelegateUnlinked
from store.accounts import delegates
from store.accounts.delegates import OpenLink
from store.registration import registrations
from store.registration.registrations import Registration


@handles(DelegateDecided)
async def link_decided(context: HandlerContext[DelegateDecided]) -> Done:
    """Approve or refuse any request that the list ``delegates`` shows (rules 7, 23)."""
    links_before = await find_links_for_message(context)
    outcome = await decide_link(context)
    await update_applicants(context, links_before, context.message.reason)
    return outcome


@handles(DelegateUnlinked)
async def link_ended(context: HandlerContext[DelegateUnlinked]) -> Done:
    """End any link that the list ``delegates`` shows (rule 23)."""
    links_before = await find_links_for_message(context)
    outcome = await end_link(context)
    await update_applicants(context, links_before, context.message.reason)
    return outcome


async def update_applicants(context: AnyContext, links: Iterable[OpenLink], reason: str | None) -> None:
    """Apply ``update_applicant`` to those delegates of the links whose registration is still pending."""
    for link in links:
        registration = await registrations.get(context.tx, link.delegate_id)
        if registration is not None and registration.state in PENDING_STATES:
            await update_applicant(context, registration, reason)


async def update_applicant(context: AnyContext, registration: Registration, reason: str | None) -> None:
    """Store a registration's state after one of its links has changed. Email the applicant if no supervisor is left."""
    links = await delegates.list_supervisors(context.tx, registration.registration_id)
    if any(link.is_open for link in links):
        await save_registration(context, registration)
        return
    # The applicant is asked to name another supervisor, and gets the full time for that.
    saved = await save_registration(context, registration, has_new_request=True)
    notices.send_supervisors_refused(context, saved, reason)
    is_verified = saved.verified_at is not None  # Until then, the registration waits for its address instead.
    await store_emailed_registration_deadline(context, saved, is_stranded=is_verified)
