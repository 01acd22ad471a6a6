"""Make links that prove who owns a mailbox (rules 13, 22, 36). Each has a random secret; only its hash is stored (rule 38).

The email contains the secret itself. Until the email is written, the outbox keeps the secret encrypted with the workers' key.
The portal sends the secret back encrypted, like a password.
"""

import hashlib
import hmac
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TypeGuard

from pydantic import JsonValue

from handlers.secrets import LINK_MARK, SealBroken, Vault
from messages.errors import Invalid

_SECRET_BYTES = 32  # 256 bits cannot be guessed


@dataclass(frozen=True, slots=True)
class Link:
    """A new link."""

    link_id: str
    fact: dict[str, JsonValue] = field(repr=False)
    """The link as a template variable for the email: its path and its encrypted secret."""
    secret_hash: str


def new_link(vault: Vault, page: str, link_id: str = "") -> Link:
    """Make a link to a page of the portal. The secret is in the fragment of the address, which no server logs."""
    link_id = link_id or secrets.token_hex(12)
    secret = secrets.token_urlsafe(_SECRET_BYTES)
    # The prefix ``LINK_MARK`` keeps anyone from replaying this encrypted value as the secret in a message.
    sealed = vault.sealing_key.encrypt(LINK_MARK + secret)
    return Link(link_id, {"path": f"{page}/{link_id}", "sealed": sealed}, hash_link_secret(secret))


def hash_link_secret(secret: str) -> str:
    """Return the hash of a link's secret. A simple hash is enough, because the secret is random."""
    return hashlib.sha256(secret.encode()).hexdigest()


def matches_secret_hash(secret: str, secret_hash: str) -> bool:
    """Return whether the secret has this hash. The answer always takes the same time."""
    return hmac.compare_digest(hash_link_secret(secret), secret_hash)


def decrypt_links(template_vars: Mapping[str, JsonValue], vault: Vault) -> dict[str, JsonValue]:
    """Return an email's template variables with each encrypted link replaced by its path and secret.

    Raises:
        Invalid: the key is missing, so the email cannot be rendered.
    """
    return {name: _decrypt_if_link(name, value, vault) for name, value in template_vars.items()}


def hide_link_secrets(template_vars: Mapping[str, JsonValue]) -> dict[str, JsonValue]:
    """Return an email's template variables with each encrypted link replaced by one that does not work."""
    return {name: f"{value['path']}#HIDDEN" if _is_link(value) else value for name, value in template_vars.items()}


def _is_link(value: JsonValue) -> TypeGuard[dict[str, JsonValue]]:
    return isinstance(value, dict) and value.keys() == {"path", "sealed"}


def _decrypt_if_link(name: str, value: JsonValue, vault: Vault) -> JsonValue:
    if not _is_link(value):
        return value
    try:
        return f"{value['path']}#{vault.decrypt(str(value['sealed'])).removeprefix(LINK_MARK)}"
    except SealBroken as error:
        # The error's text completes the sentence, as in "cannot be opened: ...". ``facts`` is the outbox's name for the
        # template variables.
        raise Invalid(f"The link {error}.", field=f"facts.{name}") from None
