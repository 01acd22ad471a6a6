"""Explain why an operator's OpenID Connect sign-in failed, for the page and the log.

The explanations contain only our own words, standard codes and numbers. A provider's descriptions and groups can name a person,
and anybody can put an error text into the callback URL.
"""

import re
from collections.abc import Mapping

from authlib.integrations.starlette_client import OAuthError
from httpx2 import HTTPError, HTTPStatusError
from joserfc.errors import JoseError

from messages.tls import explain_certificate_error
from workers.settings.web import WebSettings

_CHECK_CLIENT = "Check PMP_OIDC_CLIENT_ID and PMP_OIDC_CLIENT_SECRET. The secret may have expired."
_CHECK_REGISTRATION = (
    "Check that the client is allowed to use the authorization code flow, and that its redirect URI is "
    "PMP_CONSOLE_URL/signed-in."
)
_TRY_AGAIN = "Please try again."
_REMEDIES = {
    "access_denied": "The sign-in was canceled, or the identity provider does not allow this user to access the application.",
    "consent_required": "An administrator of the identity provider must grant consent for this application.",
    "interaction_required": _TRY_AGAIN,
    "invalid_client": _CHECK_CLIENT,
    "invalid_grant": f"The authorization code has expired or has already been used. {_TRY_AGAIN}",
    "invalid_request": _CHECK_REGISTRATION,
    "invalid_scope": "Check PMP_OIDC_SCOPES.",
    "login_required": _TRY_AGAIN,
    "server_error": _TRY_AGAIN,
    "temporarily_unavailable": _TRY_AGAIN,
    "unauthorized_client": f"{_CHECK_CLIENT} {_CHECK_REGISTRATION}",
    "unsupported_grant_type": _CHECK_REGISTRATION,
    "unsupported_response_type": _CHECK_REGISTRATION,
}
"""Errors of RFC 6749, 4.1.2.1 and 5.2, and of OpenID Connect Core, 3.1.2.6."""
_ENTRA_CODE = re.compile(r"AADSTS[0-9]{5,7}\b")
"""An error code of Microsoft Entra ID."""
_CLAIM = re.compile(r"\b(iss|aud|azp|sub|exp|iat|nbf|nonce|at_hash)\b")
_GROUP_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)


def explain_failure(error: Exception) -> str:
    """Return the cause of an error in the exchange with the provider, and what to do."""
    if isinstance(error.__cause__, JoseError):  # Authlib wraps the reason why an ID token is not valid.
        error = error.__cause__
    if isinstance(error, OAuthError):
        return _explain_oauth_error(error)
    if isinstance(error, HTTPError):
        return _explain_http_error(error)
    if isinstance(error, JoseError):
        claim = _CLAIM.search(error.description or "")
        detail = f"{error.error}, {claim[0]}" if claim else error.error
        return (
            f"The ID token is not valid ({detail}). Check PMP_OIDC_ISSUER, PMP_OIDC_CLIENT_ID and this server's clock."
        )
    if isinstance(error, KeyError) and error.args == ("userinfo",):
        return "The provider did not send an ID token. PMP_OIDC_SCOPES must include openid."
    return "The provider did not return a valid OpenID Connect response. Check PMP_OIDC_ISSUER."


def _explain_oauth_error(error: OAuthError) -> str:
    if error.error == "mismatching_state":
        return (
            "The sign-in attempt timed out, or the console was restarted. This error also occurs if you started "
            f"in another browser or at an address other than PMP_CONSOLE_URL. {_TRY_AGAIN}"
        )
    code = str(error.error)
    if code not in _REMEDIES:
        return "The provider returned a nonstandard error. Check the provider's log."
    entra_code = _ENTRA_CODE.search(str(error.description))
    detail = f" ({entra_code[0]})" if entra_code else ""
    return f"The provider returned {code}{detail}. {_REMEDIES[code]}"


def _explain_http_error(error: HTTPError) -> str:
    if isinstance(error, HTTPStatusError):
        status = error.response.status_code
        return f"The provider returned HTTP {status}. {_TRY_AGAIN if status >= 500 else 'Check PMP_OIDC_ISSUER.'}"
    if reason := explain_certificate_error(error):
        return (
            f"This server does not trust the provider's certificate: {reason}. "
            "To use your own certificate authority, set SSL_CERT_FILE."
        )
    return f"The identity provider is not responding ({type(error).__name__}). {_TRY_AGAIN}"


def explain_missing_permissions(claims: Mapping[str, object], settings: WebSettings) -> str:
    """Explain why none of the groups that the provider sent has a console permission, without naming these groups."""
    claim = settings.oidc_groups
    claim_value = claims.get(claim)
    if not claim_value:
        if _has_too_many_groups(claims, claim):
            return (
                "You belong to too many groups for the identity provider to send the list. "
                "Ask your system administrator to configure the provider to send only the groups assigned to this application."
            )
        return f"The provider sent no groups in the claim {claim}. Add a groups claim, or correct PMP_OIDC_GROUPS."
    if not isinstance(claim_value, str | list):
        return f"The claim {claim} is neither a string nor a list. Correct PMP_OIDC_GROUPS."
    groups = [claim_value] if isinstance(claim_value, str) else [str(group) for group in claim_value]
    plural = "s" if len(groups) > 1 else ""
    opening = f"The provider sent {len(groups)} group{plural}"
    configured_groups = settings.console_rights.keys()
    for configured in configured_groups:
        if configured not in groups and _normalize_group(configured) in map(_normalize_group, groups):
            return (
                f"{opening}. One group differs from {configured} in PMP_CONSOLE_RIGHTS only by its path, such as a leading /, "
                "or by case."
            )
    if all(map(_GROUP_ID.fullmatch, groups)) and not any(map(_GROUP_ID.fullmatch, configured_groups)):
        return f"{opening} by ID, but PMP_CONSOLE_RIGHTS lists group names. Use the group IDs in that setting."
    return f"{opening}, but PMP_CONSOLE_RIGHTS does not grant a permission to any of them."


def _has_too_many_groups(claims: Mapping[str, object], groups_claim: str) -> bool:
    """Return whether the token has one of the two claims with which Microsoft Entra ID replaces a long list of groups."""
    if claims.get("hasgroups"):
        return True
    external_claims = claims.get("_claim_names")
    return isinstance(external_claims, Mapping) and groups_claim in external_claims


def _normalize_group(group: str) -> str:
    return group.rpartition("/")[2].casefold()
