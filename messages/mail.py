"""Messages about e-mails that came back (RFC 3464).

These messages decide who gets no e-mail. So only the bounce reader may have the right to publish ``mail.#`` (rule 61).
"""

from __future__ import annotations

from typing import Annotated, Literal

from messages.message import Email, Message, Moment, Prose, codes
from messages.rights import allow
from messages.values.formats import Format

Permanence = Literal["permanent", "transient"]
MailStatus = Annotated[str, Format(r"^[245]\.[0-9]{1,3}\.[0-9]{1,3}$", "must be a status like 5.1.1")]
"""A status code (RFC 3463), such as ``5.1.1``: no such mailbox. The server's text is left out, because it may be personal."""


class MailBounced(Message):
    """An e-mail came back, because of a permanent or a temporary problem."""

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
