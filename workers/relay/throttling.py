"""Learn from a mail server's replies how many e-mails it takes at once, and how long it wants us to wait."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta

_REST_MIN_SECONDS, _REST_MAX_SECONDS = 0.05, 30.0
_REST_SHARE = 0.12
"""Each further rest is this share of the wait so far. So we come back at most that much later than we could."""
_REMEMBERED_SHARE = 0.7
"""The first rest is this share of the last wait. A server with a rate limit makes us wait about as long each time."""
_REMEMBERED = timedelta(minutes=2)
_ROUNDS_BEFORE_ONE_MORE = 3
_GOLDEN = 0.6180339887498949


def jittered(pause: timedelta, no: int) -> timedelta:
    """Return the pause, up to half as long again. The multiples of the golden ratio spread any run of numbers evenly."""
    return pause * (1 + (no - 1) * _GOLDEN % 1 / 2)


@dataclass(slots=True)
class Pace:
    """How many e-mails may be in work, and when sending rests.

    If the server turns an e-mail away while it works on others, that is the number it takes at once. One more is tried now and
    then. If it turns the only e-mail away, the number is not the reason: sending rests, then starts with one e-mail and adds one
    for each that is accepted.
    """

    most: int
    in_work: int = 0
    rests_until: datetime | None = None
    in_preparation: int = field(default=0, init=False)
    """Emails that are being checked against the database. Each is about to need a connection."""
    _window: float = field(init=False)
    _ceiling: int = field(init=False)
    _waited_seconds: float = 0.0
    _last_wait_seconds: float = 0.0
    _rested_at: datetime | None = None

    def __post_init__(self) -> None:
        self._window = self._ceiling = self.most

    @property
    def is_full(self) -> bool:
        """Return whether the next e-mail must wait until another has ended."""
        return self.in_work + self.in_preparation >= int(self._window)

    def has_rested_lately(self, now: datetime) -> bool:
        """Return whether the server made us wait in the last minutes."""
        return self._rested_at is not None and now - self._rested_at < _REMEMBERED

    def rest_seconds(self, now: datetime) -> float:
        """Return how long sending still rests. A clock that was set back ends the rest."""
        seconds = 0.0 if self.rests_until is None else (self.rests_until - now).total_seconds()
        return seconds if 0 < seconds <= _REST_MAX_SECONDS else 0.0

    def accepted(self) -> None:
        """Note that the server accepted an e-mail."""
        step = 1 if self._window < self._ceiling else 1 / (_ROUNDS_BEFORE_ONE_MORE * int(self._window))
        self._window = min(self._window + step, self.most)
        if self._waited_seconds:
            is_outage = self._waited_seconds > _REMEMBERED.total_seconds()
            self._last_wait_seconds = 0.0 if is_outage else self._waited_seconds
        self._waited_seconds, self.rests_until = 0.0, None

    def turned_away(self, now: datetime) -> None:
        """Note that the server did not take an e-mail, which is no longer in work, for a reason that concerns all."""
        self._window = max(1, self.in_work)
        is_rate_limit = not self.in_work or self.has_rested_lately(now)
        self._ceiling = self.most if is_rate_limit else self.in_work

    def rest(self, now: datetime) -> None:
        """Begin a rest, unless one has begun."""
        if self.rests_until is not None:
            return
        if self._waited_seconds:
            seconds = self._waited_seconds * _REST_SHARE
        else:
            seconds = self._last_wait_seconds * _REMEMBERED_SHARE if self.has_rested_lately(now) else 0.0
        seconds = min(max(seconds, _REST_MIN_SECONDS), _REST_MAX_SECONDS)
        self._waited_seconds += seconds
        self._rested_at, self.rests_until = now, now + timedelta(seconds=seconds)
