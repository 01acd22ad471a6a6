"""List the places in which a message can wait, and say in one sentence whether the site keeps up.

The console, `pmp status` and the metrics all show this assessment of the snapshot.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final, Literal, NamedTuple

from handlers.operations.alert_checks import explain_unsent, name_broker_outage
from handlers.operations.operator_alerts import OperatorAlert, format_capped_count
from handlers.operations.status_snapshot import Snapshot
from handlers.program.dates import format_age, format_count, format_upper_bound
from store.operations.overview import COUNTED_MAX
from store.operations.queue_samples import BEHIND_AFTER
from workers.broker.queue_depths import Depth
from workers.broker.topology import plan_topology

State = Literal["missing", "stopped", "behind", "paused", "unknown", "failed", "rebuilding", "waiting", "current"]
_WORST_FIRST: Final[tuple[State, ...]] = ("missing", "stopped", "behind", "paused", "unknown", "current")
_QUEUES: Final = tuple(queue.name for queue in plan_topology().queues)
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


@dataclass(frozen=True, slots=True)
class Assessment:
    """Whether the site keeps up."""

    sentences: Sequence[str]
    """The answer, followed by whatever else is behind. They have no final periods."""
    is_up_to_date: bool
    stages: Sequence[Place]
    queues: Sequence[Place]
    """Those in the worst state come first."""
    alerts: Sequence[OperatorAlert]
    """The snapshot's alerts, and those that only RabbitMQ's answer shows."""


def needs_broker_counts(snapshot: Snapshot) -> bool:
    """Return whether the workers have stopped sampling any queue."""
    return not all(_is_sampled(snapshot, queue) for queue in _QUEUES)


def assess(snapshot: Snapshot, broker: BrokerCounts) -> Assessment:
    """Return the state of every place, and the answer that follows from them."""
    depths = {depth.name: depth for depth in broker.queues}
    queues = [_assess_queue(snapshot, name, depths.get(name), broker) for name in _QUEUES]
    queues.sort(key=lambda queue: _WORST_FIRST.index(queue.state))
    stages = _list_stored_stages(snapshot)
    channels = [_assess_channel(snapshot, channel) for channel in ("mail", "event", "answer")]
    problems = [
        *_describe_outages(snapshot, broker),
        *_describe_queues(queues),
        *_describe_stages([*stages, *channels]),
        *_explain_channels(snapshot, channels),
        *_describe_unknown(snapshot, queues),
    ]
    exceptions = list(_list_exceptions(snapshot))
    answer = f"Up to date, except for {' and '.join(exceptions)}" if exceptions else "Up to date"
    alerts = name_broker_outage(snapshot.needs) if broker.is_unreachable else snapshot.needs
    return Assessment(
        sentences=problems or [answer],
        is_up_to_date=not (problems or exceptions),
        stages=[_combine("queues", queues), *stages, _combine("outbox", channels)],
        queues=queues,
        alerts=[*_find_broker_alerts(broker), *alerts],
    )


def is_count_doubtful(snapshot: Snapshot, depth: Depth) -> bool:
    """Return whether a queue that had messages now has neither messages nor consumers, as one that does not answer has."""
    sample = snapshot.status.samples.get(depth.name)
    return depth.depth == 0 and not depth.consumers and sample is not None and sample.message_count > 0


def _is_sampled(snapshot: Snapshot, queue: str) -> bool:
    sample = snapshot.status.samples.get(queue)
    return sample is not None and abs(snapshot.status.seen_at - sample.sampled_at) <= _SAMPLE_LATE


def _assess_queue(snapshot: Snapshot, name: str, depth: Depth | None, broker: BrokerCounts) -> Place:
    """Go by the workers' sample, unless an outage has outdated it or RabbitMQ knows better."""
    now = snapshot.status.seen_at
    sample = snapshot.status.samples.get(name)
    place = Place(name, "unknown", None, None, _select_paused(snapshot, name))
    if sample is not None and sample.assess(now) != "unknown" and not (broker.is_unreachable or snapshot.is_halted):
        place = replace(place, state=sample.assess(now), count=sample.message_count, wait=sample.wait)
    if depth is not None:
        place = _correct_by_broker(snapshot, place, depth)
    return replace(place, state="paused") if place.paused and place.count is not None else place


def _correct_by_broker(snapshot: Snapshot, place: Place, depth: Depth) -> Place:
    """If a queue's sample is late or empty, take the length from RabbitMQ, and the wait from the watermark."""
    if depth.depth is None:
        return replace(place, state="missing", count=None, wait=None)
    sample = snapshot.status.samples.get(place.name)
    since = sample.watermark if sample is not None and sample.watermark <= snapshot.status.seen_at else None
    counted = _build_place(snapshot, place.name, depth.depth, since, place.name)
    if is_count_doubtful(snapshot, depth):
        if place.paused:
            return place
        counted = replace(counted, count=None, wait=None)
    is_late = not _is_sampled(snapshot, place.name)
    if is_late and not depth.consumers and not snapshot.is_interrupted:
        return replace(counted, state="stopped")
    # RabbitMQ may leave out the messages that a consumer holds, so its 0 proves nothing unless there is none.
    return counted if depth.depth and (is_late or not place.count) else place


def _select_paused(snapshot: Snapshot, *components: str) -> tuple[str, ...]:
    return tuple(pause.part for pause in snapshot.pauses if pause.part in components)


def _build_place(snapshot: Snapshot, name: str, count: int, since: datetime | None, *components: str) -> Place:
    """Return a place whose messages have been due since this time, and are taken by these components."""
    paused = _select_paused(snapshot, *components)
    if count and since is None:
        return Place(name, "paused" if paused else "unknown", count, None, paused)
    wait = max(snapshot.status.seen_at - since, timedelta()) if count and since else timedelta()
    state: State = "behind" if wait > BEHIND_AFTER or (count and snapshot.is_halted) else "current"
    return Place(name, "paused" if paused else state, count, wait, paused)


def _list_stored_stages(snapshot: Snapshot) -> list[Place]:
    """Return the stages between RabbitMQ and the outbox."""
    status = snapshot.status
    senders = [
        _build_place(snapshot, sender.sender, sender.count, sender.oldest_at, sender.queue) for sender in status.backlog
    ]
    deferred_at = min((group.oldest_at for group in status.waiting), default=None)
    retries = _build_place(snapshot, "retries", sum(group.count for group in status.waiting), deferred_at, "waiting")
    is_overdue = status.overdue_since is not None and status.seen_at - status.overdue_since > BEHIND_AFTER
    if retries.count and not retries.paused and not is_overdue:
        retries = replace(retries, state="waiting")

    failed_at = min((group.oldest_at for group in status.causes), default=None)
    dead_letters = _build_place(snapshot, "dead letters", sum(group.count for group in status.causes), failed_at)
    if dead_letters.count:
        dead_letters = replace(dead_letters, state="failed")

    unprojected = status.unprojected
    projection = _build_place(snapshot, "projection", unprojected.messages, unprojected.oldest_at)
    projection = replace(projection, is_lower_bound=unprojected.messages >= COUNTED_MAX)
    if unprojected.is_rebuilding:  # It reads messages that are years old.
        projection = replace(projection, state="rebuilding", wait=None)
    return [_combine("backlog", senders), retries, dead_letters, projection]


def _assess_channel(snapshot: Snapshot, channel: str) -> Place:
    """Return what the relay should send now. That excludes what is scheduled for later, or needs an operator's decision."""
    groups = [
        group
        for group in snapshot.status.outbox
        if group.channel == channel and group.state in ("due", "claimed", "handed_over")
    ]
    count = sum(group.count - group.scheduled for group in groups)
    since = min((group.oldest_at for group in groups if group.oldest_at), default=None)
    place = _build_place(snapshot, channel, count, since, "mail" if channel == "mail" else "publish")
    return replace(place, count=min(count, COUNTED_MAX), is_lower_bound=count >= COUNTED_MAX)


def _combine(name: str, places: Sequence[Place]) -> Place:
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


_QUEUE_PROBLEMS: Final = {"missing": "missing", "stopped": "without a worker", "behind": "behind", "paused": "paused"}
_WORDING: Final = {
    "backlog": ("The backlog is", "submission", "submissions"),
    "retries": ("Retries are", "message", "messages"),
    "projection": ("The projection is", "submission", "submissions"),
    "mail": ("Sending is", "email", "emails"),
    "event": ("Publishing is", "event", "events"),
    "answer": ("Publishing is", "reply", "replies"),
}


def _describe_outages(snapshot: Snapshot, broker: BrokerCounts) -> Iterator[str]:
    if snapshot.is_halted:
        yield "All work has stopped, because the database cannot save anything"
    if broker.is_unreachable:
        yield "RabbitMQ cannot be reached, so what is waiting there is unknown"


def _describe_queues(queues: Sequence[Place]) -> Iterator[str]:
    for state, label in _QUEUE_PROBLEMS.items():
        if group := [queue for queue in queues if queue.state == state and (queue.count or state != "paused")]:
            verb = "is" if len(group) == 1 else "are"
            yield f"{_name_queues(group)} {verb} {label}{_describe_wait(_combine(state, group))}"


def _describe_stages(stages: Sequence[Place]) -> Iterator[str]:
    for place in stages:
        if place.state == "rebuilding":
            yield "Patient data is being rebuilt"
        elif place.state in ("behind", "paused") and place.count:
            subject, *nouns = _WORDING[place.name]
            yield f"{subject} {place.state}{_describe_wait(place, *nouns)}"


def _explain_channels(snapshot: Snapshot, channels: Sequence[Place]) -> list[str]:
    causes = {explain_unsent(snapshot.status, channel.name) for channel in channels if channel.state == "behind"}
    return [] if snapshot.is_interrupted else sorted(filter(None, causes))


def _describe_unknown(snapshot: Snapshot, queues: Sequence[Place]) -> Iterator[str]:
    now, samples = snapshot.status.seen_at, snapshot.status.samples
    if unknown := [queue for queue in queues if queue.state == "unknown"]:
        since = min((samples[queue.name].sampled_at for queue in unknown if queue.name in samples), default=now)
        when = f"for {format_age(since, now)}" if since < now else "yet"
        yield f"Unknown: no worker has measured {_name_queues(unknown, if_all='the queues')} {when}"


def _name_queues(queues: Sequence[Place], if_all: str = "All queues") -> str:
    if len(queues) == len(_QUEUES):
        return if_all
    return f"{len(queues)} queues" if queues[2:] else " and ".join(queue.name for queue in queues)


def _describe_wait(place: Place, singular: str = "message", plural: str = "messages") -> str:
    if not place.count:
        return ""
    duration = "an unknown time" if place.wait is None else place.format_wait()
    return f": {place.format_count()} {singular if place.count == 1 else plural} waiting for {duration}"


def _list_exceptions(snapshot: Snapshot) -> Iterator[str]:
    """Yield what is not late, but is not done either."""
    status = snapshot.status
    retried = sum(group.count for group in status.waiting if group.is_retried)
    if failed := retried + sum(group.count for group in status.causes):
        yield format_count(failed, "failed message")
    if undecided := count_undecided(snapshot):
        yield f"{format_capped_count(undecided)} unsent in the outbox"
    if snapshot.pauses:
        yield format_count(len(snapshot.pauses), "paused component")


def count_undecided(snapshot: Snapshot) -> int:
    """Return how many outgoing messages wait for an operator's decision."""
    return sum(group.count for group in snapshot.status.outbox if group.state in ("held", "refused", "unknown"))


def _find_broker_alerts(broker: BrokerCounts) -> Iterator[OperatorAlert]:
    """Yield what only RabbitMQ can tell."""
    if broker.is_unreachable:
        text = "RabbitMQ cannot be reached, so no messages are being received"
        yield OperatorAlert(
            "broker_away",
            urgency="now",
            text=text,
            detail="Start RabbitMQ, or correct PMP_AMQP_URL.",
            command="pmp doctor",
        )
    if missing := [queue.name for queue in broker.queues if queue.depth is None]:
        text = f"Queues are missing: {', '.join(missing)}"
        yield OperatorAlert(
            "queues_missing",
            urgency="now",
            text=text,
            detail="No worker gets their messages.",
            command="pmp topology declare",
        )
