"""Messages about bounced emails (RFC 3464).

These messages determine which addresses are suppressed, so only the bounce reader should be allowed to publish
``mail.#`` (rule 61).
"""

import re
from typing import Annotated, Literal

from messages.message import Email, Message, Prose, Timestamp, codes
from messages.rights import allow
from messages.values.formats import Format

__all__ = [
    "UNDEFINED_STATUS",
    "MailAddressRestored",
    "MailBounced",
    "MailStatus",
    "Permanence",
    "correct_status",
    "is_about_sender",
    "is_about_sender_alone",
    "is_mailbox_gone",
    "is_unknown_to_microsoft",
]

Permanence = Literal["permanent", "transient"]
MailStatus = Annotated[str, Format(r"^[245]\.[0-9]{1,3}\.[0-9]{1,3}$", "must be a status like 5.1.1")]
"""A status code (RFC 3463), such as ``5.1.1``: no such mailbox. The server's text is left out, because it may be personal."""

_GONE = frozenset({"5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10"})
"""No such mailbox, no such domain, an impossible address, moved (RFC 3463 §3.2); a domain without mail (RFC 7505)."""
_OTHER_CAUSE = re.compile(
    r"\b(?:block|black-?list|spam|reputation|polic[iy]|preference|denied|sender|too many|limit|quota|full)",
    re.IGNORECASE,
)
"""Words which indicate that the sender was blocked or a limit was reached."""
_SENDER_CAUSE = re.compile(
    r"\b(?:block|black-?list|spam|reputation|polic[iy]|sender|too many|(?:sending|daily|rate) limit"
    r"|relay(?:ing)? (?:access )?(?:denied|not))",
    re.IGNORECASE,
)
"""Words which indicate that the sender was blocked, or has reached a limit."""
_SENDER_ALONE = frozenset({"1.7", "1.8", "1.90"})
"""The sender's address or domain is invalid (RFC 3463 §3.2), or it has reached Microsoft 365's daily limit."""
UNDEFINED_STATUS = "5.0.0"
_MICROSOFT_UNKNOWN_MAILBOX = re.compile(r"Recipient address rejected: Access denied", re.IGNORECASE)
"""With status 5.4.1, this is how Microsoft 365 rejects an address that is not in the recipient's directory."""


def is_unknown_to_microsoft(status: str, reply: str) -> bool:
    """Return whether this is Microsoft 365's way of saying 5.1.1, that the mailbox does not exist."""
    return status == "5.4.1" and bool(_MICROSOFT_UNKNOWN_MAILBOX.search(reply))


def is_mailbox_gone(status: str, reply: str = "") -> bool:
    """Return whether a status means that the mailbox does not exist. Any other status, known or not, does not.

    Some servers use 5.1.1 for every rejected recipient, so the result is also False if the ``reply`` text names another
    cause.
    """
    return status in _GONE and not _OTHER_CAUSE.search(_remove_addresses(reply))


def is_about_sender_alone(status: str) -> bool:
    """Return whether a status blames the sender in a way that cannot depend on the recipient."""
    return status[2:] in _SENDER_ALONE


def is_about_sender(status: str) -> bool:
    """Return whether a status blames the sender. That includes all reasons of security or policy (RFC 3463 §3.8)."""
    return status[2:].startswith("7.") or is_about_sender_alone(status)


def correct_status(status: str, reply: str) -> str:
    """Return the status that fits the text of a reply, because many servers use one status for every cause."""
    if is_unknown_to_microsoft(status, reply):
        return "5.1.1"
    # The text of a routing failure (x.4.x) has host names, and that of a full mailbox (x.2.2) may mention a policy.
    is_specific = is_mailbox_gone(status, reply) or is_about_sender(status) or status[2:].startswith(("4.", "2.2"))
    if is_specific:
        return status
    if _SENDER_CAUSE.search(_remove_addresses(reply)):
        return f"{status[0]}.7.0"
    return UNDEFINED_STATUS if is_mailbox_gone(status) else status


def _remove_addresses(reply: str) -> str:
    return " ".join(word for word in reply.split() if "@" not in word)


class MailBounced(Message):
    """Reports that an email bounced because of a permanent or temporary delivery problem.

    If you include ``status``, the bounce is treated as permanent only if the status code indicates that the mailbox does not
    exist.
    """

    about = "address"
    # There is no acting user: the sender publishes this on its own behalf.
    rights = allow()

    address: Email
    permanence: Permanence
    bounced_at: Timestamp | None = None
    status: MailStatus | None = None
    is_from_other_mailbox: bool | None = None
    """True if the address passed the email on, and another mailbox rejected it, such as one member of a group. The address
    is then not suppressed, but administrators get a task."""


class MailAddressRestored(Message):
    """Resumes email delivery to an address that was suppressed after a bounce. Administrators only."""

    about = "address"
    rights = allow(actor="administrator")
    refusals = codes("address_not_marked", "not_an_administrator")

    address: Email
    actor: Email
    reason: Prose
