"""Post/Redirect/Get for every page: what answers a form is kept, and gets an address that Back and reload can open."""

from __future__ import annotations

import re
import secrets
from typing import Final
from urllib.parse import quote

from pydantic import BaseModel, ValidationError
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from messages.session import SignedIn
from workers.portal.request_context import Visit
from workers.portal.session_cache import Shelf

_PARAMETER: Final = "_page"
_POLICY: Final = "content-security-policy"
_FORM_ID: Final = re.compile(r'(?<=name="_id" value=")[^"]+')
_SECONDS_LEFT: Final = re.compile(r'(?<=data-seconds=")\d+')
_OUTAGE_SECONDS: Final = 60
"""For so long, a page that says that the workers do not answer is shown without asking them about the session."""


class KeptPage(BaseModel):
    """The answer to a form."""

    address: str
    status: int
    html: str
    policy: str | None
    posted_id: str
    standing: frozenset[str]
    """The role and the rights for which it was made."""
    kept_at: float

    def is_for(self, user: SignedIn | None) -> bool:
        """Return whether the user has lost nothing of that standing."""
        return self.standing <= _standing(user)

    def tells_of_outage(self, visit: Visit) -> bool:
        """Return whether the workers have just failed to answer its form."""
        return self.status in (202, 503) and visit.site.clock().timestamp() - self.kept_at < _OUTAGE_SECONDS

    def shown(self, visit: Visit) -> Response:
        """Return the page with new form ids, so that going back and sending a form is no double click.

        A form that has the posted id keeps it: its message may have arrived, and the next try must be the same one.
        """
        html = _FORM_ID.sub(lambda found: found[0] if found[0] == self.posted_id else visit.new_form_id(), self.html)
        if visit.visitor is not None:
            html = _SECONDS_LEFT.sub(str(visit.visitor.seconds_left), html)
        return HTMLResponse(html, self.status, {_POLICY: self.policy} if self.policy else None)


def split_id(request: Request) -> tuple[Request, str]:
    """Return the request as pages see it, and the id of the kept page that it asks for."""
    parts = request.scope["query_string"].split(b"&")
    query = b"&".join(part for part in parts if not part.startswith(f"{_PARAMETER}=".encode()))
    page_id = "" if request.method == "POST" else request.query_params.get(_PARAMETER, "")
    return Request({**request.scope, "query_string": query}, request.receive), page_id


def page_address(visit: Visit) -> str:
    """Return the path and query of the request."""
    path, query = quote(visit.request.scope["path"]), visit.request.url.query
    return f"{path}?{query}" if query else path


async def keep(visit: Visit, response: Response) -> Response:
    """Return a redirect to this page. Anything else, and a page that cannot be kept, is returned as it is."""
    if not isinstance(response, HTMLResponse) or "content-disposition" in response.headers or not visit.has_cookie:
        return response
    page = KeptPage(
        address=page_address(visit),
        status=response.status_code,
        html=bytes(response.body).decode(),
        policy=response.headers.get(_POLICY),
        posted_id=visit.posted.get("_id"),
        standing=_standing(visit.visitor),
        kept_at=visit.site.clock().timestamp(),
    )
    shelf, page_id = Shelf(visit.site, visit.next_secret, "pages"), secrets.token_hex(12)
    if not await shelf.put(f"page {page_id}", page.model_dump_json().encode(), is_of_user=visit.visitor is not None):
        return response
    address = f"{page.address}{'&' if '?' in page.address else '?'}{_PARAMETER}={page_id}"
    if visit.bookmark:
        await shelf.put(f"bookmark {visit.bookmark}", address.encode(), is_of_user=visit.visitor is not None)
    redirect = RedirectResponse(address, 303)
    redirect.raw_headers += [header for header in response.raw_headers if header[0] == b"set-cookie"]
    return redirect


async def find(visit: Visit, page_id: str) -> KeptPage | None:
    """Return the page that this browser got at this address, if it is still kept."""
    try:
        page = KeptPage.model_validate_json(await _shelf(visit).get(f"page {page_id}") or b"")
    except ValidationError:  # it is gone, or another release has kept it
        return None
    return page if page.address == page_address(visit) else None


async def bookmarked(visit: Visit, bookmark: str) -> str | None:
    """Return the address of the latest page that was kept with this ``Visit.bookmark``."""
    address = await _shelf(visit).get(f"bookmark {bookmark}")
    return address.decode() if address else None


async def forget(visit: Visit) -> None:
    """Remove all pages that were kept under the secret with which the request came."""
    await _shelf(visit).clear()


def _shelf(visit: Visit) -> Shelf:
    return Shelf(visit.site, visit.secret, "pages")


def _standing(user: SignedIn | None) -> frozenset[str]:
    return frozenset(() if user is None else (user.holder, f"role {user.role}", *user.rights))
