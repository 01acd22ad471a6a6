"""List the places in which a message can wait, and say in one sentence whether the site keeps up.

The console, `pmp status` and the metrics all show this assessment of the snapshot.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from handlers.operations.alert_checks import name_broker_outage
from handlers.operations.operator_alerts import OperatorAlert
from handlers.operations.status_snapshot import Snapshot
from workers.operator_tools._place_sentences import (
    count_undecided,
    describe_channels,
    describe_exceptions,
    describe_problems,
)
from workers.operator_tools._place_states import (
    BrokerCounts,
    Place,
    State,
    assess_channel,
    assess_queues,
    assess_stored_stages,
    combine,
    is_count_doubtful,
    needs_broker_counts,
)

__all__ = [
    "Assessment",
    "BrokerCounts",
    "Place",
    "State",
    "assess",
    "count_undecided",
    "describe_outbox_problems",
    "is_count_doubtful",
    "needs_broker_counts",
]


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


def assess(snapshot: Snapshot, broker: BrokerCounts) -> Assessment:
    """Return the state of every place, and the answer that follows from them."""
    queues = assess_queues(snapshot, broker)
    stages = assess_stored_stages(snapshot)
    channels = _assess_channels(snapshot)
    problems = describe_problems(snapshot, broker, queues=queues, stages=stages, channels=channels)
    exceptions = list(describe_exceptions(snapshot))
    answer = f"Up to date, except for {' and '.join(exceptions)}" if exceptions else "Up to date"
    stored_alerts = name_broker_outage(snapshot.alerts) if broker.is_unreachable else snapshot.alerts
    return Assessment(
        sentences=problems or [answer],
        is_up_to_date=not (problems or exceptions),
        stages=[combine("queues", queues), *stages, combine("outbox", channels)],
        queues=queues,
        alerts=[*_find_broker_alerts(broker), *stored_alerts],
    )


def describe_outbox_problems(snapshot: Snapshot) -> list[str]:
    """Return those sentences of the assessment that are about the outbox."""
    return describe_channels(snapshot, _assess_channels(snapshot))


def _assess_channels(snapshot: Snapshot) -> list[Place]:
    return [assess_channel(snapshot, channel) for channel in ("mail", "event", "answer")]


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
