"""Keep a form that could not be sent under its sign-in, until its author opens the page again in this browser."""

from __future__ import annotations

import json

from starlette.datastructures import ImmutableMultiDict

from workers.portal.cached_pages import page_address
from workers.portal.form_data import Posted
from workers.portal.request_context import VISITOR, Visit
from workers.portal.session_cache import Shelf


async def keep(visit: Visit, reader: str) -> bool:
    """Keep the posted form without passwords and files. ``reader`` is a ``Visit.identity``. Return whether it is kept."""
    fields_json = json.dumps(visit.posted.without_secrets("_token", "_unsent")).encode()
    return await _open_form_cache(visit, reader).put(visit.posted.get("_id"), fields_json, is_of_user=reader != VISITOR)


async def find(visit: Visit) -> Posted:
    """Return the form that waits for this user at this address, or an empty one."""
    fields_json = await _open_form_cache(visit, visit.identity).oldest()
    return Posted(ImmutableMultiDict([(name, value) for name, value in json.loads(fields_json or b"[]")]))


async def forget(visit: Visit) -> None:
    """Remove ``visit.unsent``, because the user has it back."""
    await _open_form_cache(visit, visit.identity).remove(visit.unsent.get("_id"))


def _open_form_cache(visit: Visit, reader: str) -> Shelf:
    return Shelf(visit.site, visit.browser, f"unsent {reader} {page_address(visit)}")
