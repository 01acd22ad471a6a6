"""The codes of authenticator apps (TOTP, RFC 6238), and recovery codes (rule 122). Portals can use this module, too."""

import base64
import hashlib
import hmac
import re
from datetime import datetime
from typing import Final

from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP

STEP_SECONDS: Final = 30
DIGITS: Final = 6
RECOVERY_CODES: Final = 10
_SEED = re.compile(r"[A-Z2-7]{32}|[A-Z2-7]{64}")  # RFC 4226 recommends 160 bits
_RECOVERY_CODE = re.compile(r"[A-Z0-9]{16,64}")  # 80 random bits in base32 cannot be found from their hash
_SEPARATORS = re.compile(r"[\s-]")


def without_separators(typed: str) -> str:
    """Return a code or seed in upper case, without the spaces and hyphens that make it readable."""
    return _SEPARATORS.sub("", typed).upper()


def is_seed(text: str) -> bool:
    """Return whether the text is a seed of 160 or 320 bits in base32."""
    return _SEED.fullmatch(text) is not None


def is_recovery_code(text: str) -> bool:
    """Return whether the text has the form of a recovery code."""
    return _RECOVERY_CODE.fullmatch(text) is not None


def find_time_step(seed: str, code: str, timestamp: datetime) -> int | None:
    """Return the 30-second time step in which a code is valid, or None.

    A code may be one step early or late, to allow for slow typing and clock drift (RFC 6238, 5.2).
    """
    totp = _make_totp(seed)
    current_step = int(timestamp.timestamp()) // STEP_SECONDS
    for step in (current_step + 1, current_step, current_step - 1):
        if hmac.compare_digest(totp.generate(step * STEP_SECONDS), code.encode()):
            return step
    return None


def build_provisioning_uri(seed: str, *, account: str, issuer: str) -> str:
    """Return the ``otpauth`` address that apps read from a QR code."""
    return _make_totp(seed).get_provisioning_uri(account, issuer).replace("+", "%20")  # some apps would show the plus


def recovery_hash(account_id: str, code: str) -> str:
    """Return what is stored of a recovery code."""
    return hashlib.sha256(f"{account_id}\0{code}".encode()).hexdigest()


def _make_totp(seed: str) -> TOTP:
    return TOTP(base64.b32decode(seed), DIGITS, SHA1(), STEP_SECONDS)  # noqa: S303 - many apps know only HMAC-SHA-1
