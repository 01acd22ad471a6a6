"""Save the input of a form whose session had ended, until its author opens the page again in the same browser.

The hidden inputs ``_token`` (the CSRF token), ``_id`` (the form's ID) and ``_unsent`` (an autosave flag) belong to the
portal.
"""

from __future__ import annotations

import json

from starlette.datastructures import ImmutableMultiDict

from workers.portal.cached_pages import page_address
from workers.portal.form_data import Posted
from workers.portal.request_context import VISITOR, Visit
from workers.portal.session_cache import Shelf


async def keep(visit: Visit, reader: str) -> bool:
    """Save the posted form without passwords and files, and return whether that worked.

    ``reader`` is the identity of the user who may get the form back.
    """
    fields_json = json.dumps(visit.posted.without_secrets("_token", "_unsent")).encode()
    return await _open_form_cache(visit, reader).put(visit.posted.get("_id"), fields_json, is_of_user=reader != VISITOR)


async def find(visit: Visit) -> Posted:
    """Return the saved form of this user for this URL, or an empty one."""
    fields_json = await _open_form_cache(visit, visit.identity).oldest()
    return Posted(ImmutableMultiDict([(name, value) for name, value in json.loads(fields_json or b"[]")]))


async def forget(visit: Visit) -> None:
    """Delete the saved form that this request has restored."""
    await _open_form_cache(visit, visit.identity).remove(visit.unsent.get("_id"))


def _open_form_cache(context: Visit, reader: str) -> Shelf:
    return Shelf(context.site, context.browser, f"unsent {reader} {page_address(context)}")
