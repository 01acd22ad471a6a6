"""Validate email addresses, and the sender details that the monitoring program puts into every email.

Sources: RFC 5321 §4.1.2 and §4.5.3.1 (shape and lengths), RFC 6531 (letters beyond ASCII), RFC 5890 (domains).
"""

import re
import unicodedata
from collections.abc import Mapping
from dataclasses import dataclass, field

from messages.errors import Misconfigured, RecipientRefused
from notifier.pages import page_url_builder
from notifier.template_variables import one_line

_ATOM = re.compile(r"[A-Za-z0-9!#$%&'*+/=?^_`{|}~-]+")
"""One dot-separated piece of the local part, which is the text before the @."""
_LABEL = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?")
_FORBIDDEN_CATEGORIES = frozenset({"Cc", "Cf", "Cs", "Co", "Cn", "Zs", "Zl", "Zp"})
"""Spaces, and characters that are hidden or control the text. International mailbox names cannot contain them."""

DEFAULT_DISCLAIMER = (
    "The {programme_short} does not warrant that prescription data is accurate or complete. Please verify important "
    "information with the pharmacy or prescriber."
)
"""The last line of emails about prescription data (rule 50)."""


def normalize_mailbox(address: str) -> str:
    """Return an address as the mail server gets it, with the domain in lowercase ASCII.

    Quoted names and IP addresses in brackets are rejected. Nobody registers with one, but attackers use them.

    Raises:
        RecipientRefused: it cannot be a mailbox. The error does not contain the address.
    """
    local, at, domain = address.rpartition("@")
    if not at:
        raise RecipientRefused("an email address must contain an @", field="recipient")
    local = unicodedata.normalize("NFC", local)
    ascii_domain = _normalize_domain(domain)
    for atom in local.split("."):
        if not _ATOM.fullmatch(atom) and not _is_international_atom(atom):
            raise RecipientRefused("the part before the @ is not a valid mailbox name", field="recipient")
    if len(local.encode()) > 64:
        raise RecipientRefused("the part before the @ is longer than 64 bytes", field="recipient")
    if len(local.encode()) + 1 + len(ascii_domain) > 254:
        raise RecipientRefused("the address is longer than 254 bytes", field="recipient")
    return f"{local}@{ascii_domain}"


def _is_international_atom(atom: str) -> bool:
    return not atom.isascii() and all(
        _ATOM.fullmatch(character)
        if character.isascii()
        else unicodedata.category(character) not in _FORBIDDEN_CATEGORIES
        for character in atom
    )


def _normalize_domain(domain: str) -> str:
    normalized = unicodedata.normalize("NFC", domain).lower()
    try:
        ascii_domain = normalized.encode("idna").decode("ascii")
        # Python has the older IDNA standard. It turns "ß" into "ss", which may be the domain of somebody else.
        if not normalized.isascii() and ascii_domain.encode("ascii").decode("idna") != normalized:
            ascii_domain = ""
    except UnicodeError:
        ascii_domain = ""
    labels = ascii_domain.split(".")
    if len(labels) < 2 or len(ascii_domain) > 253 or not all(_LABEL.fullmatch(label) for label in labels):
        raise RecipientRefused("the part after the @ is not a valid domain name", field="recipient")
    return ascii_domain


@dataclass(frozen=True, slots=True)
class Sender:
    """The monitoring program that sends the emails, and the details that every email shows (rule 27).

    Raises:
        Misconfigured: an entry is not an address, or it contains control characters. The error names the entry.
    """

    from_address: str
    from_name: str
    contact_name: str
    contact_email: str
    contact_phone: str
    programme_name: str
    programme_short: str
    portal_url: str
    reply_to: str | None = None
    disclaimer: str = DEFAULT_DISCLAIMER
    """The last line of emails about prescription data."""
    language: str = "en"
    list_id_domain: str | None = None
    message_id_domain: str | None = None
    portal_pages: Mapping[str, str] = field(default_factory=dict)
    """Pages whose addresses differ from ``notifier.pages.PAGES``."""
    contact_fax: str = ""
    identity_form_url: str = ""
    """Where applicants download the blank identity form."""

    def __post_init__(self) -> None:
        for name in ("from_address", "contact_email", "reply_to"):
            value = getattr(self, name)
            try:
                if value is not None and not normalize_mailbox(value).isascii():
                    raise Misconfigured(f"sender.{name} must be an ASCII address")
            except RecipientRefused as error:
                raise Misconfigured(f"sender.{name}: {error.text}") from None
        for name in (
            "from_name",
            "contact_name",
            "contact_phone",
            "contact_fax",
            "programme_name",
            "programme_short",
            "disclaimer",
        ):
            # ``one_line`` removes line breaks, control characters and surrounding spaces.
            if one_line(getattr(self, name)) != getattr(self, name):
                raise Misconfigured(f"sender.{name} must be one line without control characters")
        for name in ("list_id_domain", "message_id_domain", "language"):
            # These may be unset, and "none" is just a text that passes the check.
            if not re.fullmatch(r"[A-Za-z0-9.-]+", getattr(self, name) or "none"):
                raise Misconfigured(f"sender.{name} must contain only letters, digits, periods and hyphens")
        if not re.fullmatch(r"https?://[\x21-\x7e]+", self.portal_url):
            raise Misconfigured("sender.portal_url must be a URL")
        page_url_builder(self.portal_url, self.portal_pages)  # Raises if a page's name or address is invalid.
