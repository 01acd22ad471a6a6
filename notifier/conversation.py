"""Send one email over an open SMTP connection.

``data()`` of aiosmtplib has one time limit for everything, and has no callback before the content. So this module sends the
commands itself. If the final reply is missing, the server has usually accepted the email, so the result is unknown, not failed
(RFC 5321 §4.5.3.2.6).
"""

import re
from enum import Enum

from aiosmtplib import SMTP, SMTPResponseException, SMTPServerDisconnected, SMTPTimeoutError

from notifier.render import Mail
from notifier.transport import (
    Accepted,
    BeforeFinal,
    Refused,
    SendResult,
    ServerMisconfigured,
    Temporary,
    Unknown,
    sanitize_reply,
)


class Stage(Enum):
    """A step of sending. The value names it in a sentence."""

    CONNECT = "the connection"
    SENDER = "the sender (MAIL)"
    RECIPIENT = "the recipient (RCPT)"
    DATA = "the DATA command"
    CONTENT = "the message content"


_LOGIN_FAILED = frozenset({454, 530, 534, 535, 538})
"""The login or the encryption is missing or wrong (RFC 4954 §6). This does not depend on the command."""
_CODES_ABOUT_ONE_EMAIL = frozenset({552, 555})
"""The email is too large, or its address is international. Other refusals of the sender concern all emails."""
_BUSY = frozenset({421, 432})
"""The service is not available (RFC 5321 §4.2.3), or has too many connections from us (Microsoft 365)."""
_PERMISSION_DENIED_STATUSES = ("4.7.1 ", "5.7.")
_TRANSIENT_TEXT = re.compile(r"^4\.\d|temporar|throttl|try again", re.IGNORECASE)
"""The text of a 454 reply that names a transient cause, such as 4.7.0 at the login (RFC 4954 §6)."""


def _can_continue(stage: Stage, code: int) -> bool:
    """Return whether sending can go on after this step."""
    return code == 354 if stage is Stage.DATA else 200 <= code < 300


def result_of_reply(stage: Stage, code: int, reply: str) -> SendResult:
    """Return the result of an email, given the server's last reply (RFC 5321 §4.2 and §4.3.2).

    If the server rejects us before it knows the recipient, it would reject every email, so a setting must be wrong.
    """
    reply = sanitize_reply(reply)  # This removes email addresses, and shortens the text.
    if _can_continue(stage, code) and stage is Stage.CONTENT:
        return Accepted(reply)
    is_transient = (
        code == 454 and bool(_TRANSIENT_TEXT.search(reply)) and not reply.startswith(_PERMISSION_DENIED_STATUSES)
    )
    if code in _LOGIN_FAILED and not is_transient:
        return ServerMisconfigured(f"{code} at {stage.value}: {reply}")
    if 400 <= code < 500:
        affects_all_emails = is_transient or code in _BUSY or stage in (Stage.CONNECT, Stage.SENDER)
        return Temporary(code=code, reply=reply, is_about_site=affects_all_emails)
    if 500 <= code < 600:
        return _classify_rejection(stage, code, reply)
    if stage is Stage.CONTENT:
        return Unknown(f"the reply to {stage.value} was not a valid SMTP reply")
    return Temporary(code=None, reply=f"the reply to {stage.value} was not a valid SMTP reply")


def _classify_rejection(stage: Stage, code: int, reply: str) -> Refused | ServerMisconfigured:
    if stage is Stage.CONNECT or (stage is Stage.SENDER and code not in _CODES_ABOUT_ONE_EMAIL):
        return ServerMisconfigured(f"{code} at {stage.value}: {reply}")
    return Refused(code=code, reply=reply, is_after_recipient=stage in (Stage.DATA, Stage.CONTENT))


def _result_after_login(stage: Stage, code: int, reply: str) -> SendResult:
    """After the login, 454 means "too fast" (Amazon SES), unless its status says that we lack permission (RFC 3463 §3.8)."""
    if code == 454 and not reply.startswith(_PERMISSION_DENIED_STATUSES):
        return Temporary(code=code, reply=sanitize_reply(reply), is_about_site=True)
    return result_of_reply(stage, code, reply)


class ConnectionExpired(Exception):
    """The server has closed a connection that was kept open. Nothing was sent. Try a new connection."""


async def deliver(
    smtp: SMTP,
    mail: Mail,
    before_final: BeforeFinal,
    *,
    is_reused: bool,
    command_seconds: float,
    final_seconds: float,
) -> SendResult:
    """Send an email and return the result.

    Args:
        smtp: an open connection. The login is done.
        mail: the email.
        before_final: awaited just before the content is sent. The caller records that the server may have the email from now on.
        is_reused: the connection has sent another email before, so the server may have closed it.
        command_seconds: the time limit for the reply to a command.
        final_seconds: the time limit for the reply to the content.

    Raises:
        ConnectionExpired: the server has closed a reused connection. This is raised only before ``before_final``.
    """
    needs_utf8 = not mail.recipient.isascii()
    if needs_utf8 and not smtp.supports_extension("smtputf8"):
        return Refused(code=553, reply="the mail server does not support international addresses (SMTPUTF8)")
    options = b" SMTPUTF8 BODY=8BITMIME" if needs_utf8 else b""
    commands = (
        (Stage.SENDER, b"MAIL FROM:<%b>%b" % (mail.sender.encode(), options)),
        (Stage.RECIPIENT, b"RCPT TO:<%b>" % mail.recipient.encode()),
        (Stage.DATA, b"DATA"),
    )
    for stage, command in commands:
        may_have_expired = is_reused and stage is Stage.SENDER
        try:
            reply = await smtp.execute_command(command, timeout=command_seconds)
        except (SMTPServerDisconnected, SMTPTimeoutError, SMTPResponseException) as error:
            if may_have_expired and isinstance(error, SMTPServerDisconnected):
                raise ConnectionExpired from error
            return Temporary(code=None, reply=f"the mail server sent no valid reply to {stage.value}")
        if may_have_expired and reply.code == 421:  # The server is closing the connection.
            raise ConnectionExpired
        if not _can_continue(stage, reply.code):
            return _result_after_login(stage, reply.code, reply.message)
    await before_final()
    return await _send_content(smtp, mail.content, final_seconds)


async def _send_content(smtp: SMTP, content: bytes, final_seconds: float) -> SendResult:
    protocol = smtp.protocol
    if protocol is None or not protocol.is_connected:
        return Temporary(code=None, reply="the connection was lost before the message was sent")
    # Double each dot that begins a line, and add the end marker (RFC 5321 §4.5.2).
    protocol.write(content.replace(b"\r\n.", b"\r\n..") + b".\r\n")
    try:
        reply = await protocol.read_response(timeout=final_seconds)
    except SMTPTimeoutError:
        return Unknown("the mail server did not confirm the message before the timeout")
    except SMTPServerDisconnected:
        return Unknown("the connection was lost after the message was sent")
    except SMTPResponseException:
        return Unknown("the mail server's reply to the message could not be read")
    return _result_after_login(Stage.CONTENT, reply.code, reply.message)
