"""Manage the secret in a browser's cookie.

CSRF tokens, encryption keys and IDs are all derived from this secret, so the portal's processes share no key and no
memory. A *notice* is a flash message: it travels in an encrypted cookie and is shown once, on the next page.
"""

import base64
import hmac
import re
import secrets
from contextlib import suppress
from dataclasses import dataclass, field

from nacl.exceptions import CryptoError
from nacl.secret import SecretBox
from starlette.responses import Response

from frontends.portal.site import PortalSettings

SESSION_COOKIE = "pmp-portal"
"""The cookie with the session secret, which changes at each sign-in and sign-out."""
NOTICE_COOKIE = "pmp-notice"
PASSWORD_WARNING, CODES_WARNING, PHONE_WARNING = "password-expires", "few-recovery-codes", "recovery-code-used"
"""A notice that consists of these names is shown as warnings with links, about the password or MFA."""
ANSWER_COOKIE = "pmp-answer"
"""The cookie that names the form which the next page answers (see ``drafts.py``)."""
NEXT_PAGE_COOKIE = "pmp-wanted"
"""The cookie with the page to open after the user has followed a one-time link."""
BROWSER_COOKIE = "pmp-browser"
"""The cookie with a second secret, which outlasts sessions. It proves only that a form was shown in this browser."""
_SECRET = re.compile(r"[sv][0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class BrowserSecret:
    """256 random bits, after "s" for a session or "v" for an anonymous visitor, who needs no session check."""

    text: str = field(repr=False)

    @classmethod
    def of(cls, cookie: str = "") -> BrowserSecret:
        """Return the secret in a cookie. If the cookie is missing or malformed, create one for a new visitor."""
        return cls(cookie if _SECRET.fullmatch(cookie) else f"v{secrets.token_hex(32)}")

    @property
    def is_session(self) -> bool:
        """Return whether a sign-in made this secret."""
        return self.text.startswith("s")

    @property
    def form_token(self) -> str:
        """Return the CSRF token, which proves that a form was shown to this browser."""
        return self.derive("form token").hex()

    def derive(self, *purpose: str) -> bytes:
        """Return 32 bytes that are always the same for this purpose, and that nobody else can compute."""
        return hmac.digest(self.text.encode(), "\0".join(purpose).encode(), "sha256")

    def for_sign_in(self, form_id: str) -> BrowserSecret:
        """Return the secret of the session that a form begins. Both clicks of a double click get the same."""
        return BrowserSecret(f"s{self.derive('session', form_id).hex()}")

    def lock(self, notice: str) -> str:
        """Encrypt a notice for its cookie."""
        return base64.urlsafe_b64encode(SecretBox(self.derive("notice")).encrypt(notice.encode())).decode()

    def unlock(self, cookie: str) -> str:
        """Decrypt the notice in a cookie. Return an empty string if it was not encrypted with this secret."""
        with suppress(CryptoError, ValueError):
            return SecretBox(self.derive("notice")).decrypt(base64.urlsafe_b64decode(cookie)).decode()
        return ""


def cookie_name(name: str, settings: PortalSettings) -> str:
    """Return a cookie's full name. With the prefix, no other host and no unencrypted connection can set the cookie."""
    return f"__Host-{name}" if settings.is_encrypted else name


def set_cookie(response: Response, name: str, value: str, settings: PortalSettings) -> None:
    """Set a cookie until the browser closes. An empty value removes it."""
    response.set_cookie(
        cookie_name(name, settings), value, max_age=None if value else 0, secure=settings.is_encrypted, httponly=True
    )
