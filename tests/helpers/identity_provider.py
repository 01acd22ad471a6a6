"""A small identity provider for tests: OpenID Connect with the code flow. It signs everybody in as one person."""

import hashlib
import time
from base64 import b64decode, urlsafe_b64encode
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import parse_qs, urlencode

from joserfc import jwt
from joserfc.jwk import ECKey
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, RedirectResponse, Response
from starlette.routing import Route

CLIENT, SECRET = "pmp-console", "the console's password"


@dataclass
class Provider:
    """``person`` has the claims of whoever signs in. ``url`` is where the provider is served."""

    url: str
    person: Mapping[str, object]
    key: ECKey = field(default_factory=lambda: ECKey.generate_key("P-256", {"kid": "1", "alg": "ES256"}))
    asked: dict[str, dict[str, str]] = field(default_factory=dict)
    """What each code was asked with."""
    secret: str = SECRET

    def app(self) -> Starlette:
        return Starlette(
            routes=[
                Route("/.well-known/openid-configuration", self._configuration),
                Route("/authorize", self._authorize),
                Route("/token", self._token, methods=["POST"]),
                Route("/keys", lambda _: JSONResponse({"keys": [self.key.as_dict(private=False)]})),
            ]
        )

    async def _configuration(self, _: Request) -> Response:
        return JSONResponse(
            {
                "issuer": self.url,
                "authorization_endpoint": f"{self.url}/authorize",
                "token_endpoint": f"{self.url}/token",
                "jwks_uri": f"{self.url}/keys",
                "id_token_signing_alg_values_supported": ["ES256"],
            }
        )

    async def _authorize(self, request: Request) -> Response:
        asked = dict(request.query_params)
        code = f"code-{len(self.asked)}"
        self.asked[code] = asked
        return RedirectResponse(f"{asked['redirect_uri']}?{urlencode({'code': code, 'state': asked['state']})}")

    async def _token(self, request: Request) -> Response:
        """Give the token only to the client that asked, once. It must know its password and the verifier of the code."""
        form = {name: one for name, (one, *_) in parse_qs((await request.body()).decode()).items()}
        login = b64decode(request.headers["authorization"].removeprefix("Basic ")).decode()
        asked = self.asked.pop(form["code"], {})
        digest = hashlib.sha256(form["code_verifier"].encode()).digest()
        is_same = urlsafe_b64encode(digest).decode().rstrip("=") == asked.get("code_challenge")
        if login != f"{CLIENT}:{self.secret}":
            said = "AADSTS7000222: The provided client secret keys are expired. User: ana"
            return JSONResponse({"error": "invalid_client", "error_description": said}, 401)
        if not is_same or form["redirect_uri"] != asked["redirect_uri"]:
            return JSONResponse({"error": "invalid_grant"}, 400)
        now = int(time.time())
        claims = {"iss": self.url, "aud": CLIENT, "iat": now, "exp": now + 60, "nonce": asked["nonce"], **self.person}
        token = jwt.encode({"alg": "ES256", "kid": "1"}, claims, self.key)
        return JSONResponse({"access_token": "a", "token_type": "Bearer", "id_token": token})
