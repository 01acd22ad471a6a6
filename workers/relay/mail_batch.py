"""Track one batch of leased emails while the relay sends it."""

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
    """What the concurrent tasks of a ``BatchSender`` share: the emails that are left, and what the server has said so far."""

    waiting: deque[Email]
    """The emails that can start, urgent ones first."""
    deadline: float
    """The event loop's time after which no email is started."""
    connection_failures: int = 0
    """The number of consecutive emails for which the mail server did not respond."""
    is_misconfigured: bool = False
    skipped: list[Email] = field(default_factory=list)
    """The emails that are left for the next batch, so that one of another class can be tried."""
    send_finished: asyncio.Event = field(default_factory=asyncio.Event)
    """Wakes the tasks that wait for room in the throttle's window."""
    nothing_to_start: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when all tasks have ended."""
    has_accepted: bool = False
    rejections: list[Rejection] = field(default_factory=list)
    """They are judged when the batch ends, because the server rejects an email faster than it accepts one."""
    recovered_addresses: set[str] = field(default_factory=set)
    """The addresses whose recheck was accepted."""
    lines: AddressLines = field(default_factory=AddressLines)
    """An email joins ``waiting`` only when the earlier ones to its address are finished."""

    def can_start_now(self) -> bool:
        """Return False if no email is left, the time is up or the mail server does not work."""
        return bool(self.waiting) and self._can_continue()

    def has_remaining(self) -> bool:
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

    def list_unsettled(self) -> list[Email]:
        """Return the emails that were not started, and those whose rejection is not judged yet."""
        unjudged = [rejection.notices for rejection in self.rejections]
        return [*self.skipped, *self.waiting, *self.lines.waiting, *unjudged]

    async def until_send_finishes(self) -> None:
        """Wait until another task has finished its email."""
        self.send_finished.clear()
        await self.send_finished.wait()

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
