"""Know who is signed in at the console, and with which rights. Sessions are in memory and end with the process."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final, get_args

from store.contract import Store
from store.operations import sign_ins
from workers.settings.web import Right
from workers.web.console.safe_text import Shown

RIGHTS: Final[tuple[Right, ...]] = get_args(Right)

_LONGEST, _IDLE = timedelta(hours=8), timedelta(minutes=30)


@dataclass(slots=True)
class Session:
    """A signed-in operator. ``said`` is what the next page tells about the last action."""

    operator: str
    rights: frozenset[str]
    begun_at: datetime
    used_at: datetime
    said: Shown | None = None
    is_refusal: bool = False


@dataclass(slots=True)
class Sessions:
    """All sessions, by the value of their cookie."""

    store: Store
    clock: Callable[[], datetime]
    _open: dict[str, Session] = field(default_factory=dict)

    async def use_link(self, link_secret: str) -> str | None:
        """Use a one-time link. Return the value of the new cookie, or None if the link is not valid."""
        now = self.clock()
        taken = await self.store.write(lambda tx: sign_ins.take(tx, link_secret, now))
        return None if taken is None else self.begin(*taken)

    def begin(self, operator: str, rights: frozenset[str]) -> str:
        """Begin the session of an operator. Return the value of the new cookie."""
        now = self.clock()
        self._open = {value: one for value, one in self._open.items() if not self._is_over(one, now)}
        cookie = secrets.token_urlsafe(32)
        self._open[cookie] = Session(operator, rights, now, now)
        return cookie

    def find(self, cookie: str, *, is_refresh: bool) -> Session | None:
        """Return the session of a cookie. A page that updates itself does not count as activity."""
        session, now = self._open.get(cookie), self.clock()
        if session is None or self._is_over(session, now):
            self._open.pop(cookie, None)
            return None
        if not is_refresh:
            session.used_at = now
        return session

    def end(self, cookie: str) -> None:
        """Sign the operator out."""
        self._open.pop(cookie, None)

    @staticmethod
    def _is_over(session: Session, now: datetime) -> bool:
        return now - session.begun_at > _LONGEST or now - session.used_at > _IDLE
