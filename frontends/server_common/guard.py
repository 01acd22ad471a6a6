"""Reject cross-site requests (CSRF and DNS rebinding), and add security headers to every response."""

from collections.abc import Iterable
from typing import Final
from urllib.parse import urlsplit

from starlette.datastructures import Headers, MutableHeaders
from starlette.responses import PlainTextResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

LOOPBACK = frozenset({"127.0.0.1", "localhost", "::1"})

HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
    "Referrer-Policy": "same-origin",  # "no-referrer" would turn the Origin of our own forms into "null"
    "Cross-Origin-Opener-Policy": "same-origin",
}
_ONLY_TLS = {"Strict-Transport-Security": "max-age=31536000"}
_POLICY: Final = "Content-Security-Policy"
EMBEDDING: Final = {_POLICY: f"{HEADERS[_POLICY]}; object-src 'self'; frame-src 'self'"}
"""The header for a page that shows an uploaded PDF. Browsers treat their viewer as an object or as a frame."""
EMBEDDED: Final = {_POLICY: "default-src 'none'; object-src 'self'; form-action 'none'; frame-ancestors 'self'"}
"""The header for such a file. It lacks ``sandbox``, with which browsers refuse to start their viewer."""


def policy_with_style(nonce: str) -> dict[str, str]:
    """Return the header for a page that has one style element of its own."""
    return {_POLICY: HEADERS[_POLICY].replace("style-src 'self'", f"style-src 'self' 'nonce-{nonce}'")}


class Guard:
    """ASGI middleware. ``health_path`` is served under any host name, because load balancers request it by IP address."""

    def __init__(self, app: ASGIApp, url: str = "", what: str = "console", *, health_path: str | None = None) -> None:
        self._app = app
        self._server_name = what
        self._health_path = health_path
        self._host = urlsplit(url).netloc.lower()
        self._headers = HEADERS | (_ONLY_TLS if url.startswith("https:") else {})

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer the request, or refuse it."""

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                security_headers = dict(self._headers)
                if _POLICY in headers:  # A page's own policy takes precedence.
                    security_headers[_POLICY] = headers[_POLICY]
                headers.update(security_headers)
            await send(message)

        is_probe = scope["method"] in ("GET", "HEAD") and scope["path"] == self._health_path
        rejection = None if is_probe else self._find_rejection_reason(scope["method"], Headers(scope=scope))
        app = self._app if rejection is None else PlainTextResponse(rejection, 403)
        await app({**scope, "headers": _without_backslashes(scope["headers"])}, receive, send_with_headers)

    def _find_rejection_reason(self, method: str, headers: Headers) -> str | None:
        """Return why this request does not come from a page of ours, or None."""
        host = headers.get("host", "").lower()
        if host != self._host and not is_loopback(host):  # Another site may have pointed its DNS name at us.
            return (
                f"The {self._server_name} is not available at this host name. "
                f"Check PMP_{self._server_name.upper()}_URL, and make sure that any proxy preserves the Host header."
            )
        if method in ("GET", "HEAD"):
            return None
        fetch_site = headers.get("sec-fetch-site")
        is_ours = fetch_site == "same-origin"
        if fetch_site is None:  # Older browsers send only Origin.
            is_ours = headers.get("origin") in (f"http://{host}", f"https://{host}")
        return None if is_ours else "This form was submitted from another website and cannot be accepted."


def _without_backslashes(headers: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    """Remove backslashes from cookies. Ours have none, and older Pythons need seconds for many of them (CVE-2024-7592)."""
    return [(name, value.replace(b"\\", b"") if name == b"cookie" else value) for name, value in headers]


def is_loopback(address: str) -> bool:
    """Return whether ``host:port`` names this machine."""
    try:
        return urlsplit(f"//{address}").hostname in LOOPBACK
    except ValueError:
        return False
