"""Call an electronic health record system (EHR) during a SMART on FHIR launch.

The client uses OAuth 2 with PKCE, verifies the ID token, and reads two FHIR resources: the Patient whose chart is open
and the Practitioner who opened it. Nothing is stored between requests. ``LaunchKeys`` derives a launch's state, nonce
and PKCE verifier from the browser's cookie.

FHIR is HL7's standard for health data APIs, and SMART adds OAuth to it. PKCE (Proof Key for Code Exchange) ties an
authorization code to the client that requested it.
"""

import asyncio
import logging
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Annotated, Any, Final
from urllib.parse import urlsplit

import httpx2
from authlib.oauth2.claims import ClaimsOption
from authlib.oauth2.rfc6749.parameters import prepare_grant_uri, prepare_token_request
from authlib.oauth2.rfc7636 import create_s256_code_challenge
from authlib.oidc.core import CodeIDToken
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import RSAKey
from joserfc.jws import JWSRegistry
from pydantic import BaseModel, ConfigDict, Field, JsonValue, ValidationError

from frontends.portal.launch import oauth
from frontends.portal.launch.keys import LaunchKeys
from frontends.portal.site import Ehr
from frontends.server_common.guard import is_loopback
from messages.http_client import drop_socks_proxies
from messages.tls import current_client_context, explain_certificate_error

# httpx2 logs each URL, and one of them contains the patient's ID. httpcore2 logs the response headers.
logging.getLogger("httpx2").setLevel(logging.WARNING)
logging.getLogger("httpcore2").setLevel(logging.WARNING)

_SECONDS_MAX: Final = 10.0
"""The timeout for each response. It is short because a clinician is waiting with a patient."""
_BYTES_MAX: Final = 256 * 1024
"""The size limit of a response. A request to our FHIR API, which holds both resources, has the same limit."""
_LEEWAY_SECONDS: Final = 60
"""The clocks of two organizations differ."""
_FHIR_ID: Final = r"(?!\.+(?:/|$))[A-Za-z0-9._-]{1,256}"
"""Allows more than FHIR's 64 characters, but never more than one path segment."""
_PRACTITIONER: Final = re.compile(rf"Practitioner/({_FHIR_ID})(?:/_history/{_FHIR_ID})?")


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


@dataclass(frozen=True, slots=True)
class Chart:
    """The open chart, and who has it open. ``subject`` is that user's ID in the EHR."""

    subject: str
    patient: JsonValue
    practitioner: JsonValue


class EhrClient:
    """The portal as the OAuth client of one EHR. Each method raises ``EhrFailed``."""

    def __init__(self, ehr: Ehr, portal_url: str) -> None:
        self.ehr = ehr
        self._redirect_uri = f"{portal_url}/launch/back/{ehr.name}"

    async def authorization_url(self, keys: LaunchKeys, launch: str) -> str:
        """Return the URL at which the browser requests an authorization code. ``launch`` is the EHR's launch token."""
        async with self._create_http_client() as http:
            endpoint = self._require_https((await self._fetch_endpoints(http)).authorization_endpoint)
        url: str = prepare_grant_uri(
            endpoint,
            self.ehr.client_id,
            response_type="code",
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
        async with self._create_http_client() as http:
            endpoints = await self._fetch_endpoints(http)
            tokens = await self._exchange_code(http, endpoints, code, keys.verifier)
            try:
                return await self._read_chart(http, endpoints, tokens, keys.nonce, now)
            except EhrFailed as failure:
                # Some servers drop scopes without an error, which only shows when a later step fails.
                advice = oauth.describe_missing_scopes(tokens.scope)
                raise EhrFailed(f"{failure} {advice}".rstrip()) from None

    async def _read_chart(
        self, http: httpx2.AsyncClient, endpoints: _Endpoints, tokens: _Tokens, nonce: str, now: datetime
    ) -> Chart:
        """Verify the ID token, and fetch the patient and the practitioner."""
        if tokens.id_token is None:
            raise EhrFailed("The token response has no usable id_token.")
        if tokens.patient is None or not re.fullmatch(_FHIR_ID, tokens.patient):
            raise EhrFailed("The token response has no usable patient.")
        id_token = _verify_signature(tokens.id_token, await self._fetch_key_set(http, endpoints))
        self._check_issuer(id_token, endpoints)
        self._check_claims(id_token, tokens.access_token, nonce, now)
        practitioner_id = self._read_practitioner_id(id_token)
        patient = await self._fetch_resource(http, "Patient", tokens.patient, tokens)
        practitioner = await self._fetch_resource(http, "Practitioner", practitioner_id, tokens)
        return Chart(str(id_token.claims["sub"]), patient, practitioner)

    def _create_http_client(self) -> httpx2.AsyncClient:
        """Return a client for one step, so that no cookie of the EHR passes from one user to another."""
        drop_socks_proxies()
        headers = {"Accept": "application/json", "Accept-Encoding": "identity"}
        return httpx2.AsyncClient(
            verify=current_client_context(), headers=headers, follow_redirects=False, timeout=None
        )

    async def _fetch_endpoints(self, http: httpx2.AsyncClient) -> _Endpoints:
        url = f"{self.ehr.fhir_url}/.well-known/smart-configuration"
        # An Epic site may have different endpoints for each client. Other servers ignore the header.
        headers = {"Epic-Client-ID": self.ehr.client_id}
        return await self._fetch_document(http, url, _Endpoints, "The SMART configuration", headers)

    async def _exchange_code(
        self, http: httpx2.AsyncClient, endpoints: _Endpoints, code: str, verifier: str
    ) -> _Tokens:
        """Exchange the code for tokens. If the server rejects the client, try the next way to send its secret."""
        url = endpoints.token_endpoint
        request = prepare_token_request(
            "authorization_code", body="", redirect_uri=self._redirect_uri, code=code, code_verifier=verifier
        )
        methods = endpoints.token_endpoint_auth_methods_supported
        rejections: list[_ClientRejected] = []
        for authentication in oauth.list_client_authentications(self.ehr, methods):
            content_type = {"Content-Type": "application/x-www-form-urlencoded"}
            _url, headers, form = authentication.prepare("POST", url, content_type, request)
            try:
                return await self._fetch_document(http, url, _Tokens, "The token response", headers, form)
            except _ClientRejected as rejection:
                rejections.append(rejection)
            except EhrFailed as failure:
                if not rejections:
                    raise
                # Some servers discard the code after a rejection, so either response may name the real cause.
                raise EhrFailed(f"{rejections[0]} The secret was then sent in another way. {failure}") from None
        raise EhrFailed(f"{rejections[0]} Check client_id and client_secret.")

    async def _fetch_key_set(self, http: httpx2.AsyncClient, endpoints: _Endpoints) -> _KeySet:
        url = endpoints.jwks_uri
        if url is None:  # SMART 1 names the keys only at the issuer
            discovery_url = f"{self.ehr.issuer.rstrip('/')}/.well-known/openid-configuration"
            discovery = await self._fetch_document(http, discovery_url, _OpenIdEndpoints, "The OpenID configuration")
            url = discovery.jwks_uri
        return await self._fetch_document(http, url, _KeySet, "The key set")

    def _check_issuer(self, id_token: jwt.Token, endpoints: _Endpoints) -> None:
        """Accept the configured issuer, and the one in the SMART configuration, which also names the signing keys."""
        issuer = id_token.claims.get("iss")
        if not issuer or issuer not in (self.ehr.issuer, endpoints.issuer):
            raise EhrFailed(f"The ID token is not valid. Check iss. {oauth.describe_issuer(issuer)}")

    def _check_claims(self, id_token: jwt.Token, access_token: str, nonce: str, now: datetime) -> None:
        options = {"aud": ClaimsOption(values=[self.ehr.client_id])}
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
            raise EhrFailed("The fhirUser claim does not refer to a Practitioner on the FHIR server.")
        return practitioner[1]

    async def _fetch_resource(
        self, http: httpx2.AsyncClient, resource_type: str, resource_id: str, tokens: _Tokens
    ) -> JsonValue:
        headers = {"Authorization": f"Bearer {tokens.access_token}", "Accept": "application/fhir+json"}
        resource = await self._fetch_document(
            http,
            f"{self.ehr.fhir_url}/{resource_type}/{resource_id}",
            _Resource,
            f"The FHIR {resource_type} resource",
            headers,
        )
        if (resource.resourceType, resource.id) != (resource_type, resource_id):
            raise EhrFailed(f"The FHIR {resource_type} resource is not the one that was requested.")
        return resource.model_dump()

    async def _fetch_document[DocumentT: _Document](
        self,
        http: httpx2.AsyncClient,
        url: str,
        model: type[DocumentT],
        description: str,
        headers: Mapping[str, str] | None = None,
        form: str | None = None,
    ) -> DocumentT:
        """GET a JSON document, or POST ``form`` for it, and parse it. ``description`` names it in error messages."""
        try:
            request = http.stream("POST" if form else "GET", self._require_https(url), headers=headers, content=form)
            async with asyncio.timeout(_SECONDS_MAX), request as response:
                if response.status_code != httpx2.codes.OK:
                    raise await _explain_status(response, description)
                body = await _read_body(response, description)
            return model.model_validate_json(body)
        except TimeoutError:
            raise EhrFailed(f"{description} did not arrive within {_SECONDS_MAX:g} seconds.") from None
        except (httpx2.HTTPError, httpx2.InvalidURL) as error:
            # Only a certificate problem has an explanation.
            reason = explain_certificate_error(error) or type(error).__name__
            raise EhrFailed(f"{description} could not be read: {reason}.") from None
        except ValidationError as error:
            field = next(iter(error.errors()[0]["loc"]), "JSON object")
            raise EhrFailed(f"{description} has no usable {field}.") from None

    def _require_https(self, url: str) -> str:
        """Return a URL from the EHR if it uses HTTPS. Only an EHR on this machine may name a local HTTP URL."""
        with suppress(ValueError):
            parts = urlsplit(url)
            is_local = is_loopback(parts.netloc) and is_loopback(urlsplit(self.ehr.fhir_url).netloc)
            if parts.hostname and (parts.scheme == "https" or (parts.scheme == "http" and is_local)):
                return url
        raise EhrFailed("The configuration contains a URL that does not use HTTPS.")


async def _read_body(response: httpx2.Response, description: str) -> bytes:
    """Return the body of a response without its byte order mark."""
    body = bytearray()
    async for chunk in response.aiter_raw():
        body += chunk
        if len(body) > _BYTES_MAX:
            raise EhrFailed(f"{description} is larger than {_BYTES_MAX // 1024} KiB.")
    return bytes(body).removeprefix(b"\xef\xbb\xbf")


async def _explain_status(response: httpx2.Response, description: str) -> EhrFailed:
    """Return the failure for an error response, with its OAuth error code if it has one."""
    error_code = None
    with suppress(EhrFailed, httpx2.HTTPError):  # The status is worth reporting even if the body is unreadable.
        error_code = oauth.read_error_code(await _read_body(response, description))
    text = f"{description} could not be retrieved: HTTP status {response.status_code}."
    if error_code:
        text += f" The EHR returned {error_code}."
    if error_code in ("invalid_client", "unauthorized_client") or response.status_code == httpx2.codes.UNAUTHORIZED:
        return _ClientRejected(text)
    return EhrFailed(text)


def _verify_signature(id_token: str, key_set: _KeySet) -> jwt.Token:
    """Return the token if a published key has signed it. Some tokens do not name their key, so each is tried."""
    registry = JWSRegistry(algorithms=["RS256"], strict_check_header=False)
    for key in key_set.keys:
        with suppress(JoseError, ValueError, TypeError, KeyError):
            return jwt.decode(id_token, RSAKey.import_key(key), registry=registry)
    raise EhrFailed("The ID token is not signed with RS256 by any of the EHR's published keys.")
