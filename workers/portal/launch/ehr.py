"""Talk to an EHR: OAuth 2 with PKCE, its ID token, and two FHIR resources. Nothing is kept between requests."""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from typing import Annotated, Any, Final, TypeVar
from urllib.parse import urlsplit

import httpx2
from authlib.oauth2.rfc6749.parameters import prepare_grant_uri, prepare_token_request
from authlib.oauth2.rfc7636 import create_s256_code_challenge
from authlib.oidc.core import CodeIDToken
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import RSAKey
from joserfc.jws import JWSRegistry
from pydantic import BaseModel, ConfigDict, Field, JsonValue, ValidationError

from messages.tls import client_context, why_untrusted
from workers.portal.launch import oauth
from workers.portal.launch.keys import LaunchKeys
from workers.portal.site import Ehr
from workers.server_common.guard import is_loopback

# The client logs each address, and one has the patient's id. Its core logs the answers' headers.
logging.getLogger("httpx2").setLevel(logging.WARNING)
logging.getLogger("httpcore2").setLevel(logging.WARNING)

_SECONDS_MAX: Final = 10.0
"""For each answer. A doctor waits in front of a patient."""
_BYTES_MAX: Final = 256 * 1024
"""As for a request in FHIR, which has both resources."""
_LEEWAY_SECONDS: Final = 60
"""The clocks of two organizations differ."""
_FHIR_ID: Final = r"(?!\.+(?:/|$))[A-Za-z0-9._-]{1,256}"
"""Wider than FHIR's 64 characters, but never more than one step of a path."""
_PRACTITIONER: Final = re.compile(rf"Practitioner/({_FHIR_ID})(?:/_history/{_FHIR_ID})?")

_tls_context: Final = cache(client_context)
"""Loading the authorities blocks, so it is done once."""


class EhrFailed(Exception):
    """The EHR did not answer, or its answer is of no use. The text is ours, so pages and logs may show it."""


class _ClientRejected(EhrFailed):
    """The server did not accept the client's credentials."""


class _Document(BaseModel):
    model_config = ConfigDict(hide_input_in_errors=True)


class _Endpoints(_Document):
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str | None = None
    # A launch works without these two, so an unexpected type must not fail it.
    issuer: JsonValue = None
    token_endpoint_auth_methods_supported: JsonValue = None


class _OpenIdEndpoints(_Document):
    jwks_uri: str


class _KeySet(_Document):
    keys: list[dict[str, Any]]


class _Tokens(_Document):
    access_token: Annotated[str, Field(pattern=r"^[!-~]+$")]
    # A server leaves these two out if it has not granted their scopes.
    id_token: str | None = None
    patient: str | None = None
    scope: JsonValue = None


class _Resource(_Document, extra="allow"):
    resourceType: str  # noqa: N815 - FHIR's name
    id: str


_D = TypeVar("_D", bound=_Document)


@dataclass(frozen=True, slots=True)
class Chart:
    """The open chart, and who has it open. ``subject`` is that user's id in the EHR."""

    subject: str
    patient: JsonValue
    practitioner: JsonValue


class EhrClient:
    """The portal as the OAuth client of one EHR. Each method raises ``EhrFailed``."""

    def __init__(self, ehr: Ehr, portal_url: str) -> None:
        self.ehr = ehr
        self._redirect_uri = f"{portal_url}/launch/back/{ehr.name}"

    async def authorization_url(self, keys: LaunchKeys, launch: str) -> str:
        """Return where the browser asks for a code."""
        async with self._http() as http:
            endpoint = self._checked((await self._endpoints(http)).authorization_endpoint)
        url: str = prepare_grant_uri(
            endpoint,
            self.ehr.client_id,
            "code",
            redirect_uri=self._redirect_uri,
            scope=" ".join(oauth.SCOPES),
            state=keys.state,
            launch=launch,
            aud=self.ehr.fhir_url,
            nonce=keys.nonce,
            code_challenge=create_s256_code_challenge(keys.verifier),
            code_challenge_method="S256",
        )
        return url

    async def chart(self, keys: LaunchKeys, code: str, now: datetime) -> Chart:
        """Exchange the code, check who the user is, and read both resources. The access token goes no further."""
        async with self._http() as http:
            endpoints = await self._endpoints(http)
            tokens = await self._exchange(http, endpoints, code, keys.verifier)
            try:
                return await self._read_chart(http, endpoints, tokens, keys.nonce, now)
            except EhrFailed as failure:
                # Some servers drop scopes without an error, which only shows when a later step fails.
                advice = oauth.describe_missing_scopes(tokens.scope)
                raise EhrFailed(f"{failure} {advice}".rstrip()) from None

    async def _read_chart(
        self, http: httpx2.AsyncClient, endpoints: _Endpoints, tokens: _Tokens, nonce: str, now: datetime
    ) -> Chart:
        if tokens.id_token is None:
            raise EhrFailed("The token response has no usable id_token.")
        if tokens.patient is None or not re.fullmatch(_FHIR_ID, tokens.patient):
            raise EhrFailed("The token response has no usable patient.")
        id_token = _signed(tokens.id_token, await self._key_set(http, endpoints))
        self._check_issuer(id_token, endpoints)
        self._check_claims(id_token, tokens.access_token, nonce, now)
        practitioner_id = self._read_practitioner_id(id_token)
        patient = await self._resource(http, "Patient", tokens.patient, tokens)
        practitioner = await self._resource(http, "Practitioner", practitioner_id, tokens)
        return Chart(str(id_token.claims["sub"]), patient, practitioner)

    def _http(self) -> httpx2.AsyncClient:
        """Return a client for one step, so that no cookie of the EHR passes from one user to another."""
        headers = {"Accept": "application/json", "Accept-Encoding": "identity"}
        return httpx2.AsyncClient(verify=_tls_context(), headers=headers, follow_redirects=False, timeout=None)

    async def _endpoints(self, http: httpx2.AsyncClient) -> _Endpoints:
        url = f"{self.ehr.fhir_url}/.well-known/smart-configuration"
        # An Epic site may have different endpoints for each client. Other servers ignore the header.
        headers = {"Epic-Client-ID": self.ehr.client_id}
        return await self._read(http, url, _Endpoints, "The SMART configuration", headers)

    async def _exchange(self, http: httpx2.AsyncClient, endpoints: _Endpoints, code: str, verifier: str) -> _Tokens:
        """Exchange the code for tokens. If the server rejects the client, try the next way to send its secret."""
        url = endpoints.token_endpoint
        request = prepare_token_request("authorization_code", "", self._redirect_uri, code=code, code_verifier=verifier)
        methods = endpoints.token_endpoint_auth_methods_supported
        rejections: list[_ClientRejected] = []
        for authentication in oauth.list_client_authentications(self.ehr, methods):
            content_type = {"Content-Type": "application/x-www-form-urlencoded"}
            _, headers, form = authentication.prepare("POST", url, content_type, request)
            try:
                return await self._read(http, url, _Tokens, "The token response", headers, form)
            except _ClientRejected as rejection:
                rejections.append(rejection)
            except EhrFailed as failure:
                if not rejections:
                    raise
                # Some servers discard the code after a rejection, so either response may name the real cause.
                raise EhrFailed(f"{rejections[0]} The secret was then sent in another way. {failure}") from None
        raise EhrFailed(f"{rejections[0]} Check client_id and client_secret.")

    async def _key_set(self, http: httpx2.AsyncClient, endpoints: _Endpoints) -> _KeySet:
        url = endpoints.jwks_uri
        if url is None:  # SMART 1 names the keys only at the issuer
            at_issuer = f"{self.ehr.issuer.rstrip('/')}/.well-known/openid-configuration"
            url = (await self._read(http, at_issuer, _OpenIdEndpoints, "The OpenID configuration")).jwks_uri
        return await self._read(http, url, _KeySet, "The key set")

    def _check_issuer(self, id_token: jwt.Token, endpoints: _Endpoints) -> None:
        """Accept the configured issuer, and the one in the SMART configuration, which also names the signing keys."""
        issuer = id_token.claims.get("iss")
        if not issuer or issuer not in (self.ehr.issuer, endpoints.issuer):
            raise EhrFailed(f"The ID token is not valid. Check iss. {oauth.describe_issuer(issuer)}")

    def _check_claims(self, id_token: jwt.Token, access_token: str, nonce: str, now: datetime) -> None:
        options = {"aud": {"values": [self.ehr.client_id]}}
        expected = {"nonce": nonce, "client_id": self.ehr.client_id, "access_token": access_token}
        claims = CodeIDToken(id_token.claims, id_token.header, options, expected)
        try:
            claims.validate(int(now.timestamp()), _LEEWAY_SECONDS)
        except (JoseError, ValueError, TypeError) as error:
            claim = getattr(error, "claim", "a claim")
            raise EhrFailed(f"The ID token is not valid. Check {claim}.") from None

    def _read_practitioner_id(self, id_token: jwt.Token) -> str:
        reference = str(id_token.claims.get("fhirUser")).removeprefix(f"{self.ehr.fhir_url}/")
        practitioner = _PRACTITIONER.fullmatch(reference)
        if practitioner is None:
            raise EhrFailed("The claim fhirUser names no Practitioner on the FHIR server.")
        return practitioner[1]

    async def _resource(self, http: httpx2.AsyncClient, kind: str, resource_id: str, tokens: _Tokens) -> JsonValue:
        headers = {"Authorization": f"Bearer {tokens.access_token}", "Accept": "application/fhir+json"}
        found = await self._read(http, f"{self.ehr.fhir_url}/{kind}/{resource_id}", _Resource, f"The {kind}", headers)
        if (found.resourceType, found.id) != (kind, resource_id):
            raise EhrFailed(f"The {kind} is not the one that was asked for.")
        return found.model_dump()

    async def _read(
        self,
        http: httpx2.AsyncClient,
        url: str,
        model: type[_D],
        what: str,
        headers: Mapping[str, str] | None = None,
        form: str | None = None,
    ) -> _D:
        try:
            request = http.stream("POST" if form else "GET", self._checked(url), headers=headers, content=form)
            async with asyncio.timeout(_SECONDS_MAX), request as response:
                if response.status_code != httpx2.codes.OK:
                    raise await _explain_status(response, what)
                body = await _read_body(response, what)
            return model.model_validate_json(body)
        except TimeoutError:
            raise EhrFailed(f"{what} did not arrive within {_SECONDS_MAX:g} seconds.") from None
        except (httpx2.HTTPError, httpx2.InvalidURL) as error:
            raise EhrFailed(f"{what} could not be read: {why_untrusted(error) or type(error).__name__}.") from None
        except ValidationError as error:
            field = next(iter(error.errors()[0]["loc"]), "JSON object")
            raise EhrFailed(f"{what} has no usable {field}.") from None

    def _checked(self, url: str) -> str:
        """Return an address that the EHR names, if it has TLS. Only an EHR on this machine may name one without."""
        with suppress(ValueError):
            parts = urlsplit(url)
            is_here = is_loopback(parts.netloc) and is_loopback(urlsplit(self.ehr.fhir_url).netloc)
            if parts.hostname and (parts.scheme == "https" or (parts.scheme == "http" and is_here)):
                return url
        raise EhrFailed("The configuration names an address without https.")


async def _read_body(response: httpx2.Response, what: str) -> bytes:
    """Return the body of a response without its byte order mark."""
    body = bytearray()
    async for part in response.aiter_raw():
        body += part
        if len(body) > _BYTES_MAX:
            raise EhrFailed(f"{what} is larger than {_BYTES_MAX // 1024} KiB.")
    return bytes(body).removeprefix(b"\xef\xbb\xbf")


async def _explain_status(response: httpx2.Response, what: str) -> EhrFailed:
    """Return the failure for an error response, with its OAuth error code if it has one."""
    error_code = None
    with suppress(EhrFailed, httpx2.HTTPError):  # The status is worth reporting even if the body is unreadable.
        error_code = oauth.read_error_code(await _read_body(response, what))
    text = f"{what} has the HTTP status {response.status_code}."
    if error_code:
        text += f" The EHR answered {error_code}."
    if error_code in ("invalid_client", "unauthorized_client") or response.status_code == httpx2.codes.UNAUTHORIZED:
        return _ClientRejected(text)
    return EhrFailed(text)


def _signed(id_token: str, key_set: _KeySet) -> jwt.Token:
    """Return the token if a published key has signed it. Some tokens do not name their key, so each is tried."""
    registry = JWSRegistry(algorithms=["RS256"], strict_check_header=False)
    for key in key_set.keys:
        with suppress(JoseError, ValueError, TypeError, KeyError):
            return jwt.decode(id_token, RSAKey.import_key(key), registry=registry)
    raise EhrFailed("No published key has signed the ID token with RS256.")
