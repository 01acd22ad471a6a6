"""Show the terms of use, and let users accept a new version."""

from starlette.responses import Response

from frontends.portal.fields import Checkbox
from frontends.portal.forms import Form
from frontends.portal.navigation import get_home_path
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.sending import Refused
from messages.account import AccountTermsAccepted
from messages.lists.accounts import ListedAccount
from messages.lists.terms import ListedTerms


@page("/terms", "anyone", is_limited=False)
@page("/terms/{version:path}", "anyone", is_limited=False)
async def terms_of_use(context: RequestContext) -> Response:
    """Show a version, by default the one in force. A user who has not accepted that one gets the form."""
    terms = await _load_terms(context, context.path.get("version"))
    if terms is None:
        return context.render("message.html", "Terms of use", paragraphs=["No terms of use have been published yet."])
    form = Form(
        context, Checkbox("agrees", "I have read and agree to the terms of use", is_sent=False), button="Accept"
    )
    must_accept = context.visitor is not None and context.visitor.terms_to_accept == terms.version
    if must_accept and await form.send(AccountTermsAccepted, version=terms.version, accepted_at=context.sent_at):
        return await _redirect_after_acceptance(context)
    if form.is_posted and not must_accept:  # The second click of a double click, or a session that has ended.
        return context.redirect(context.next_page)
    title = "Accept the terms of use" if must_accept else "Terms of use"
    return context.render("sessions/terms.html", title, terms=terms, form=form, must_accept=must_accept)


async def _load_terms(context: RequestContext, version: str | None) -> ListedTerms | None:
    """Return a version, by default the one in force, or None if no terms have been published."""
    terms_page = await context.read_list("terms", state="in_force")
    in_force = next((row for row in terms_page.items if isinstance(row, ListedTerms)), None)
    # Not every version name is valid as a lookup key. Such a version can be read only while it is in force.
    if in_force and version in (None, in_force.version):
        return in_force
    return await context.read_one("terms", ListedTerms, version) if version else None


async def _redirect_after_acceptance(context: RequestContext) -> Response:
    """Ask for a missing phone number, unless the user was on the way to a specific page."""
    has_no_destination = context.next_page in ("/", "/account", get_home_path(context.visitor))
    if has_no_destination and await _lacks_phone(context):
        return context.redirect("/account/details", "You have accepted the terms of use. Please add your phone number.")
    return context.redirect(context.next_page, "You have accepted the terms of use.")


async def _lacks_phone(context: RequestContext) -> bool:
    """Return whether the account came from an earlier system without a phone number."""
    try:
        return not (await context.read_one("account", ListedAccount)).phone
    except Refused:  # The user has something more urgent to do first, such as changing the password.
        return False
