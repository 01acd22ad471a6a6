"""Learn from a mail server's replies how many concurrent emails it accepts, and how long to back off.

This works like TCP congestion control. The *window* is the current limit on concurrent sends. It grows quickly up to a threshold
and slowly beyond it, and it shrinks at a refusal. During a *backoff*, nothing is sent.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime, timedelta

_BACKOFF_MIN_SECONDS = 0.05
_BACKOFF_MAX_SECONDS = 30.0
_BACKOFF_SHARE = 0.12
"""Each additional backoff is this fraction of the total wait so far, so we resume at most that much later than necessary."""
_FIRST_BACKOFF_SHARE = 0.7
"""The first backoff is this share of the last wait. A server with a rate limit makes us wait about as long each time."""
_HISTORY_DURATION = timedelta(minutes=2)
_ROUNDS_BEFORE_ONE_MORE = 3
"""While the window grows slowly, it gains one send after this many full windows of accepted emails."""
_GOLDEN_RATIO_FRACTION = 0.6180339887498949


def add_jitter(delay: timedelta, seed: int) -> timedelta:
    """Lengthen a delay by up to 50%, depending on the seed. The golden ratio spreads consecutive seeds evenly."""
    fraction = (seed - 1) * _GOLDEN_RATIO_FRACTION % 1
    return delay * (1 + fraction / 2)


@dataclass(slots=True)
class Throttle:
    """The limit on concurrent sends, and the backoff.

    If the server refuses an email while it is working on others, their number is its limit, and one more is tried now and then.
    If it refuses the only email, concurrency is not the cause. Sending then backs off, restarts with one email, and adds one
    for each success.
    """

    most: int
    """The configured maximum of concurrent sends."""
    in_work: int = 0
    """The number of sends in progress."""
    rests_until: datetime | None = None
    """The end of the current backoff."""
    in_preparation: int = field(default=0, init=False)
    """Emails that are being checked against the database. Each is about to need a connection."""
    _window: float = field(init=False)
    _fast_growth_limit: int = field(init=False)
    _waited_seconds: float = 0.0
    """The total of the backoffs since the last accepted email."""
    _last_wait_seconds: float = 0.0
    """The total wait that preceded the last recovery."""
    _backed_off_at: datetime | None = None

    def __post_init__(self) -> None:
        self._window = self._fast_growth_limit = self.most

    @property
    def is_full(self) -> bool:
        """Return whether the next email must wait until another has ended."""
        return self.in_work + self.in_preparation >= int(self._window)

    @contextmanager
    def preparing(self) -> Iterator[None]:
        """Reserve a place in the window while an email is checked against the database."""
        self.in_preparation += 1
        try:
            yield
        finally:
            self.in_preparation -= 1

    @contextmanager
    def sending(self) -> Iterator[None]:
        """Take a place in the window while the transport sends an email."""
        self.in_work += 1
        try:
            yield
        finally:
            self.in_work -= 1

    def has_backed_off_recently(self, now: datetime) -> bool:
        """Return whether the server made us wait in the last minutes."""
        return self._backed_off_at is not None and now - self._backed_off_at < _HISTORY_DURATION

    def get_backoff_seconds(self, now: datetime) -> float:
        """Return how long the backoff still lasts. A clock that was set back ends it."""
        seconds = 0.0 if self.rests_until is None else (self.rests_until - now).total_seconds()
        return seconds if 0 < seconds <= _BACKOFF_MAX_SECONDS else 0.0

    def record_acceptance(self) -> None:
        """Record that the server accepted an email: widen the window and end the backoff."""
        is_growing_fast = self._window < self._fast_growth_limit
        step = 1 if is_growing_fast else 1 / (_ROUNDS_BEFORE_ONE_MORE * int(self._window))
        self._window = min(self._window + step, self.most)
        if self._waited_seconds:
            is_outage = self._waited_seconds > _HISTORY_DURATION.total_seconds()
            self._last_wait_seconds = 0.0 if is_outage else self._waited_seconds
        self._waited_seconds = 0.0
        self.end_backoff()

    def record_refusal(self, now: datetime) -> None:
        """Shrink the window after a refusal that concerns all emails. The refused email no longer counts in ``in_work``."""
        self._window = max(1, self.in_work)
        is_rate_limit = not self.in_work or self.has_backed_off_recently(now)
        self._fast_growth_limit = self.most if is_rate_limit else self.in_work

    def begin_backoff(self, now: datetime) -> None:
        """Begin a backoff, unless one has begun. Each is longer than the one before, until the server accepts an email."""
        if self.rests_until is not None:
            return
        if self._waited_seconds:
            seconds = self._waited_seconds * _BACKOFF_SHARE
        elif self.has_backed_off_recently(now):
            seconds = self._last_wait_seconds * _FIRST_BACKOFF_SHARE
        else:
            seconds = 0.0
        seconds = min(max(seconds, _BACKOFF_MIN_SECONDS), _BACKOFF_MAX_SECONDS)
        self._waited_seconds += seconds
        self._backed_off_at = now
        self.rests_until = now + timedelta(seconds=seconds)

    def end_backoff(self) -> None:
        """Let sending resume, so that the next refusal can begin another backoff."""
        self.rests_until = None
