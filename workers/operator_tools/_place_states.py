"""Find how many messages wait in each place, for how long, and what state that puts the place in.

The workers sample each queue's length and wait, and store the sample. RabbitMQ's own counts fill in where those are late.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final, Literal, NamedTuple

from handlers.operations.status_snapshot import Snapshot
from handlers.program.dates import format_upper_bound
from store.operations.overview import COUNTED_MAX
from store.operations.queue_samples import BEHIND_AFTER
from workers.broker.queue_depths import Depth
from workers.broker.topology import plan_topology

State = Literal["missing", "stopped", "behind", "paused", "unknown", "failed", "rebuilding", "waiting", "current"]
_WORST_FIRST: Final[tuple[State, ...]] = ("missing", "stopped", "behind", "paused", "unknown", "current")
QUEUE_NAMES: Final = tuple(queue.name for queue in plan_topology().queues)
_SAMPLE_LATE: Final = timedelta(seconds=30)
"""Three samples are missing by then, so only RabbitMQ can say what has arrived."""


class BrokerCounts(NamedTuple):
    """What RabbitMQ itself says. It has no queues if it was not asked, or did not answer."""

    queues: Sequence[Depth] = ()
    is_unreachable: bool = False


@dataclass(frozen=True, slots=True)
class Place:
    """A queue, or a stage on the way of a message. None means that a value is unknown."""

    name: str
    state: State
    count: int | None
    wait: timedelta | None
    """An upper bound on the longest wait."""
    paused: tuple[str, ...] = ()
    """The paused components that would take messages from here."""
    is_lower_bound: bool = False
    """Whether there may be more messages than ``count``."""

    def format_count(self) -> str:
        """Return ``1,204``, ``1,000+`` or ``unknown``."""
        return "unknown" if self.count is None else f"{self.count:,}{'+' if self.is_lower_bound else ''}"

    def format_wait(self) -> str:
        """Return ``up to 4 min``, ``none`` or ``unknown``."""
        if self.wait is None:
            return "unknown"
        return f"up to {format_upper_bound(max(self.wait, timedelta(seconds=1)))}" if self.count else "none"


def needs_broker_counts(snapshot: Snapshot) -> bool:
    """Return whether the workers have stopped sampling any queue."""
    return not all(_is_sampled(snapshot, queue) for queue in QUEUE_NAMES)


def is_count_doubtful(snapshot: Snapshot, depth: Depth) -> bool:
    """Return whether a queue that had messages now has neither messages nor consumers, as one that does not answer has."""
    sample = snapshot.status.samples.get(depth.name)
    return depth.depth == 0 and not depth.consumers and sample is not None and sample.message_count > 0


def _is_sampled(snapshot: Snapshot, queue: str) -> bool:
    sample = snapshot.status.samples.get(queue)
    return sample is not None and abs(snapshot.status.seen_at - sample.sampled_at) <= _SAMPLE_LATE


def assess_queues(snapshot: Snapshot, broker: BrokerCounts) -> list[Place]:
    """Return all queues, beginning with those in the worst state."""
    depths = {depth.name: depth for depth in broker.queues}
    queues = []
    for name in QUEUE_NAMES:
        queue = _assess_by_sample(snapshot, name, is_broker_unreachable=broker.is_unreachable)
        if name in depths:
            queue = _correct_by_broker(snapshot, queue, depths[name])
        # A pause explains a known count. It must not hide that a queue is missing or unmeasured.
        queues.append(replace(queue, state="paused") if queue.paused and queue.count is not None else queue)
    return sorted(queues, key=lambda queue: _WORST_FIRST.index(queue.state))


def _assess_by_sample(snapshot: Snapshot, name: str, *, is_broker_unreachable: bool) -> Place:
    now = snapshot.status.seen_at
    sample = snapshot.status.samples.get(name)
    paused = _list_paused(snapshot, name)
    is_outage = is_broker_unreachable or snapshot.is_halted
    if sample is None or sample.assess(now) == "unknown" or is_outage:
        return Place(name, "unknown", count=None, wait=None, paused=paused)
    return Place(name, sample.assess(now), count=sample.message_count, wait=sample.wait, paused=paused)


def _correct_by_broker(snapshot: Snapshot, sampled: Place, depth: Depth) -> Place:
    """Return the queue as RabbitMQ counts it, where that says more than the workers' sample."""
    if depth.depth is None:
        return replace(sampled, state="missing", count=None, wait=None)
    is_sample_late = not _is_sampled(snapshot, depth.name)
    has_no_worker = is_sample_late and not depth.consumers and not snapshot.is_interrupted
    if is_count_doubtful(snapshot, depth):
        is_stopped = has_no_worker and not sampled.paused
        return replace(sampled, state="stopped", count=None, wait=None) if is_stopped else sampled
    since = _find_watermark(snapshot, depth.name)
    counted = _build_place(snapshot, depth.name, count=depth.depth, since=since, component=depth.name)
    if has_no_worker:
        return replace(counted, state="stopped")
    if depth.depth == 0:  # This proves nothing, because RabbitMQ may leave out the messages that a consumer holds.
        return sampled
    return counted if is_sample_late or not sampled.count else sampled


def _find_watermark(snapshot: Snapshot, queue: str) -> datetime | None:
    """Return the time after which all waiting messages of a queue have arrived, if it is known."""
    sample = snapshot.status.samples.get(queue)
    return sample.watermark if sample is not None and sample.watermark <= snapshot.status.seen_at else None


def assess_stored_stages(snapshot: Snapshot) -> list[Place]:
    """Return the stages between RabbitMQ and the outbox."""
    return [
        _assess_backlog(snapshot),
        _assess_retries(snapshot),
        _assess_dead_letters(snapshot),
        _assess_projection(snapshot),
    ]


def _assess_backlog(snapshot: Snapshot) -> Place:
    senders = [
        _build_place(snapshot, sender.sender, count=sender.count, since=sender.oldest_at, component=sender.queue)
        for sender in snapshot.status.backlog
    ]
    return combine("backlog", senders)


def _assess_retries(snapshot: Snapshot) -> Place:
    """Return the deferred messages. They may wait for days, so they are not behind until an attempt is overdue."""
    status = snapshot.status
    count = sum(group.count for group in status.waiting)
    since = min((group.oldest_at for group in status.waiting), default=None)
    place = _build_place(snapshot, "retries", count=count, since=since, component="waiting")
    is_overdue = status.overdue_since is not None and status.seen_at - status.overdue_since > BEHIND_AFTER
    return replace(place, state="waiting") if count and not place.paused and not is_overdue else place


def _assess_dead_letters(snapshot: Snapshot) -> Place:
    groups = snapshot.status.causes
    since = min((group.oldest_at for group in groups), default=None)
    place = _build_place(snapshot, "dead letters", count=sum(group.count for group in groups), since=since)
    return replace(place, state="failed") if place.count else place


def _assess_projection(snapshot: Snapshot) -> Place:
    unprojected = snapshot.status.unprojected
    is_lower_bound = unprojected.messages >= COUNTED_MAX
    if unprojected.is_rebuilding:  # It reads messages that are years old, so their age is no wait.
        return Place("projection", "rebuilding", count=unprojected.messages, wait=None, is_lower_bound=is_lower_bound)
    place = _build_place(snapshot, "projection", count=unprojected.messages, since=unprojected.oldest_at)
    return replace(place, is_lower_bound=is_lower_bound)


def assess_channel(snapshot: Snapshot, channel: str) -> Place:
    """Return what the relay should send now. That excludes what is scheduled for later, or needs an operator's decision."""
    groups = [
        group
        for group in snapshot.status.outbox
        if group.channel == channel and group.state in ("due", "claimed", "handed_over")
    ]
    count = sum(group.count - group.scheduled for group in groups)
    since = min((group.oldest_at for group in groups if group.oldest_at), default=None)
    relay = "mail" if channel == "mail" else "publish"
    place = _build_place(snapshot, channel, count=count, since=since, component=relay)
    return replace(place, count=min(count, COUNTED_MAX), is_lower_bound=count >= COUNTED_MAX)


def _build_place(
    snapshot: Snapshot, name: str, *, count: int, since: datetime | None, component: str | None = None
) -> Place:
    """Return a place whose messages have been due since this time. ``component`` takes them, and can be paused."""
    wait = _measure_wait(count, since, now=snapshot.status.seen_at)
    if paused := _list_paused(snapshot, component):
        return Place(name, "paused", count, wait, paused)
    if wait is None:
        return Place(name, "unknown", count, wait)
    is_behind = wait > BEHIND_AFTER or (count and snapshot.is_halted)
    return Place(name, "behind" if is_behind else "current", count, wait)


def _measure_wait(count: int, since: datetime | None, *, now: datetime) -> timedelta | None:
    if not count:
        return timedelta()
    return None if since is None else max(now - since, timedelta())


def _list_paused(snapshot: Snapshot, component: str | None) -> tuple[str, ...]:
    return tuple(pause.part for pause in snapshot.pauses if pause.part == component)


def combine(name: str, places: Sequence[Place]) -> Place:
    """Return the total of several places, with the worst of their states."""
    count = sum(place.count or 0 for place in places)
    is_lower_bound = any(place.count is None or place.is_lower_bound for place in places)
    is_count_unknown = is_lower_bound and not count
    return Place(
        name,
        state=min((place.state for place in places), key=_WORST_FIRST.index, default="current"),
        count=None if is_count_unknown else count,
        wait=None if is_count_unknown else _find_longest_wait(places),
        paused=tuple(sorted({component for place in places for component in place.paused})),
        is_lower_bound=is_lower_bound,
    )


def _find_longest_wait(places: Sequence[Place]) -> timedelta | None:
    waits = [place.wait for place in places if place.count]
    return None if None in waits else max(filter(None, waits), default=timedelta())
