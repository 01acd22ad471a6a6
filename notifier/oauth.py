"""Get access tokens for the mail server with OAuth 2 client credentials (RFC 6749 §4.4).

A failure is either ``Temporary``, so that the email is retried, or ``ServerMisconfigured``, which an operator must fix.
"""

import asyncio
import json
import re
import time
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import httpx2
from pydantic import BaseModel, Field, ValidationError

from messages.http_client import create_direct_client
from messages.tls import explain_certificate_error
from notifier.transport import ServerMisconfigured, Temporary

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

    def __init__(self, client: OAuthClient, ca_file: str | Path | None, timeout_seconds: float) -> None:
        self._client = client
        self._ca_file = ca_file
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
                result = await self._request_token()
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

    async def _request_token(self) -> _TokenResponse | Temporary | ServerMisconfigured:
        try:
            response = await self._post()
        except (OSError, httpx2.HTTPError, httpx2.InvalidURL) as error:
            if cause := explain_certificate_error(error):
                return ServerMisconfigured(f"the token server's certificate was not accepted: {cause}")
            return Temporary(code=None, reply="the token server cannot be reached")
        status, body = response.status_code, response.content
        if status in (408, 429) or status >= 500:
            return Temporary(code=None, reply=f"the token server responded with status {status}")
        if status != 200:
            return ServerMisconfigured(f"the token server responded with status {status}{_error_code(body)}")
        try:
            return _TokenResponse.model_validate_json(body)
        except ValidationError:
            return ServerMisconfigured("the token server's response does not contain an access token")

    async def _post(self) -> httpx2.Response:
        client = self._client
        form = {
            "grant_type": "client_credentials",
            "client_id": client.client_id,
            "client_secret": client.client_secret,
        }
        if client.scope:
            form["scope"] = client.scope
        async with create_direct_client(self._timeout_seconds, self._ca_file) as http:
            return await http.post(client.token_url, data=form, headers={"Accept": "application/json"})


def _error_code(body: bytes) -> str:
    """Return the code of a refusal (RFC 6749 §5.2). Its description is left out, because it may repeat what we sent."""
    with suppress(ValueError, LookupError, TypeError, RecursionError):
        code = json.loads(body)["error"]
        if re.fullmatch("[a-z_]{1,40}", code):
            return f" {code}"
    return ""
