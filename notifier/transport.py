"""The interface to a mail server, and the five possible results of sending an e-mail."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from types import TracebackType
from typing import Protocol, Self, TypeAlias

from notifier.render import Mail

REPLY_CHARS_MAX = 200

BeforeFinal: TypeAlias = Callable[[], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class Accepted:
    """The server has accepted the e-mail. ``reply`` often contains its number in the server's queue."""

    reply: str


@dataclass(frozen=True, slots=True)
class Temporary:
    """The e-mail was not sent; try again later. ``code`` is None if the server did not answer."""

    code: int | None
    reply: str
    is_about_site: bool = field(default=False, compare=False)
    """Whether step or code show that the reply cannot be about this e-mail."""


@dataclass(frozen=True, slots=True)
class Refused:
    """The server refuses this recipient or this e-mail for good."""

    code: int
    reply: str
    is_after_recipient: bool = field(default=False, compare=False)
    """Whether the server had accepted the recipient."""


@dataclass(frozen=True, slots=True)
class Unknown:
    """The server got the e-mail but did not answer. Nobody knows whether it delivers it."""

    why: str


@dataclass(frozen=True, slots=True)
class ServerMisconfigured:
    """The server accepts no e-mail until an operator corrects the login, TLS or the sender address."""

    why: str


Sent: TypeAlias = Accepted | Temporary | Refused | Unknown | ServerMisconfigured


class Transport(Protocol):
    """Sends e-mails. It is open inside ``async with``, and many tasks use it at once."""

    async def __aenter__(self) -> Self: ...

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...

    async def send(self, mail: Mail, before_final: BeforeFinal) -> Sent:
        """Send an e-mail and return the result.

        Args:
            mail: an e-mail to one recipient.
            before_final: awaited after the server has accepted sender and recipient, and before it gets the content. The caller
                stores that the server may have the e-mail from now on. If this fails, nothing is sent, and the error is raised.

        If the task is cancelled after ``before_final``, nobody knows the result.
        """
        ...

    async def probe(self) -> Temporary | ServerMisconfigured | None:
        """Return None if the server would accept e-mail now. Nothing is sent."""
        ...


_ADDRESS = re.compile(r"[^\s<>@]+@[^\s<>@]+")
_UNPRINTABLE = re.compile(r"[^\x20-\x7e]+")


def plain_reply(text: str) -> str:
    """Return a server's reply without addresses, in printable ASCII, with at most 200 characters."""
    return _UNPRINTABLE.sub(" ", _ADDRESS.sub("(address)", text)).strip()[:REPLY_CHARS_MAX]
