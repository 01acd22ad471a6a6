"""The interface to a mail server, and the five possible results of sending an email."""

import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from types import TracebackType
from typing import Protocol, Self

from notifier.render import Mail

REPLY_CHARS_MAX = 200

type BeforeFinal = Callable[[], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class Accepted:
    """The server has accepted the email. ``reply`` often contains its number in the server's queue."""

    reply: str


@dataclass(frozen=True, slots=True)
class Temporary:
    """The email was not sent, and should be retried later. ``code`` is None if the server did not reply."""

    code: int | None
    reply: str
    is_about_site: bool = field(default=False, compare=False)
    """Whether the SMTP step or the code shows that the failure affects all our emails, and not only this one."""


@dataclass(frozen=True, slots=True)
class Refused:
    """The server refuses this recipient or this email for good."""

    code: int
    reply: str
    is_after_recipient: bool = field(default=False, compare=False)
    """Whether the server had accepted the recipient."""


@dataclass(frozen=True, slots=True)
class Unknown:
    """The server got the email but did not reply, so it is unknown whether it will be delivered."""

    why: str


@dataclass(frozen=True, slots=True)
class ServerMisconfigured:
    """The server accepts no email until an operator corrects the login, TLS or the sender address."""

    why: str


type SendResult = Accepted | Temporary | Refused | Unknown | ServerMisconfigured


class Transport(Protocol):
    """Sends emails. It is open inside ``async with``, and many tasks use it at once."""

    async def __aenter__(self) -> Self: ...

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...

    async def send(self, mail: Mail, before_final: BeforeFinal) -> SendResult:
        """Send an email and return the result.

        Args:
            mail: an email to one recipient.
            before_final: awaited after the server has accepted sender and recipient, and before it gets the content. The caller
                stores that the server may have the email from now on. If this fails, nothing is sent, and the error is raised.

        If the task is canceled after ``before_final``, nobody knows the result.
        """
        ...

    async def probe(self) -> Temporary | ServerMisconfigured | None:
        """Return None if the server would accept email now. Nothing is sent."""
        ...


_ADDRESS = re.compile(r"[^\s<>@]+@[^\s<>@]+")
_UNPRINTABLE = re.compile(r"[^\x20-\x7e]+")


def sanitize_reply(text: str) -> str:
    """Return a server's reply without addresses, in printable ASCII, with at most 200 characters."""
    return _UNPRINTABLE.sub(" ", _ADDRESS.sub("(address)", text)).strip()[:REPLY_CHARS_MAX]
