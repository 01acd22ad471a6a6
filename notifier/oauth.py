"""Get access tokens for the mail server with OAuth 2 client credentials (RFC 6749 §4.4).

``http.client`` follows no redirects and ignores proxy variables, so the secret goes only to the configured host. A failure is
either ``Temporary``, so that the email is retried, or ``ServerMisconfigured``, which an operator must fix.
"""

from __future__ import annotations

import asyncio
import http.client
import json
import re
import ssl
import time
from contextlib import closing, suppress
from dataclasses import dataclass, field
from urllib.parse import urlencode, urlsplit, urlunsplit

from pydantic import BaseModel, Field, ValidationError

from messages.tls import current_client_context, explain_certificate_error
from notifier.transport import ServerMisconfigured, Temporary

_RESPONSE_BYTES_MAX = 64 * 1024
_USABLE_SHARE_OF_LIFETIME = 0.8
"""A token is renewed after this share of its lifetime."""
_FAILURE_CACHE_SECONDS = 5.0
"""For this long, others who need a token get the same failure without another request."""


@dataclass(frozen=True, slots=True)
class OAuthClient:
    """Our registration at a token server."""

    token_url: str
    client_id: str
    client_secret: str = field(repr=False)
    scope: str = ""


class NoToken(Exception):
    """The token server gave no token. ``result`` is what that means for an email."""

    def __init__(self, result: Temporary | ServerMisconfigured) -> None:
        super().__init__(result)
        self.result = result


class _TokenResponse(BaseModel):
    access_token: str = Field(pattern=r"^[!-~]+$")
    expires_in: float = 300.0


class TokenCache:
    """Keeps one token for all connections, until it is about to expire or the mail server refuses it."""

    def __init__(self, client: OAuthClient, context: ssl.SSLContext | None, timeout_seconds: float) -> None:
        self._client = client
        self.context = context
        self._timeout_seconds = timeout_seconds
        self._lock = asyncio.Lock()
        self._cached: str | Temporary | ServerMisconfigured = ""
        self._cached_until = 0.0

    async def get(self) -> str:
        """Return a token.

        Raises:
            NoToken: the token server is unavailable, or rejects us.
        """
        async with self._lock:
            if time.monotonic() >= self._cached_until:
                result = await asyncio.to_thread(self._request_token)
                if isinstance(result, _TokenResponse):
                    self._cached = result.access_token
                    seconds = result.expires_in * _USABLE_SHARE_OF_LIFETIME
                else:
                    self._cached = result
                    seconds = _FAILURE_CACHE_SECONDS
                self._cached_until = time.monotonic() + seconds
            if not isinstance(self._cached, str):
                raise NoToken(self._cached)
            return self._cached

    def forget(self) -> None:
        """Drop the cached token, so that a new one is requested next time."""
        self._cached_until = 0.0

    def _request_token(self) -> _TokenResponse | Temporary | ServerMisconfigured:
        try:
            status, body = self._post()
        except ssl.SSLCertVerificationError as error:
            return ServerMisconfigured(
                f"the token server's certificate was not accepted: {explain_certificate_error(error)}"
            )
        except (OSError, http.client.HTTPException):
            return Temporary(code=None, reply="the token server cannot be reached")
        if status in (408, 429) or status >= 500:
            return Temporary(code=None, reply=f"the token server responded with status {status}")
        if status != 200:
            return ServerMisconfigured(f"the token server responded with status {status}{_error_code(body)}")
        try:
            return _TokenResponse.model_validate_json(body)
        except ValidationError:
            return ServerMisconfigured("the token server's response does not contain an access token")

    def _post(self) -> tuple[int, bytes]:
        """Send the token request, and return the response's status and body."""
        client = self._client
        url = urlsplit(client.token_url)
        form = {
            "grant_type": "client_credentials",
            "client_id": client.client_id,
            "client_secret": client.client_secret,
        }
        if client.scope:
            form["scope"] = client.scope
        connection: http.client.HTTPConnection
        if url.scheme == "https":
            ssl_context = self.context or current_client_context()  # The default trusts the system's authorities.
            connection = http.client.HTTPSConnection(url.netloc, timeout=self._timeout_seconds, context=ssl_context)
        else:
            connection = http.client.HTTPConnection(url.netloc, timeout=self._timeout_seconds)
        path_and_query = urlunsplit(("", "", url.path or "/", url.query, ""))
        with closing(connection):
            headers = {"Content-Type": "application/x-www-form-urlencoded", "Accept": "application/json"}
            connection.request("POST", path_and_query, urlencode(form), headers)
            with connection.getresponse() as response:
                return response.status, response.read(_RESPONSE_BYTES_MAX)


def _error_code(body: bytes) -> str:
    """Return the code of a refusal (RFC 6749 §5.2). Its description is left out, because it may repeat what we sent."""
    with suppress(ValueError, LookupError, TypeError, RecursionError):
        code = json.loads(body)["error"]
        if re.fullmatch("[a-z_]{1,40}", code):
            return f" {code}"
    return ""
