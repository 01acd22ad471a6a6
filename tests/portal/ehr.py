"""A small health record system with SMART's EHR launch. Like SMART's launcher, it takes a code twice and names no key."""

import asyncio
import secrets
from base64 import b64decode, urlsafe_b64encode
from contextlib import asynccontextmanager
from functools import cache
from hashlib import sha256
from html import escape
from urllib.parse import parse_qsl, unquote_plus, urlencode

from joserfc import jwt
from joserfc.jwk import RSAKey
from starlette.applications import Starlette
from starlette.responses import HTMLResponse, JSONResponse, RedirectResponse
from starlette.routing import Route

from frontends.server_common.serve import open_listener, serve
from tests.helpers.seeds import chance
from tests.portal.patients import BORN_ON

CLIENT, SECRET = "pmp", "made-up-secret"


@cache
def key(_name):
    return RSAKey.generate_key(2048)


def patient(*last_names, born_on=None):
    """Return a Patient whose last name is the first one. The others are maiden names."""
    names = [
        {"use": "maiden" if no else "official", "family": name, "given": ["Sam"]} for no, name in enumerate(last_names)
    ]
    return {"resourceType": "Patient", "name": names, "birthDate": born_on or BORN_ON.isoformat()}


def practitioner(*people):
    """Return a Practitioner with a staff number, and the NPI or else the account's id of each of these people."""
    numbers = [
        {"system": "urn:oid:2.16.840.1.113883.4.6", "value": person.form["npi"]}
        if "npi" in person.form
        else {"system": "urn:pmp:account", "value": person.id}
        for person in people
    ]
    return {"resourceType": "Practitioner", "identifier": [{"system": "urn:oid:2.999.1", "value": "17"}, *numbers]}


class MockEhr:
    """Tests change what it answers: ``claims``, ``tokens``, ``configuration``, ``signing_key``, or whole ``answers``.

    The keys of ``answers`` are paths or resource types.
    """

    def __init__(self, port):
        self.url = f"http://localhost:{port}"  # another site than 127.0.0.1
        self.fhir_url, self.clock, self.secret = f"{self.url}/fhir", None, SECRET
        self.resources, self.codes, self.paths = {}, {}, []
        self.headers_by_path = {}
        self.behave()

    def behave(self):
        self.claims, self.tokens, self.configuration, self.answers, self.signing_key = {}, {}, {}, {}, key("own")
        self.error = None
        self.client_authentication = "basic"
        """How it expects the secret: "basic", "encoded_basic" (form-encoded inside the header) or "post"."""

    @property
    def settings(self):
        login = {"client_id": CLIENT, "client_secret": self.secret}
        return {"fhir_url": self.fhir_url, "issuer": f"{self.url}/id", **login, "frame_origins": [self.url]}

    def launch(self, chart, user):
        """Return the portal's path that the button in this chart opens."""
        launch = chance.randbytes(8).hex()
        self.resources |= {f"Patient/p{launch}": chart, f"Practitioner/u{launch}": user}
        return f"/launch?{urlencode({'iss': self.fhir_url, 'launch': launch})}"

    def callback(self, asked):
        """Return where the authorization endpoint sends the browser."""
        assert (asked["response_type"], asked["client_id"], asked["aud"]) == ("code", CLIENT, self.fhir_url)
        assert asked["scope"] == "launch openid fhirUser patient/Patient.read user/Practitioner.read"
        assert asked["code_challenge_method"] == "S256"
        self.codes[code := secrets.token_hex(8)] = dict(asked)
        answer = {"error": self.error} if self.error else {"code": code}
        return f"{asked['redirect_uri']}?{urlencode(answer | {'state': asked['state']})}"

    async def answer(self, request):
        self.paths.append(path := request.url.path)
        self.headers_by_path[path] = request.headers
        if path in self.answers:
            return self.answers[path]
        match path.split("/")[1:]:
            case ["chart"]:
                frames = (f'<iframe src="{escape(url)}"></iframe>' for url in request.query_params.getlist("frame"))
                return HTMLResponse("<style>iframe{width:100%;height:600px}</style>" + "".join(frames))
            case ["authorize"]:
                return RedirectResponse(self.callback(request.query_params))
            case ["token"]:
                return self._token(dict(parse_qsl((await request.body()).decode())), request.headers)
            case ["fhir", "Patient" | "Practitioner" as kind, name]:
                assert request.headers["authorization"] == f"Bearer access-{name[1:]}"
                if self.answers.get(kind):
                    return self.answers[kind]
                return JSONResponse({"id": name} | self.resources[f"{kind}/{name}"])
        endpoints = {"authorization_endpoint": f"{self.url}/authorize", "token_endpoint": f"{self.url}/token"}
        keys = {"jwks_uri": f"{self.url}/keys"}
        documents = {
            "/fhir/.well-known/smart-configuration": endpoints | keys | self.configuration,
            "/id/.well-known/openid-configuration": keys,
            "/keys": {"keys": [{"kty": "EC"}, key("own").as_dict(private=False)]},
        }
        return JSONResponse(documents.get(path), 200 if path in documents else 404)

    def _is_client(self, form, headers):
        if not self.secret:
            return form["client_id"] == CLIENT
        if self.client_authentication == "post":
            return (form.get("client_id"), form.get("client_secret")) == (CLIENT, self.secret)
        credentials = b64decode(headers.get("authorization", "").removeprefix("Basic ")).decode()
        if self.client_authentication == "encoded_basic":
            credentials = unquote_plus(credentials)
        return credentials == f"{CLIENT}:{self.secret}"

    def _token(self, form, headers):
        asked = self.codes[form["code"]]
        challenge = urlsafe_b64encode(sha256(form["code_verifier"].encode()).digest()).decode().rstrip("=")
        if not self._is_client(form, headers):
            return JSONResponse({"error": "invalid_client"}, 400)
        if (challenge, form["redirect_uri"]) != (asked["code_challenge"], asked["redirect_uri"]):
            return JSONResponse({"error": "invalid_grant"}, 400)
        now, launch = int(self.clock().timestamp()), asked["launch"]
        claims = {"iss": f"{self.url}/id", "aud": CLIENT, "sub": "user-17", "iat": now, "exp": now + 300}
        claims |= {"nonce": asked["nonce"], "fhirUser": f"Practitioner/u{launch}"}
        claims |= {name: value(launch) if callable(value) else value for name, value in self.claims.items()}
        claims = {name: value for name, value in claims.items() if value is not None}
        id_token = jwt.encode({"alg": "RS256"}, claims, self.signing_key)
        tokens = {"access_token": f"access-{launch}", "id_token": id_token, "patient": f"p{launch}"}
        return JSONResponse(tokens | self.tokens)


@asynccontextmanager
async def serving(app, listening):
    stopping = asyncio.Event()
    server = asyncio.create_task(serve(app, listening, stopping))
    try:
        yield
    finally:
        stopping.set()
        await server


@asynccontextmanager
async def mock_ehr():
    listening = open_listener("127.0.0.1:0", "EHR")
    ehr = MockEhr(listening.getsockname()[1])
    async with serving(Starlette(routes=[Route("/{path:path}", ehr.answer, methods=["GET", "POST"])]), listening):
        yield ehr
