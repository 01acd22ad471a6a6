"""Sign operators in through the identity provider of their organisation (OpenID Connect, code flow with PKCE)."""

from __future__ import annotations

import secrets
from collections.abc import Mapping, Sequence
from typing import Final

import structlog
from authlib.integrations.starlette_client import OAuth, OAuthError
from httpx2 import HTTPError
from joserfc.errors import JoseError
from starlette.middleware import Middleware
from starlette.middleware.sessions import SessionMiddleware
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from messages.tls import client_context
from workers.infrastructure.logs import places
from workers.settings.web import Right, WebSettings
from workers.web.console.request_context import Site, signed_in, signed_out
from workers.web.console.sign_in_causes import why_failed, why_no_rights

log = structlog.get_logger("pmp.web")

_PATIENCE_SECONDS: Final = 10
_AT_THE_PROVIDER_SECONDS: Final = 600
_NAMES = ("preferred_username", "email")
"""Claims with a name that people can read. At some providers, users can change it to that of a colleague."""


class IdentityProvider:
    """Sends operators to the provider, and reads who they are when they come back."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._settings: WebSettings = site.settings
        self._client = OAuth().register(
            "pmp",
            client_id=self._settings.oidc_client_id,
            client_secret=self._settings.oidc_client_secret.get_secret_value() or None,
            server_metadata_url=f"{self._settings.oidc_issuer}/.well-known/openid-configuration",
            client_kwargs={
                "scope": self._settings.oidc_scopes,
                "code_challenge_method": "S256",
                "timeout": _PATIENCE_SECONDS,
                "verify": client_context(),
            },
        )

    def routes(self) -> Sequence[Route]:
        """Return both addresses. Only they use this cookie, which ties the answer to the browser that asked."""
        is_secure = self._settings.console_url.startswith("https:")
        cookie = Middleware(
            SessionMiddleware, secret_key=secrets.token_urlsafe(), max_age=_AT_THE_PROVIDER_SECONDS,
            session_cookie="__Host-pmp-sign-in" if is_secure else "pmp-sign-in", https_only=is_secure,
        )  # fmt: skip
        return [
            Route("/sign-in", self._leave, methods=["GET"], middleware=[cookie]),
            Route("/signed-in", self._come_back, methods=["GET"], middleware=[cookie]),
        ]

    async def _leave(self, request: Request) -> Response:
        try:
            answer: Response = await self._client.authorize_redirect(request, f"{self._settings.console_url}/signed-in")
        except (HTTPError, OAuthError, ValueError, RuntimeError) as error:
            return self._failed(error, "The sign-in cannot begin.")
        return answer

    async def _come_back(self, request: Request) -> Response:
        try:
            token = await self._client.authorize_access_token(request)
            claims: dict[str, object] = dict(token["userinfo"])
            if self._settings.oidc_groups not in claims and await self._has_userinfo():  # some tell groups only there
                more = await self._client.userinfo(token=token)
                claims |= more if more.get("sub") == claims["sub"] else {}
        except (HTTPError, OAuthError, JoseError, KeyError, ValueError, RuntimeError) as error:
            return self._failed(error, "The identity provider did not sign you in.")
        rights = rights_of(claims, self._settings)
        if not rights:
            cause = why_no_rights(claims, self._settings)
            log.warning("sign_in_failed", reason=cause)
            return signed_out(
                self._site, 403, f"You are signed in, but none of your groups may use the console. {cause}"
            )
        return signed_in(self._site, self._site.sessions.begin(operator_of(claims), rights))

    async def _has_userinfo(self) -> bool:
        return "userinfo_endpoint" in await self._client.load_server_metadata()

    def _failed(self, error: Exception, what: str) -> Response:
        cause = why_failed(error)
        log.warning("sign_in_failed", reason=cause, error=type(error).__name__, where=places(error))
        return signed_out(self._site, 502, f"{what} {cause}")


def operator_of(claims: Mapping[str, object]) -> str:
    """Return the name for the audit trail. It ends with ``sub``, which never changes and belongs to one person."""
    name = next((f"{claims[one]} " for one in _NAMES if claims.get(one)), "")
    return f"{name}({claims['sub']})"


def rights_of(claims: Mapping[str, object], settings: WebSettings) -> frozenset[Right]:
    """Return what an operator may do. Who may act or reveal may also look.

    A provider sends one group as a text, and several as a list.
    """
    groups = claims.get(settings.oidc_groups) or ()
    found = [groups] if isinstance(groups, str) else groups
    if not isinstance(found, Sequence):
        return frozenset()
    rights = {right for group in found for right in settings.console_rights.get(str(group), ())}
    return frozenset(rights | {"look"} if rights else ())
