"""Handle the ways in which the OAuth servers of EHR vendors differ, and describe their errors without quoting them."""

import re
from contextlib import suppress
from typing import Final
from urllib.parse import quote

from authlib.oauth2.auth import ClientAuth
from pydantic_core import from_json

from frontends.portal.site import Ehr

SCOPES: Final = ("launch", "openid", "fhirUser", "patient/Patient.read", "user/Practitioner.read")
ERROR_CODES: Final = frozenset(
    {
        "access_denied",
        "insufficient_scope",
        "invalid_client",
        "invalid_grant",
        "invalid_request",
        "invalid_scope",
        "invalid_token",
        "login_required",
        "server_error",
        "temporarily_unavailable",
        "unauthorized_client",
        "unsupported_grant_type",
        "unsupported_response_type",
    }
)
"""OAuth's own error codes. Any other text could contain a token or patient data, so only these are shown and logged."""

_RESOURCE_SCOPE: Final = re.compile(r"(?P<context>patient|user)/(?P<resource>\w+|\*)\.(?:read|\*|c?ru?d?s?)")
"""A scope that allows reading a resource, in the syntax of SMART v1 or v2."""
_PLAIN_URL: Final = re.compile(r"https?://[A-Za-z0-9._:/~-]{1,200}")


def list_client_authentications(ehr: Ehr, supported_methods: object) -> list[ClientAuth]:
    """Return the ways to authenticate at the token endpoint, in the order in which to try them.

    RFC 6749, section 2.3.1, requires form encoding inside the Basic header, but only some servers decode it. Sending the
    secret in the request body avoids that question, so it comes first if the server supports it.
    """
    if not ehr.client_secret:
        return [ClientAuth(ehr.client_id, "", auth_method="none")]
    authentications = []
    if isinstance(supported_methods, list) and "client_secret_post" in supported_methods:
        authentications.append(ClientAuth(ehr.client_id, ehr.client_secret, auth_method="client_secret_post"))
    authentications.append(ClientAuth(ehr.client_id, ehr.client_secret, encode_client_credentials=False))
    credentials = ehr.client_id + ehr.client_secret
    if quote(credentials, safe="") != credentials:
        authentications.append(ClientAuth(ehr.client_id, ehr.client_secret, encode_client_credentials=True))
    return authentications


def read_error_code(body: bytes) -> str | None:
    """Return the error code in the body of an error response, if it is one of OAuth's own."""
    with suppress(ValueError):
        match from_json(body):
            case {"error": str(code)} if code in ERROR_CODES:
                return code
    return None


def describe_missing_scopes(granted: object) -> str:
    """Return advice that names the requested scopes that were not granted, or an empty string if there are none.

    A token response without ``scope`` grants all that was requested (RFC 6749, section 5.1).
    """
    if not isinstance(granted, str):
        return ""
    granted_scopes = granted.split()
    missing = [scope for scope in SCOPES if not _is_granted(scope, granted_scopes)]
    if not missing:
        return ""
    return f"The EHR did not grant these scopes: {', '.join(missing)}. Add them to the app's registration as SMART v1 scopes."


def _is_granted(scope: str, granted_scopes: list[str]) -> bool:
    requested = _RESOURCE_SCOPE.fullmatch(scope)
    if requested is None:
        return scope in granted_scopes
    for granted_scope in granted_scopes:
        granted = _RESOURCE_SCOPE.fullmatch(granted_scope)
        if granted is None or granted["resource"] not in ("*", requested["resource"]):
            continue
        if granted["context"] in ("user", requested["context"]):  # What the user may read includes the patient's chart.
            return True
    return False


def describe_issuer(issuer: object) -> str:
    """Return a sentence that names an unexpected issuer. Only a plain URL is quoted."""
    if isinstance(issuer, str) and _PLAIN_URL.fullmatch(issuer):
        return f"The token's issuer is {issuer}, which differs from the configured one."
    return "The token's issuer is missing or is not a plain URL."
