"""Place the messages that a database lacks among those that it has, by their order in the journal.

Timestamps cannot do that alone. They are optional, have whole seconds, and come from the senders' clocks. The database's
times are those of processing, which can be long after a message was sent.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from messages.envelope import Envelope, Key
from store.messaging.decisions import JournalPlace

_EARLIEST: Final = datetime.min.replace(tzinfo=UTC)
_LATEST: Final = datetime.max.replace(tzinfo=UTC)


class _Entry(NamedTuple):
    key: Key
    arrived_at: datetime | None
    """When the message arrived according to the database, or None if the database lacks it."""


class _Series(NamedTuple):
    """Messages that keep their order. Other families have other queues, whose delays say nothing about this one."""

    sender: str
    family: str


class _Period(NamedTuple):
    """When a missing message has arrived: between the stored messages before and after it in its series."""

    start: datetime
    end: datetime


@dataclass(slots=True)
class JournalOrder:
    """Add each message's first copy in the journal's order, and call ``finish``. Then ask about the missing ones in order."""

    _positions: dict[Key, int] = field(default_factory=dict)
    """The position of each message's first copy."""
    _positions_by_seq: dict[int, int] = field(default_factory=dict)
    _last_stored_position: int = -1
    _series: defaultdict[_Series, list[_Entry]] = field(default_factory=lambda: defaultdict(list))
    _periods: dict[Key, _Period] = field(default_factory=dict)
    _last_replayed_at: dict[_Series, datetime] = field(default_factory=dict)

    def __contains__(self, key: Key) -> bool:
        return key in self._positions

    def add_missing(self, envelope: Envelope) -> None:
        """Take the next message, which the database lacks."""
        self._add(envelope, arrived_at=None)

    def add_stored(self, envelope: Envelope, seq: int, arrived_at: datetime) -> None:
        """Take the next message, which has this inbox number and time of arrival."""
        self._last_stored_position = self._add(envelope, arrived_at)
        self.set_seq(envelope.key, seq)

    def _add(self, envelope: Envelope, arrived_at: datetime | None) -> int:
        position = self._positions[envelope.key] = len(self._positions)
        self._series[_name_series(envelope)].append(_Entry(envelope.key, arrived_at))
        return position

    def set_seq(self, key: Key, seq: int) -> None:
        """Remember the inbox number of a message."""
        self._positions_by_seq[seq] = self._positions[key]

    def finish(self) -> None:
        """Work out between which times each missing message has arrived."""
        while self._series:
            _, entries = self._series.popitem()
            self._add_periods(entries)

    def _add_periods(self, entries: Sequence[_Entry]) -> None:
        starts = {}
        start = _EARLIEST
        for entry in entries:
            if entry.arrived_at is None:
                starts[entry.key] = start
            else:
                start = max(start, entry.arrived_at)
        end = _LATEST
        for entry in reversed(entries):
            if entry.arrived_at is None:
                self._periods[entry.key] = _Period(starts[entry.key], end)
            else:
                end = min(end, entry.arrived_at)

    def is_missing(self, key: Key) -> bool:
        """Return whether the database lacked the message when it was added. This is known only after ``finish``."""
        return key in self._periods

    def get_place(self, key: Key) -> JournalPlace:
        """Return the place of a missing message."""
        position = self._positions[key]
        return JournalPlace(position, self._positions_by_seq, is_overtaken=position < self._last_stored_position)

    def choose_arrival(self, envelope: Envelope, estimate: datetime) -> datetime:
        """Return the time closest to the estimate that keeps a missing message in the order of its series."""
        series = _name_series(envelope)
        start, end = self._periods[envelope.key]
        earliest = max(start, self._last_replayed_at.get(series, start))
        # A tie would count the missing message as the later one, because its inbox number is higher.
        arrived_at = min(max(estimate, earliest), end - timedelta.resolution)
        self._last_replayed_at[series] = arrived_at
        return arrived_at


def _name_series(envelope: Envelope) -> _Series:
    return _Series(envelope.sender, family=envelope.kind.partition(".")[0])
