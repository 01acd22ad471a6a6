"""Count what this process does. Prometheus reads the numbers, and the heartbeat stores them for the console.

A label is never a sender, an address, an id or a cause: they could be personal, and their number has no limit.
"""

from __future__ import annotations

from collections import Counter as Numbers
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

import prometheus_client

from messages.message import kinds

_SECONDS = (0.005, 0.02, 0.05, 0.1, 0.5, 1, 5, 30, 120, 600, 3600)

_MESSAGES = prometheus_client.Counter("pmp_messages", "Received messages by outcome.", ["kind", "outcome"])
_LEFT = prometheus_client.Counter("pmp_left", "E-mails, events and answers by outcome.", ["channel", "outcome"])
BATCH_SECONDS = prometheus_client.Histogram("pmp_batch_seconds", "Duration of a commit.", buckets=_SECONDS)
WAIT_SECONDS = prometheus_client.Histogram(
    "pmp_wait_seconds", "Time from the sender's timestamp to the commit.", buckets=_SECONDS
)
CONSUMING = prometheus_client.Gauge("pmp_consuming", "Whether this process consumes the queue.", ["queue"])
BUILD_INFO = prometheus_client.Gauge("pmp_build_info", "The release of this process.", ["version"])


class Commit(NamedTuple):
    """One transaction of the main path."""

    outcomes: Sequence[tuple[str, str]]
    seconds: float
    sent_times: Sequence[datetime | None]
    ended_at: datetime


def count_commit(commit: Commit) -> None:
    """Count a transaction of this process, or of its bulk process."""
    BATCH_SECONDS.observe(commit.seconds)
    count_messages(commit.outcomes)
    observe_waits(commit.sent_times, commit.ended_at)


def count_messages(outcomes: Iterable[tuple[str, str]]) -> None:
    """Count the outcomes of received messages, as kind and outcome.

    Senders choose the names of kinds. All that we do not have are counted as ``unknown``.
    """
    for (kind, outcome), number in Numbers(outcomes).items():
        _MESSAGES.labels(kind if kind in kinds() else "unknown", outcome).inc(number)


def observe_waits(sent_at: Iterable[datetime | None], now: datetime) -> None:
    """Note how long messages took from their sender to the database. Many senders give no time."""
    for moment in sent_at:
        if moment is not None:
            WAIT_SECONDS.observe(max(0.0, (now - moment).total_seconds()))


def count_left(channel: str, outcomes: Iterable[str]) -> None:
    """Count what a relay did with e-mails, events or answers."""
    for outcome, number in Numbers(outcomes).items():
        _LEFT.labels(channel, outcome).inc(number)


def counted() -> Numbers[tuple[str, str]]:
    """Return all numbers since the start of the process, by kind or channel, and outcome."""
    found: Numbers[tuple[str, str]] = Numbers()
    for metric in (*_MESSAGES.collect(), *_LEFT.collect()):
        for sample in metric.samples:
            if sample.name.endswith("_total"):
                first = sample.labels.get("kind") or sample.labels["channel"]
                found[first, sample.labels["outcome"]] += int(sample.value)
    return found
