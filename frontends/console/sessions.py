"""Track who is signed in to the console, and with which permissions. Sessions are in memory and end with the process.

The one-time link of `pmp console` also works with single sign-on, because anyone who can run it can read the database anyway.
"""

import secrets
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final, get_args

from frontends.console.safe_text import SafeText
from store.contract import Store
from store.operations import sign_ins
from workers.settings.web import Right

RIGHTS: Final[tuple[Right, ...]] = get_args(Right)

_LIFETIME = timedelta(hours=8)
_IDLE_TIMEOUT = timedelta(minutes=30)


@dataclass(slots=True)
class Session:
    """The session of a signed-in operator."""

    operator: str
    rights: frozenset[str]
    begun_at: datetime
    used_at: datetime
    said: SafeText | None = None
    """The flash message about the last action, which the next page shows."""
    is_refusal: bool = False
    """Whether the flash message is an error."""
    entries: dict[str, str] = field(default_factory=dict)
    """What the operator entered in the last form, which the next page offers again."""


@dataclass(slots=True)
class Sessions:
    """All sessions, by the value of their cookie."""

    store: Store
    clock: Callable[[], datetime]
    _open: dict[str, Session] = field(default_factory=dict)
    """The open sessions, by cookie value."""

    async def use_link(self, link_secret: str) -> str | None:
        """Use a one-time link. Return the value of the new cookie, or None if the link is not valid."""
        now = self.clock()
        grant = await self.store.write(lambda tx: sign_ins.take(tx, link_secret, now))
        if grant is None:
            return None
        operator, rights = grant
        return self.begin(operator, rights)

    def begin(self, operator: str, rights: frozenset[str]) -> str:
        """Begin the session of an operator. Return the value of the new cookie."""
        now = self.clock()
        self._open = {value: session for value, session in self._open.items() if not self._is_expired(session, now)}
        cookie = secrets.token_urlsafe(32)
        self._open[cookie] = Session(operator, rights, begun_at=now, used_at=now)
        return cookie

    def find(self, cookie: str, *, is_refresh: bool) -> Session | None:
        """Return the session of a cookie. A page that updates itself does not count as activity."""
        session = self._open.get(cookie)
        now = self.clock()
        if session is None or self._is_expired(session, now):
            self._open.pop(cookie, None)
            return None
        if not is_refresh:
            session.used_at = now
        return session

    def end(self, cookie: str) -> None:
        """Sign the operator out."""
        self._open.pop(cookie, None)

    @staticmethod
    def _is_expired(session: Session, now: datetime) -> bool:
        return now - session.begun_at > _LIFETIME or now - session.used_at > _IDLE_TIMEOUT
