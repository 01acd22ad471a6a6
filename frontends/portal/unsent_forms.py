"""Save the input of a form whose session had ended, until its author opens the page again in the same browser.

It also serves browsers without scripts, which have no drafts.
"""

import json

from starlette.datastructures import ImmutableMultiDict

from frontends.portal.cached_pages import page_address
from frontends.portal.form_data import FormData
from frontends.portal.request_context import VISITOR, RequestContext
from frontends.portal.session_cache import SessionCache


async def save_form(context: RequestContext, owner: str) -> bool:
    """Save the posted form without passwords and files, and return whether that worked.

    ``owner`` is the identity of the user who may get the form back.
    """
    fields_json = json.dumps(context.posted.without_secrets("_token")).encode()
    return await _open_form_cache(context, owner).put(
        context.posted.get("_id"), fields_json, is_of_user=owner != VISITOR
    )


async def load_form(context: RequestContext) -> FormData:
    """Return the saved form of this user for this URL, or an empty one."""
    fields_json = await _open_form_cache(context, context.identity).oldest()
    return FormData(ImmutableMultiDict([(name, value) for name, value in json.loads(fields_json or b"[]")]))


async def delete_form(context: RequestContext) -> None:
    """Delete the saved form that this request has restored."""
    await _open_form_cache(context, context.identity).remove(context.unsent.get("_id"))


def _open_form_cache(context: RequestContext, reader: str) -> SessionCache:
    return SessionCache(context.site, context.browser, f"unsent {reader} {page_address(context)}")
