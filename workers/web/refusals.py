"""Notice when the HTTP entrance turns many clients away with 503."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from http import HTTPStatus

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from store.operations.intake import part_of
from workers.infrastructure.service_loop import Failures

_MANY = 5
_WITHIN = timedelta(minutes=2)


@dataclass(slots=True)
class Refusals:
    """Counts the answers 503 of an application. ``failures`` takes the result to the store."""

    failures: Failures
    _last: deque[datetime] = field(default_factory=lambda: deque(maxlen=_MANY))

    def watching(self, app: ASGIApp) -> ASGIApp:
        """Return the application with counted answers. This is a middleware."""

        async def watched(scope: Scope, receive: Receive, send: Send) -> None:
            async def count(message: Message) -> None:
                if message.get("status") == HTTPStatus.SERVICE_UNAVAILABLE:
                    self._last.append(self.failures.clock())
                await send(message)

            await app(scope, receive, count)

        return watched

    async def run_once(self) -> int:
        """Report whether there were many. Return 0, because there is never more to do."""
        are_many = len(self._last) == _MANY and self.failures.clock() - self._last[0] <= _WITHIN
        fault = f"The HTTP API answered {_MANY} or more requests with 503 within 2 minutes" if are_many else None
        await self.failures.report(part_of("http", self.failures.machine), fault)
        return 0
