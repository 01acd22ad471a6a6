"""Raise an operator alert when the HTTP API returns many 503 responses."""

from collections import deque
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from http import HTTPStatus

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from store.operations.intake import format_intake_key
from workers.infrastructure.service_loop import FailureTracker

_ALERT_THRESHOLD = 5
_WINDOW = timedelta(minutes=2)


@dataclass(slots=True)
class UnavailableResponseCounter:
    """Counts an application's 503 responses. ``failures`` records component failures in the database."""

    failures: FailureTracker
    _last: deque[datetime] = field(default_factory=lambda: deque(maxlen=_ALERT_THRESHOLD))
    """The times of the latest 503 responses."""

    def watching(self, app: ASGIApp) -> ASGIApp:
        """Wrap an application in the middleware that counts its 503 responses."""

        async def watched(scope: Scope, receive: Receive, send: Send) -> None:
            async def count(message: Message) -> None:
                if message.get("status") == HTTPStatus.SERVICE_UNAVAILABLE:
                    self._last.append(self.failures.clock())
                await send(message)

            await app(scope, receive, count)

        return watched

    async def run_once(self) -> int:
        """Report the failure, or its end. Return 0, which tells the service loop that no more work is pending."""
        failure = None
        if len(self._last) == _ALERT_THRESHOLD and self.failures.clock() - self._last[0] <= _WINDOW:
            failure = f"The HTTP API answered {_ALERT_THRESHOLD} or more requests with 503 within 2 minutes"
        component = format_intake_key("http", self.failures.machine)
        await self.failures.report(component, failure)
        return 0
