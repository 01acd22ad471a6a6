"""Let a user accept the terms of use inside an EHR launch, before its search runs (rules 26, 123).

The EHR's code can be exchanged only once, so the search waits in the launch's encrypted cache while the user reads.
"""

from typing import Final

from pydantic import BaseModel
from starlette.responses import Response

from frontends.portal.fields import Checkbox, Hidden
from frontends.portal.forms import Form
from frontends.portal.launch.request_context import LaunchContext
from frontends.portal.request_context import RequestContext
from frontends.portal.session_cache import SessionCache
from messages.account import AccountTermsAccepted
from messages.history import Animal, Criteria, OtherName
from messages.lists.terms import ListedTerms

_ENTRY: Final = "search"


class ChartSearch(BaseModel):
    """The search for the patient whose chart is open in the EHR."""

    on_behalf_of: str | None
    patient: Criteria
    other_names: tuple[OtherName, ...] | None
    animal: Animal | None


async def hold_search(context: LaunchContext, search: ChartSearch) -> bool:
    """Keep a search until the user has accepted the terms. Return False if it cannot be stored."""
    return await _open_cache(context).put(_ENTRY, search.model_dump_json().encode(), is_of_user=True)


async def load_held_search(context: LaunchContext) -> ChartSearch | None:
    """Return the search that is waiting for the terms, or None."""
    content = await _open_cache(context).get(_ENTRY)
    return ChartSearch.model_validate_json(content) if content else None


async def forget_search(context: LaunchContext) -> None:
    """Delete a search that has run."""
    await _open_cache(context).remove(_ENTRY)


def _open_cache(context: LaunchContext) -> SessionCache:
    return SessionCache(context.site, context.secret, topic="launch")


async def ask_for_terms(context: LaunchContext) -> Response | None:
    """Return the page with the terms, or None if the user has accepted them, which this request may do."""
    assert context.visitor is not None  # The session was checked.
    if context.visitor.terms_to_accept is None:
        return None
    # The terms are public, and the launch's session can read no list.
    terms_page = await RequestContext(context.site, context.request).read_list("terms", state="in_force")
    terms = next(row for row in terms_page.items if isinstance(row, ListedTerms))
    form = Form(
        context,
        Checkbox("agrees", "I have read and agree to the terms of use", is_sent=False),
        Hidden("version"),
        button="Accept and view report",
        name="terms",
        initial={"version": terms.version},
    )
    if form.is_posted and form.values.get("version") != terms.version:
        return context.redirect(context.keys.path)  # Newer terms took effect while the page was open.
    if await form.send(AccountTermsAccepted, accepted_at=context.sent_at):
        return None
    return context.render("launch/terms.html", "Accept the terms of use", terms=terms, form=form)
