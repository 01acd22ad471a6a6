"""The mail server of the simulated state. It delivers into a folder, unless the story says that a mailbox does not exist."""

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Self

from messages.mail import MailBounced, is_mailbox_gone
from notifier.folder import FolderTransport
from notifier.render import Mail
from notifier.smtp import SmtpSettings, SmtpTransport
from notifier.transport import Accepted, BeforeFinal, SendResult, Transport
from tests.simulation.story.script import MissingMailbox


@dataclass(slots=True)
class BouncingMailServer:
    """Emails to missing mailboxes go through the product's SMTP client to a real server, which rejects or later bounces them."""

    folder: Transport
    smtp: Transport
    missing: Mapping[str, MissingMailbox]
    clock: Callable[[], datetime]
    _bounces: list[MailBounced] = field(default_factory=list)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        return None

    async def send(self, mail: Mail, before_final: BeforeFinal) -> SendResult:
        mailbox = self.missing.get(mail.recipient)
        if mailbox is None or self.clock() < mailbox.since:
            return await self.folder.send(mail, before_final)
        result = await self.smtp.send(mail, before_final)
        if isinstance(result, Accepted):
            status = mailbox.bounce_status
            permanence = "permanent" if is_mailbox_gone(status) else "transient"
            self._bounces.append(MailBounced(address=mail.recipient, permanence=permanence, status=status))
        return result

    def take_bounces(self) -> list[MailBounced]:
        """Return the bounces of the emails that were accepted since the last call."""
        bounces, self._bounces = self._bounces, []
        return sorted(bounces, key=lambda bounce: bounce.address)


@asynccontextmanager
async def mail_server(
    folder: Path, missing: Mapping[str, MissingMailbox], clock: Callable[[], datetime]
) -> AsyncIterator[BouncingMailServer]:
    from tests.helpers.mail_sink import MailSink, Say  # it needs aiosmtpd, and the demo runs without

    async with MailSink() as sink, SmtpTransport(SmtpSettings(sink.host, sink.port)) as smtp:
        for address, mailbox in missing.items():
            if mailbox.rejection:
                sink.fail("rcpt", Say(mailbox.rejection), times=None, recipient=address)
        yield BouncingMailServer(FolderTransport(folder), smtp, missing, clock)
