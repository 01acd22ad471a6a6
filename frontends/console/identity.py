"""Sign operators in to the console through their organization's identity provider (OpenID Connect, code flow with PKCE).

A setting maps the provider's groups to permissions (``Right``): ``look`` to view pages, ``act`` to change something, and
``reveal`` to see the content of a failed message.
"""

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

from frontends.console._authentication import redirect_signed_in, signed_out_page
from frontends.console.request_context import ConsoleState
from frontends.console.sign_in_causes import explain_failure, explain_missing_permissions
from messages.tls import current_client_context
from workers.infrastructure.logs import list_frames
from workers.settings.web import Right, WebSettings

log = structlog.get_logger("pmp.web")

_TIMEOUT_SECONDS: Final = 10
_SIGN_IN_SECONDS_MAX: Final = 600
_NAME_CLAIMS = ("preferred_username", "email")
"""Claims with a name that people can read. At some providers, users can change it to that of a colleague."""


class IdentityProvider:
    """Sends operators to the provider, and reads who they are when they come back."""

    def __init__(self, site: ConsoleState) -> None:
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
                "encode_client_credentials": False,  # Not every provider decodes a secret in the Basic header.
                "timeout": _TIMEOUT_SECONDS,
            },
        )

    def routes(self) -> Sequence[Route]:
        """Return the sign-in and callback routes. Only they use the cookie that ties a callback to the browser that began."""
        is_secure = self._settings.console_url.startswith("https:")
        cookie = Middleware(
            SessionMiddleware,
            secret_key=secrets.token_urlsafe(),
            max_age=_SIGN_IN_SECONDS_MAX,
            session_cookie="__Host-pmp-sign-in" if is_secure else "pmp-sign-in",
            https_only=is_secure,
        )
        return [
            Route("/sign-in", self._redirect_to_provider, methods=["GET"], middleware=[cookie]),
            Route("/signed-in", self._handle_callback, methods=["GET"], middleware=[cookie]),
        ]

    async def _redirect_to_provider(self, request: Request) -> Response:
        self._trust_current_authorities()
        try:
            response: Response = await self._client.authorize_redirect(
                request, f"{self._settings.console_url}/signed-in"
            )
        except (HTTPError, OAuthError, ValueError, RuntimeError) as error:
            return self._show_failure(error, "Sign-in could not be started.")
        return response

    async def _handle_callback(self, request: Request) -> Response:
        self._trust_current_authorities()
        try:
            token = await self._client.authorize_access_token(request)
            claims: dict[str, object] = dict(token["userinfo"])
            groups_claim = self._settings.oidc_groups
            # Some providers send the groups only from their userinfo endpoint.
            if groups_claim not in claims and await self._has_userinfo():
                userinfo = await self._client.userinfo(token=token)
                if userinfo.get("sub") == claims["sub"]:
                    claims |= userinfo
        except (HTTPError, OAuthError, JoseError, KeyError, ValueError, RuntimeError) as error:
            return self._show_failure(error, "The identity provider could not sign you in.")
        rights = read_permissions(claims, self._settings)
        if not rights:
            cause = explain_missing_permissions(claims, self._settings)
            log.warning("sign_in_failed", reason=cause)
            return signed_out_page(
                self._site,
                403,
                f"Your identity was verified, but you could not be given access to the console. {cause}",
            )
        session_cookie = self._site.sessions.begin(format_operator_name(claims), rights)
        return redirect_signed_in(self._site, session_cookie)

    def _trust_current_authorities(self) -> None:
        self._client.client_kwargs["verify"] = current_client_context()

    async def _has_userinfo(self) -> bool:
        return "userinfo_endpoint" in await self._client.load_server_metadata()

    def _show_failure(self, error: Exception, summary: str) -> Response:
        cause = explain_failure(error)
        log.warning("sign_in_failed", reason=cause, error=type(error).__name__, where=list_frames(error))
        return signed_out_page(self._site, 502, f"{summary} {cause}")


def format_operator_name(claims: Mapping[str, object]) -> str:
    """Return the name for the audit trail. It ends with ``sub``, which never changes and belongs to one person."""
    name = next((f"{claims[claim]} " for claim in _NAME_CLAIMS if claims.get(claim)), "")
    return f"{name}({claims['sub']})"


def read_permissions(claims: Mapping[str, object], settings: WebSettings) -> frozenset[Right]:
    """Return an operator's permissions. Any other permission implies ``look``.

    A provider sends a single group as a string, and several as a list.
    """
    claim_value = claims.get(settings.oidc_groups) or ()
    groups = [claim_value] if isinstance(claim_value, str) else claim_value
    if not isinstance(groups, Sequence):
        return frozenset()
    rights: set[Right] = set()
    for group in groups:
        rights.update(settings.console_rights.get(str(group), ()))
    if rights:
        rights.add("look")
    return frozenset(rights)
