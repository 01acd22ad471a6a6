"""A mail server that keeps what it has delivered, and can delay the emails to one address."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from email import message_from_bytes
from email.utils import parsedate_to_datetime

from notifier.render import Mail
from notifier.transport import Accepted, BeforeFinal, Temporary

_PORTAL_LINK = re.compile(r"https://pmp\.example\.org(/\S*)")


@dataclass(frozen=True, slots=True)
class Email:
    """An email as its reader sees it."""

    recipient: str
    template: str
    subject: str
    text: str
    """The plain text, on one line."""
    queued_at: datetime

    def __str__(self) -> str:
        return f'the email "{self.subject}" to {self.recipient}'

    @property
    def links(self) -> list[str]:
        """Return the paths of the portal's pages that the email links to."""
        return _PORTAL_LINK.findall(self.text)


@dataclass(slots=True)
class DelayingMailServer:
    clock: Callable[[], datetime]
    emails: list[Email] = field(default_factory=list)
    """The emails in the order of delivery."""
    late_addresses: set[str] = field(default_factory=set)
    """The addresses for which the outbox may still hold a delayed email."""
    _delay_ends: dict[str, datetime] = field(default_factory=dict)

    def delay(self, address: str, duration: timedelta) -> None:
        """Delay one address in place of any other. The relay would take three for an outage."""
        self._delay_ends = {address: self.clock() + duration}

    def end_delay(self) -> None:
        self._delay_ends.clear()

    async def send(self, mail: Mail, before_final: BeforeFinal) -> Accepted | Temporary:
        now = self.clock()
        if now < self._delay_ends.get(mail.recipient, now):
            self.late_addresses.add(mail.recipient)
            return Temporary(451, "4.2.0 Please try again later")
        await before_final()
        self.emails.append(_read(mail))
        return Accepted("250 OK")


def _read(mail: Mail) -> Email:
    message = message_from_bytes(mail.content)
    body = next(part for part in message.walk() if part.get_content_type() == "text/plain")
    text = " ".join(body.get_payload(decode=True).decode().split())
    return Email(mail.recipient, message["X-PMP-Notice"], mail.subject, text, parsedate_to_datetime(message["Date"]))
