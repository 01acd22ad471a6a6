"""Put the states of the places into sentences, such as "Sending is behind: 12 emails waiting for up to 4 min"."""

from collections.abc import Iterator, Sequence
from typing import Final

from handlers.operations.alert_checks import explain_unsent
from handlers.operations.operator_alerts import format_capped_count
from handlers.operations.status_snapshot import Snapshot
from handlers.program.dates import format_age, format_count
from workers.operator_tools._place_states import QUEUE_NAMES, BrokerCounts, Place, combine

_NAMED_QUEUES_MAX: Final = 2
_QUEUE_PROBLEMS: Final = {"missing": "missing", "stopped": "without a worker", "behind": "behind", "paused": "paused"}
_WORDING: Final = {
    "backlog": ("The backlog is", "submission", "submissions"),
    "retries": ("Retries are", "message", "messages"),
    "projection": ("The projection is", "submission", "submissions"),
    "mail": ("Sending is", "email", "emails"),
    "event": ("Publishing is", "event", "events"),
    "answer": ("Publishing is", "reply", "replies"),
}
"""For each stage, how its sentence begins, and what waits there in the singular and the plural."""


def describe_problems(
    snapshot: Snapshot,
    broker: BrokerCounts,
    *,
    queues: Sequence[Place],
    stages: Sequence[Place],
    channels: Sequence[Place],
) -> list[str]:
    """Return a sentence for everything that is stopped, late or unknown, beginning with the most serious."""
    return [
        *_describe_outages(snapshot, broker),
        *_describe_queues(queues),
        *_describe_stages(stages),
        *describe_channels(snapshot, channels),
        *_describe_unknown(snapshot, queues),
    ]


def describe_channels(snapshot: Snapshot, channels: Sequence[Place]) -> list[str]:
    """Return a sentence for each channel of the outbox that is late or paused, followed by the known causes."""
    return [*_describe_stages(channels), *_explain_channels(snapshot, channels)]


def _describe_outages(snapshot: Snapshot, broker: BrokerCounts) -> Iterator[str]:
    if snapshot.is_halted:
        yield "All work has stopped, because the database cannot save anything"
    if broker.is_unreachable:
        yield "RabbitMQ cannot be reached, so what is waiting there is unknown"


def _describe_queues(queues: Sequence[Place]) -> Iterator[str]:
    for state, label in _QUEUE_PROBLEMS.items():
        group = [queue for queue in queues if queue.state == state]
        if state == "paused":  # A paused queue is no problem while it is empty.
            group = [queue for queue in group if queue.count]
        if group:
            verb = "is" if len(group) == 1 else "are"
            yield f"{_name_queues(group)} {verb} {label}{_describe_wait(combine(state, group))}"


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
    if len(queues) == len(QUEUE_NAMES):
        return if_all
    return f"{len(queues)} queues" if len(queues) > _NAMED_QUEUES_MAX else " and ".join(queue.name for queue in queues)


def _describe_wait(place: Place, singular: str = "message", plural: str = "messages") -> str:
    if not place.count:
        return ""
    duration = "an unknown time" if place.wait is None else place.format_wait()
    return f": {place.format_count()} {singular if place.count == 1 else plural} waiting for {duration}"


def describe_exceptions(snapshot: Snapshot) -> Iterator[str]:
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
