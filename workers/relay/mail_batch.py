"""Track one batch of leased emails while the relay sends it."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from itertools import takewhile

from notifier.transport import Accepted, SendResult, ServerMisconfigured, Temporary
from store.messaging.outbox import LeasedMessage
from workers.relay.address_lines import AddressLines, Email
from workers.relay.rejections import Rejection

_CONNECTION_FAILURES_MAX = 8
"""After this many consecutive connection failures, the rest is not tried. Each email would wait for the same timeout."""


@dataclass(slots=True)
class Batch:
    """The leased emails that have not been started yet, urgent ones first. Each email is a sequence of one or more notices."""

    waiting: deque[Sequence[LeasedMessage]]
    deadline: float
    """The event loop's time after which no email is started."""
    connection_failures: int = 0
    """The number of consecutive emails for which the mail server did not respond."""
    is_misconfigured: bool = False
    skipped: list[Sequence[LeasedMessage]] = field(default_factory=list)
    send_finished: asyncio.Event = field(default_factory=asyncio.Event)
    nothing_to_start: asyncio.Event = field(default_factory=asyncio.Event)
    has_accepted: bool = False
    rejections: list[Rejection] = field(default_factory=list)
    """They are judged when the batch ends, because the server rejects an email faster than it accepts one."""
    recovered_addresses: set[str] = field(default_factory=set)
    """The addresses whose recheck was accepted."""
    lines: AddressLines = field(default_factory=AddressLines)
    """An email joins ``waiting`` only when the earlier ones to its address are finished."""

    def has_next(self) -> bool:
        """Return False if no email is left, the time is up or the mail server does not work."""
        return bool(self.waiting) and self._can_continue()

    def has_more(self) -> bool:
        """Return whether an email can start now, or once an earlier one to its address is finished."""
        return bool(self.waiting or self.lines.waiting) and self._can_continue()

    def _can_continue(self) -> bool:
        is_late = asyncio.get_running_loop().time() >= self.deadline
        is_server_unusable = self.is_misconfigured or self.connection_failures >= _CONNECTION_FAILURES_MAX
        return not is_late and not is_server_unusable

    @property
    def next_template(self) -> str:
        """Return the template name of the next email."""
        next_email = self.waiting[0]
        return next_email[0].name

    def finish(self, email: Email, postponed: Sequence[Email]) -> None:
        """Let the next email to the same address start, right after the urgent ones. ``postponed`` leave the line too."""
        for next_email in self.lines.remove([email, *postponed]):
            urgent_count = sum(1 for _ in takewhile(self.lines.is_urgent, self.waiting))
            self.waiting.insert(urgent_count, next_email)

    def stop(self) -> None:
        """Start no more emails."""
        self.deadline = 0.0

    def skip(self, templates: Collection[str]) -> None:
        """Skip the next emails for as long as they use one of these templates."""
        while self.waiting and self.next_template in templates:
            self.skipped.append(self.waiting.popleft())

    def withdraw_rejections(self, notices: Collection[LeasedMessage]) -> list[LeasedMessage]:
        """Forget the rejections of these notices. Return the notices that had one."""
        withdrawn = [rejection for rejection in self.rejections if rejection.notices[0] in notices]
        self.rejections = [rejection for rejection in self.rejections if rejection not in withdrawn]
        return [notice for rejection in withdrawn for notice in rejection.notices]

    def record_result(self, sent: SendResult) -> None:
        """Track whether the mail server works."""
        is_unreachable = isinstance(sent, Temporary) and sent.code is None
        self.connection_failures = self.connection_failures + 1 if is_unreachable else 0
        self.is_misconfigured |= isinstance(sent, ServerMisconfigured)
        self.has_accepted |= isinstance(sent, Accepted)
