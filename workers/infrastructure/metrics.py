"""Count what this process does. Prometheus reads the numbers, and the heartbeat stores them for the console.

A label is never a sender, an address, an ID or a cause: they could be personal, and their number has no limit.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

import prometheus_client

from messages.message import kinds

_BUCKET_SECONDS = (0.005, 0.02, 0.05, 0.1, 0.5, 1, 5, 30, 120, 600, 3600)

_MESSAGES = prometheus_client.Counter("pmp_messages", "Received messages by outcome.", ["kind", "outcome"])
_OUTGOING = prometheus_client.Counter("pmp_left", "Emails, events and replies by outcome.", ["channel", "outcome"])
BATCH_SECONDS = prometheus_client.Histogram("pmp_batch_seconds", "Duration of a commit.", buckets=_BUCKET_SECONDS)
WAIT_SECONDS = prometheus_client.Histogram(
    "pmp_wait_seconds", "Time from the sender's timestamp to the commit.", buckets=_BUCKET_SECONDS
)
CONSUMING = prometheus_client.Gauge(
    "pmp_consuming", "Whether this process reads the queue, or stands by for it.", ["queue"]
)
BUILD_INFO = prometheus_client.Gauge("pmp_build_info", "The release of this process.", ["version"])


class Commit(NamedTuple):
    """One transaction that stored the outcomes of a batch of messages."""

    outcomes: Sequence[tuple[str, str]]
    """The kind and the outcome of each message."""
    seconds: float
    """How long the transaction took."""
    sent_times: Sequence[datetime | None]
    """Each sender's timestamp, if it gave one."""
    ended_at: datetime


def count_commit(commit: Commit) -> None:
    """Count a transaction of this process, or of the child process that handles its files and imports."""
    BATCH_SECONDS.observe(commit.seconds)
    count_messages(commit.outcomes)
    observe_waits(commit.sent_times, commit.ended_at)


def count_messages(outcomes: Iterable[tuple[str, str]]) -> None:
    """Count the outcomes of received messages, as kind and outcome.

    Senders choose the names of kinds. All that we do not have are counted as ``unknown``.
    """
    for (kind, outcome), count in Counter(outcomes).items():
        _MESSAGES.labels(kind if kind in kinds() else "unknown", outcome).inc(count)


def observe_waits(sent_at: Iterable[datetime | None], now: datetime) -> None:
    """Note how long messages took from their sender to the database. Many senders give no time."""
    for timestamp in sent_at:
        if timestamp is not None:
            WAIT_SECONDS.observe(max(0.0, (now - timestamp).total_seconds()))


def count_outgoing(channel: str, outcomes: Iterable[str]) -> None:
    """Count the outcomes of a relay's attempts to send. The channel is ``mail``, ``event`` or ``answer``."""
    for outcome, count in Counter(outcomes).items():
        _OUTGOING.labels(channel, outcome).inc(count)


def read_counts() -> Counter[tuple[str, str]]:
    """Return the message counts since this process started, keyed by kind (or outgoing channel) and outcome."""
    counts: Counter[tuple[str, str]] = Counter()
    for metric in (*_MESSAGES.collect(), *_OUTGOING.collect()):
        for sample in metric.samples:
            if sample.name.endswith("_total"):
                kind_or_channel = sample.labels.get("kind") or sample.labels["channel"]
                counts[kind_or_channel, sample.labels["outcome"]] += int(sample.value)
    return counts
