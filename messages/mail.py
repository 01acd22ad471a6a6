"""Messages about e-mails that came back (RFC 3464).

These messages decide who gets no e-mail. So only the bounce reader may have the right to publish ``mail.#`` (rule 61).
"""

from __future__ import annotations

import re
from typing import Annotated, Literal

from messages.message import Email, Message, Moment, Prose, codes
from messages.rights import allow
from messages.values.formats import Format

__all__ = ["MailAddressRestored", "MailBounced", "MailStatus", "Permanence", "is_mailbox_gone"]

Permanence = Literal["permanent", "transient"]
MailStatus = Annotated[str, Format(r"^[245]\.[0-9]{1,3}\.[0-9]{1,3}$", "must be a status like 5.1.1")]
"""A status code (RFC 3463), such as ``5.1.1``: no such mailbox. The server's text is left out, because it may be personal."""

_GONE = frozenset({"5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10"})
"""No such mailbox, no such domain, an impossible address, moved (RFC 3463 §3.2); a domain without mail (RFC 7505)."""
_OTHER_CAUSE = re.compile(
    r"\b(?:block|black-?list|spam|reputation|polic[iy]|preference|denied|sender|too many|limit|quota|full)",
    re.IGNORECASE,
)
"""Words for a refusal of the sender, or for a limit."""


def is_mailbox_gone(status: str, reply: str = "") -> bool:
    """Return whether a status says that the mailbox does not exist. Every other status, known or not, says no.

    Some servers give 5.1.1 for any refusal of a recipient. So a ``reply`` whose words name another cause says no, too.
    """
    without_addresses = " ".join(word for word in reply.split() if "@" not in word)
    return status in _GONE and not _OTHER_CAUSE.search(without_addresses)


class MailBounced(Message):
    """An e-mail came back, because of a permanent or a temporary problem.

    With a ``status``, it is permanent only if the status says that the mailbox is gone.
    """

    about = "address"
    rights = allow()

    address: Email
    permanence: Permanence
    bounced_at: Moment | None = None
    status: MailStatus | None = None


class MailAddressRestored(Message):
    """An administrator says that an address accepts e-mail again."""

    about = "address"
    rights = allow(actor="administrator")
    refusals = codes("address_not_marked", "not_an_administrator")

    address: Email
    actor: Email
    reason: Prose
