"""Implement Post/Redirect/Get for every page.

The response to a form is stored in the session cache, which is encrypted with the secret in the browser's cookie. The
browser is redirected to a URL with the cached page's ID, so Back and reload never post the form again. Each form has a
random ID in its hidden input ``_id``, from which the IDs of its messages are derived, so that a double click takes
effect once.
"""

import re
import secrets
from typing import Final
from urllib.parse import quote

from pydantic import BaseModel, ValidationError
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from frontends.portal.request_context import RequestContext
from frontends.portal.session_cache import SessionCache
from messages.session import SignedIn

_PAGE_ID_PARAMETER: Final = "_page"
_CSP_HEADER: Final = "content-security-policy"
_FORM_ID: Final = re.compile(r'(?<=name="_id" value=")[^"]+')
_SECONDS_LEFT: Final = re.compile(r'(?<=data-seconds=")\d+')
_OUTAGE_SECONDS: Final = 60
"""For this long, a page that reports an outage of the back end is shown without checking the session."""


class KeptPage(BaseModel):
    """The answer to a form."""

    address: str  # The page's path and query.
    status: int
    html: str
    policy: str | None  # Its Content-Security-Policy header.
    posted_id: str  # The ID of the form that was posted.
    standing: frozenset[str]
    """The role and the rights for which it was made."""
    kept_at: float

    def is_permitted(self, user: SignedIn | None) -> bool:
        """Return whether the user still has the role and all the permissions for which the page was made."""
        return self.standing <= _standing(user)

    def reports_recent_outage(self, visit: RequestContext) -> bool:
        """Return whether the back end has just failed to reply to the form (202: queued, 503: unavailable)."""
        return self.status in (202, 503) and visit.site.clock().timestamp() - self.kept_at < _OUTAGE_SECONDS

    def shown(self, visit: RequestContext) -> Response:
        """Return the page with new form IDs, so that going back and submitting a form does not count as a double click.

        The form that was posted keeps its ID: its message may have arrived, so a retry must send the same message.
        """
        html = _FORM_ID.sub(lambda match: match[0] if match[0] == self.posted_id else visit.new_form_id(), self.html)
        if visit.visitor is not None:
            html = _SECONDS_LEFT.sub(str(visit.visitor.seconds_left), html)
        return HTMLResponse(html, self.status, {_CSP_HEADER: self.policy} if self.policy else None)


def extract_page_id(request: Request) -> tuple[Request, str]:
    """Return the request without the ID of a cached page in its query, and that ID. It is empty if there is none."""
    parameters = request.scope["query_string"].split(b"&")
    query = b"&".join(
        parameter for parameter in parameters if not parameter.startswith(f"{_PAGE_ID_PARAMETER}=".encode())
    )
    page_id = "" if request.method == "POST" else request.query_params.get(_PAGE_ID_PARAMETER, "")
    return Request({**request.scope, "query_string": query}, request.receive), page_id


def page_address(context: RequestContext) -> str:
    """Return the path and query of the request."""
    path = quote(context.request.scope["path"])
    query = context.request.url.query
    return f"{path}?{query}" if query else path


async def cache_and_redirect(context: RequestContext, response: Response, *, has_input: bool = False) -> Response:
    """Cache an HTML response and return a redirect to it. A response that cannot be cached is returned unchanged.

    A page that ``has_input`` of an unsaved form, as a refusal does, is deleted once that form is saved.
    """
    if not isinstance(response, HTMLResponse) or "content-disposition" in response.headers or not context.has_cookie:
        return response
    page = KeptPage(
        address=page_address(context),
        status=response.status_code,
        html=bytes(response.body).decode(),
        policy=response.headers.get(_CSP_HEADER),
        posted_id=context.posted.get("_id"),
        standing=_standing(context.visitor),
        kept_at=context.site.clock().timestamp(),
    )
    # A sign-in or sign-out changes the secret, so use the one that the browser will send next.
    cache = SessionCache(context.site, context.next_secret, topic="pages")
    page_id = secrets.token_hex(12)
    if has_input and context.answered_forms:
        page_id = f"{_name_group(context, context.answered_forms[0])}.{page_id}"
    is_signed_in = context.visitor is not None
    # ``is_of_user`` selects the disk quota: signed-in users have a larger one than anonymous visitors.
    if not await cache.put(f"page {page_id}", page.model_dump_json().encode(), is_of_user=is_signed_in):
        return response
    separator = "&" if "?" in page.address else "?"
    cached_url = f"{page.address}{separator}{_PAGE_ID_PARAMETER}={page_id}"
    if context.bookmark:  # The page asked for a name under which other pages can link back to it.
        await cache.put(f"bookmark {context.bookmark}", cached_url.encode(), is_of_user=is_signed_in)
    redirect = RedirectResponse(cached_url, 303)
    redirect.raw_headers += [(name, value) for name, value in response.raw_headers if name == b"set-cookie"]
    return redirect


async def load_page(context: RequestContext, page_id: str) -> KeptPage | None:
    """Return the cached page with this ID, if it still exists and belongs to the requested URL."""
    try:
        page = KeptPage.model_validate_json(await _open_page_cache(context).get(f"page {page_id}") or b"")
    except ValidationError:  # The page has expired, or another release cached it.
        return None
    return page if page.address == page_address(context) else None


async def find_bookmarked_url(context: RequestContext, bookmark: str) -> str | None:
    """Return the URL of the latest page that was cached under this bookmark name."""
    address = await _open_page_cache(context).get(f"bookmark {bookmark}")
    return address.decode() if address else None


async def delete_pages(context: RequestContext) -> None:
    """Delete all pages that were cached under the request's session secret."""
    await _open_page_cache(context).clear()


async def delete_refusals(context: RequestContext) -> None:
    """Delete the cached pages that have earlier input of the form that this request has saved."""
    for name in context.answered_forms:
        await _open_page_cache(context).remove_group(f"page {_name_group(context, name)}")


def _name_group(context: RequestContext, form_name: str) -> str:
    return context.secret.derive("refusals", context.request.url.path, form_name).hex()[:8]


def _open_page_cache(context: RequestContext) -> SessionCache:
    return SessionCache(context.site, context.secret, topic="pages")


def _standing(user: SignedIn | None) -> frozenset[str]:
    """Return the user's type (account, applicant or one-time link), role, permissions and their grounds as one set."""
    if user is None:
        return frozenset()
    return frozenset((user.holder, f"role {user.role}", *user.rights, *(user.grounds or ())))
