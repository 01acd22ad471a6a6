"""Serve `/live`, `/ready` and `/metrics` to monitoring systems. Every process does so, whatever its roles."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping

import prometheus_client
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from handlers.operations.alert_help import HELP, Urgency
from handlers.operations.status_snapshot import Snapshot
from messages.errors import PmpError
from store.contract import Store
from store.operations import overview
from workers import factory
from workers.monitoring.snapshot import PROBE_SECONDS, BrokerCounter, CountQueues, SnapshotCache
from workers.operator_tools import places
from workers.operator_tools.write_probe import WriteProbe

_PATIENCE_SECONDS = 2.0
"""How long an endpoint waits for the database or for RabbitMQ."""

ALERT_GAUGE = prometheus_client.Gauge("pmp_need", "Whether this operator alert is active.", ["need", "urgency"])
_ALERT_TITLE_GAUGE = prometheus_client.Gauge(
    "pmp_need_info", "Always 1. The label `title` says what an operator alert means.", ["need", "title"]
)
_DATABASE_GAUGE = prometheus_client.Gauge(
    "pmp_database_down", "Whether a process that reports the alerts cannot read the database."
)
UNFINISHED_GAUGE = prometheus_client.Gauge(
    "pmp_open", "Number of pending items. Outgoing messages are counted up to 1000.", ["what"]
)
OLDEST_AGE_GAUGE = prometheus_client.Gauge("pmp_oldest_seconds", "Age of the oldest pending item.", ["what"])
LAST_SWEEP_GAUGE = prometheus_client.Gauge(
    "pmp_sweep_last_success_timestamp_seconds", "Time of a scheduled job's last run.", ["sweep"]
)
QUEUE_GAUGE = prometheus_client.Gauge(
    "pmp_queue_messages", "Number of messages in a RabbitMQ queue. Omitted while it is unknown.", ["queue"]
)
_QUEUE_WAIT_GAUGE = prometheus_client.Gauge(
    "pmp_queue_wait_seconds",
    "Upper bound on the longest wait in a RabbitMQ queue. Omitted while it is unknown.",
    ["queue"],
)
_SUBSCRIBER_EVENTS_GAUGE = prometheus_client.Gauge(
    "pmp_subscriber_events", "Number of events waiting in a subscriber's queue. Omitted while it is unknown.", ["queue"]
)
_SUBSCRIBER_READERS_GAUGE = prometheus_client.Gauge(
    "pmp_subscriber_readers", "Number of readers of a subscriber's queue. Omitted while it is unknown.", ["queue"]
)


def health_app(
    store: Store,
    consuming: Callable[[], Mapping[str, bool]],
    snapshots: SnapshotCache | None,
    count_queues: CountQueues | None = None,
    find_obstacle: Callable[[], str | None] = lambda: None,
    count_subscribers: CountQueues | None = None,
) -> Starlette:
    """Return the web application with the three endpoints.

    Args:
        store: the database.
        consuming: returns, for each queue of this process, whether RabbitMQ is delivering from it.
        snapshots: set only in the web role, so that one process reports the metrics of the whole site.
        count_queues: asks RabbitMQ for the lengths of the queues. It is also set only in the web role.
        find_obstacle: returns another reason why the process is not ready, if there is one.
        count_subscribers: does as ``count_queues`` for the queues that are bound to the events.
    """
    broker = BrokerCounter(count_queues)
    subscribers = BrokerCounter(count_subscribers)
    alert_series = {(name, alert_help.urgency) for name, alert_help in HELP.items()}
    for name, alert_help in HELP.items():
        _ALERT_TITLE_GAUGE.labels(name, alert_help.title).set(1)
    probe = WriteProbe(store, patience_seconds=PROBE_SECONDS)

    async def check_database() -> None:
        await store.read(overview.is_ready)  # This raises an error if the database cannot be read.
        await probe.require_writable(factory.now())

    async def live(_: Request) -> Response:
        return PlainTextResponse("The process is running.\n")

    async def ready(_: Request) -> Response:
        failure = find_obstacle() or await _call_database(check_database)
        if failure is not None:
            return PlainTextResponse(f"{failure}\n", 503)
        idle_queues = [queue for queue, is_consuming in consuming().items() if not is_consuming]
        if idle_queues:
            return PlainTextResponse(f"RabbitMQ is not delivering messages from: {', '.join(idle_queues)}.\n", 503)
        return PlainTextResponse("Ready.\n")

    async def metrics(_: Request) -> Response:
        snapshot, counts, subscriber_counts = await asyncio.gather(
            _load_snapshot(snapshots), broker.count(_PATIENCE_SECONDS), subscribers.count(_PATIENCE_SECONDS)
        )
        _DATABASE_GAUGE.set(snapshots is not None and snapshot is None)
        if snapshot is not None:
            _update_alert_gauge(snapshot, alert_series)
            _update_unfinished_gauges(snapshot)
            _update_sweep_gauge(snapshot)
        elif snapshots is not None:  # The database has failed, and a missing value is better than a stale one.
            for gauge in (ALERT_GAUGE, UNFINISHED_GAUGE, OLDEST_AGE_GAUGE):
                gauge.clear()
        _update_queue_gauges(snapshot, counts)
        _update_subscriber_gauges(subscriber_counts)
        return Response(prometheus_client.generate_latest(), media_type=prometheus_client.CONTENT_TYPE_LATEST)

    return Starlette(routes=[Route("/live", live), Route("/ready", ready), Route("/metrics", metrics)])


async def _load_snapshot(snapshots: SnapshotCache | None) -> Snapshot | None:
    """Return the latest snapshot, or None if this process keeps none or the database does not answer."""
    if snapshots is None:
        return None
    try:
        return await asyncio.wait_for(snapshots.latest(), _PATIENCE_SECONDS)
    except PmpError, TimeoutError:
        return None


def _update_queue_gauges(snapshot: Snapshot | None, broker: places.BrokerCounts) -> None:
    """Set what is known about each queue, and remove the rest. Without the database, RabbitMQ still gives the lengths."""
    QUEUE_GAUGE.clear()
    _QUEUE_WAIT_GAUGE.clear()
    for queue in broker.queues:
        if queue.depth is None or (snapshot and places.is_count_doubtful(snapshot, queue)):
            continue
        QUEUE_GAUGE.labels(queue.name).set(queue.depth)
    if snapshot is not None:
        _set_assessed_queues(snapshot, broker)


def _set_assessed_queues(snapshot: Snapshot, broker: places.BrokerCounts) -> None:
    """Set the lengths and waits that the console shows. They also use the workers' samples, so they take precedence."""
    # A failed request may be the fault of the management API alone, so it does not discredit the samples.
    counts_without_failure = places.BrokerCounts(broker.queues)
    for queue in places.assess(snapshot, counts_without_failure).queues:
        if queue.count is not None:
            QUEUE_GAUGE.labels(queue.name).set(queue.count)
        if queue.wait is not None:
            _QUEUE_WAIT_GAUGE.labels(queue.name).set(queue.wait.total_seconds())


def _update_subscriber_gauges(counts: places.BrokerCounts) -> None:
    _SUBSCRIBER_EVENTS_GAUGE.clear()
    _SUBSCRIBER_READERS_GAUGE.clear()
    for queue in counts.queues:
        if queue.depth is not None:
            _SUBSCRIBER_EVENTS_GAUGE.labels(queue.name).set(queue.depth)
        if queue.consumers is not None:
            _SUBSCRIBER_READERS_GAUGE.labels(queue.name).set(queue.consumers)


async def _call_database(operation: Callable[[], Awaitable[object]]) -> str | None:
    """Run a database operation with a timeout. Return the reason for its failure, or None if it succeeded."""
    try:
        async with asyncio.timeout(_PATIENCE_SECONDS):
            await operation()
    except PmpError as error:
        return str(error)
    except TimeoutError:
        return "The database did not respond in time."
    return None


def _update_alert_gauge(snapshot: Snapshot, series: set[tuple[str, Urgency]]) -> None:
    """Publish each alert with its usual urgency, on which a site's rules may depend, and also with its present one.

    ``series`` collects the labels, so that each ends with a 0. The alerting rule keeps a vanished series for five minutes.
    """
    firing = {
        (alert.name, urgency) for alert in snapshot.alerts for urgency in (HELP[alert.name].urgency, alert.urgency)
    }
    series.update(firing)
    ALERT_GAUGE.clear()
    for labels in sorted(series):
        ALERT_GAUGE.labels(*labels).set(labels in firing)


def _update_sweep_gauge(snapshot: Snapshot) -> None:
    for last_run in snapshot.status.sweeps:
        if last_run.ran_at is not None:
            LAST_SWEEP_GAUGE.labels(last_run.sweep).set(last_run.ran_at.timestamp())


def _update_unfinished_gauges(snapshot: Snapshot) -> None:
    """Set the number of unfinished messages in each category, and the age of the oldest."""
    status = snapshot.status
    now = status.seen_at  # The time at which the snapshot was taken.
    groups = [("waiting", deferred.count, deferred.oldest_at) for deferred in status.waiting]
    groups += [("failed", dead_letters.count, dead_letters.oldest_at) for dead_letters in status.causes]
    groups += [(outgoing.channel, outgoing.count, outgoing.oldest_at or now) for outgoing in status.outbox]
    groups += [("backlog", unprocessed.count, unprocessed.oldest_at) for unprocessed in status.backlog]

    counts = dict.fromkeys(("waiting", "failed", "mail", "event", "answer", "backlog"), 0)
    oldest_times = dict.fromkeys(counts, now)
    for category, count, oldest_at in groups:
        counts[category] += count
        oldest_times[category] = min(oldest_times[category], oldest_at)
    for category, count in counts.items():
        UNFINISHED_GAUGE.labels(category).set(count)
        OLDEST_AGE_GAUGE.labels(category).set((now - oldest_times[category]).total_seconds())
