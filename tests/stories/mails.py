"""Read emails as a mail program shows them, and find their links."""

import re
from dataclasses import dataclass, field
from email.message import EmailMessage

from tests.helpers import mail_parser
from tests.helpers.mail_sink import ReceivedMail

PORTAL = "https://portal.example.org"
_LINK = re.compile(re.escape(PORTAL) + r"/(?:verify|reset|confirm-address)/([A-Za-z0-9._:-]+)#([A-Za-z0-9_-]+)")


@dataclass(frozen=True, slots=True)
class ReadMail:
    """One email as its reader sees it. Its text is on one line. ``files`` has the attachments by name."""

    recipient: str
    subject: str
    text: str
    files: dict[str, str] = field(default_factory=dict)

    @property
    def link(self) -> tuple[str, str]:
        """Return the id and the secret of the link, as the portal's page gets them."""
        (found,) = _LINK.findall(self.text)
        return found[0], found[1]


def opened(mail: ReceivedMail) -> ReadMail:
    """Return the content of a received mail. It must have plain text besides the HTML."""
    message = mail_parser.parsed(mail.content)
    assert isinstance(message, EmailMessage)
    text, html = message.get_body(("plain",)), message.get_body(("html",))
    assert text is not None
    assert html is not None
    files = {str(part.get_filename()): str(part.get_content()) for part in message.iter_attachments()}
    return ReadMail(mail.recipient, str(message["Subject"]), " ".join(str(text.get_content()).split()), files)
