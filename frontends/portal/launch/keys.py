"""Derive all secrets of an EHR launch from its ID and a cookie, so that any portal process can serve each step.

A launch's ID has the form ``<EHR name>.<Unix time>.<cookie tag><random part>``. The tag is a short hash of the cookie's
secret.
"""

import hmac
import re
import secrets
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from frontends.portal.cookies import BrowserSecret, cookie_name
from frontends.portal.site import PortalSettings, Site

_COOKIE_PREFIX: Final = "pmp-launch-"
"""The tag follows. Two charts that open at once in a new browser each set a cookie, and neither may replace the other."""
_LAUNCH_ID: Final = re.compile(r"(?P<ehr>[^.]+)\.(?P<begun_at>[0-9]{10})\.(?P<tag>[0-9a-f]{8})[0-9a-f]{24}")
_AUTHORIZATION_SECONDS: Final = 600
"""How long the browser may stay at the EHR. It is enough to sign in there again."""


@dataclass(frozen=True, slots=True)
class LaunchKeys:
    """One launch in one browser. The ID is no secret: it names the EHR, the time and the cookie."""

    id: str
    cookie: BrowserSecret

    @classmethod
    def new(cls, site: Site, request: Request, ehr_name: str) -> LaunchKeys:
        """Return the keys of a new launch. A cookie that the browser has is used again."""
        prefix = cookie_name(_COOKIE_PREFIX, site.settings)
        existing_secret = next((text for name, text in request.cookies.items() if name.startswith(prefix)), "")
        cookie = BrowserSecret.of(existing_secret)  # An empty text yields a new secret.
        started_at = int(site.clock().timestamp())
        return cls(f"{ehr_name}.{started_at}.{_derive_cookie_tag(cookie)}{secrets.token_hex(12)}", cookie)

    @classmethod
    def find(cls, site: Site, request: Request, launch_id: str) -> LaunchKeys | None:
        """Return the keys of a launch, or None if this browser lacks its cookie."""
        match = _LAUNCH_ID.fullmatch(launch_id)
        if match is None:
            return None
        secret = request.cookies.get(cookie_name(_COOKIE_PREFIX + match["tag"], site.settings))
        return cls(launch_id, BrowserSecret.of(secret)) if secret else None

    @classmethod
    def from_oauth_state(cls, site: Site, request: Request, ehr_name: str) -> LaunchKeys | None:
        """Return the launch in the parameter ``state``, if this browser has just begun it with this EHR."""
        state = request.query_params.get("state", "")
        keys = cls.find(site, request, state.rpartition(".")[0])
        if keys is None or not hmac.compare_digest(state.encode(), keys.state.encode()):
            return None
        launch_ehr_name, started_at, _ = keys.id.split(".")
        if launch_ehr_name != ehr_name:
            return None
        age_seconds = site.clock().timestamp() - int(started_at)
        return keys if age_seconds <= _AUTHORIZATION_SECONDS else None

    @property
    def state(self) -> str:
        """Return the OAuth ``state``, which ties the EHR's redirect to this browser."""
        return f"{self.id}.{self._derive('state')}"

    @property
    def nonce(self) -> str:
        """Return the OpenID Connect nonce, which ties the ID token to this launch."""
        return self._derive("nonce")

    @property
    def verifier(self) -> str:
        """Return the PKCE (Proof Key for Code Exchange) verifier, which ties the authorization code to this launch."""
        return self._derive("verifier")

    @property
    def request_id(self) -> str:
        """Return the ID of the only patient search that this launch makes."""
        return self._derive("request")[:32]

    @property
    def session(self) -> BrowserSecret:
        """Return the secret of the launch's session; the prefix "s" marks it as signed in. The browser never gets it."""
        return BrowserSecret(f"s{self._derive('session')}")

    @property
    def path(self) -> str:
        """Return the address of the launch's page and forms."""
        return f"/launch/{self.id}/report"

    def set_cookie(self, response: Response, settings: PortalSettings) -> None:
        """Set the cookie. In a frame of another site, browsers that block third-party cookies keep only partitioned ones."""
        name = cookie_name(_COOKIE_PREFIX + _derive_cookie_tag(self.cookie), settings)
        response.set_cookie(name, self.cookie.text, secure=True, httponly=True, samesite="none", partitioned=True)

    def _derive(self, purpose: str) -> str:
        return self.cookie.derive("launch", self.id, purpose).hex()


def _derive_cookie_tag(cookie: BrowserSecret) -> str:
    return cookie.derive("launch cookie").hex()[:8]
