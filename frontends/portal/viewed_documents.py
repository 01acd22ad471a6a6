"""Remember which documents a session has received, so that an administrator cannot accept several of them unseen (rule 4)."""

from typing import Final, Literal

from frontends.portal.request_context import RequestContext
from frontends.portal.session_cache import SessionCache
from messages.list import ListedDocument

View = Literal["opened", "embedded"]
"""The user opened the document, or the browser loaded it for a preview, which it may be unable to display."""

_EMBEDDED_DESTINATIONS: Final = frozenset({"image", "object", "embed"})


async def record_view(context: RequestContext, document: ListedDocument) -> None:
    """Store that this request receives the document."""
    is_embedded = context.request.headers.get("sec-fetch-dest") in _EMBEDDED_DESTINATIONS
    view: View = "embedded" if is_embedded else "opened"
    await _open_cache(context).put(_name_entry(view, document), b"", is_of_user=True)


async def load_view(context: RequestContext, document: ListedDocument) -> View | None:
    """Return how the session received the document in the last hour, or None if it did not."""
    for view in ("opened", "embedded"):
        if await _open_cache(context).get(_name_entry(view, document)) is not None:
            return view
    return None


def _name_entry(view: View, document: ListedDocument) -> str:
    return f"{view} {document.document_id} {document.sha256}"


def _open_cache(context: RequestContext) -> SessionCache:
    return SessionCache(context.site, context.secret, topic="documents")
