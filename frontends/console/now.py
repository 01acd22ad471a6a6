"""The console's home page, Overview: whether the site keeps up, its alerts, queues and history. Also each alert's help."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Final, NamedTuple

from starlette.responses import Response

from frontends.console._charts import PERIODS, History, load_history
from frontends.console._queue_rows import QueueRow, build_rows
from frontends.console.request_context import ConsoleContext
from frontends.console.safe_text import SafeText
from frontends.console.search import backlog_url
from handlers.operations.alert_help import HELP
from handlers.operations.operator_alerts import OperatorAlert, list_running_processes
from handlers.operations.projection_status import read_projection_status
from handlers.operations.status_snapshot import Snapshot
from handlers.sweeps import sweeps
from store.operations import queue_history
from store.operations.flow import sum_by_outcome
from workers.operator_tools.places import Assessment, BrokerCounts, Place, assess, count_undecided, needs_broker_counts

_COUNTED_WORK_MAX: Final = 50_000
"""The page is refreshed every few seconds, so it counts less of the projection's work than `pmp status` does."""
_CHART_LIFETIME: Final = timedelta(seconds=15)
"""The history changes only with a heartbeat."""
_BROKER_SECONDS: Final = 2.0
_BROKER_REUSE_SECONDS: Final = 30.0
"""A silent RabbitMQ takes ten seconds to count as unreachable, so a later refresh shows that answer."""
_RECENT_HEARTBEAT: Final = timedelta(hours=1)
"""A process that has stopped stays on the page for this long."""


class _Button(NamedTuple):
    label: str
    path: str


_JOBS_BUTTON: Final = _Button("View scheduled jobs", "/schedule")
_ALERT_BUTTONS: Mapping[str, _Button] = {
    "nobody_consumes": _Button("View queues", "/broker"),
    "broker_away": _Button("View RabbitMQ", "/broker"),
    "queues_missing": _Button("View queues", "/broker"),
    "events_unread": _Button("View subscribers", "/broker#subscribers"),
    "many_failures": _Button("View the cause", "/failures"),
    "failures": _Button("Review dead letters", "/failures"),
    "mail_stands_still": _Button("View the outbox", "/outgoing"),
    "events_stand_still": _Button("View the outbox", "/outgoing"),
    "mail_held": _Button("Review the outbox", "/outgoing"),
    "backlog_late": _Button("View the backlog", "/messages?state=received"),
    "sweep_missed": _JOBS_BUTTON,
    "paused": _Button("View paused components", "/broker"),
}
"""Other alerts link to their help page."""


@dataclass(frozen=True, slots=True)
class _QueueView:
    """What both the overview and a queue's page show."""

    snapshot: Snapshot
    assessment: Assessment
    rows: Mapping[str, QueueRow]
    """The row of each queue, by its name."""

    @property
    def all_queues(self) -> Place:
        """Return the stage that sums up the queues."""
        return next(stage for stage in self.assessment.stages if stage.name == "queues")


async def now_page(context: ConsoleContext) -> Response:
    """Show whether the site keeps up, or the queue that the URL names."""
    view = await _load_queue_view(context)
    queue = context.request.query_params.get("queue", queue_history.ALL_QUEUES)
    period = context.request.query_params.get("period", "hour")
    if period in PERIODS and queue == queue_history.ALL_QUEUES:
        return await _overview_page(context, view, period)
    if period in PERIODS and queue in view.rows:
        return await _queue_page(context, view, queue, period)
    return await context.page("missing", "Page not found", status=404)


async def _queue_page(context: ConsoleContext, view: _QueueView, queue: str, period: str) -> Response:
    row = view.rows[queue]
    history = await _load_history(context, queue, period)
    charts = history.build_charts(row.place)
    return await context.page("queue", queue, row=row, period=period, charts=charts, pauses=view.snapshot.pauses)


async def _overview_page(context: ConsoleContext, view: _QueueView, period: str) -> Response:
    site, status = context.site, view.snapshot.status
    history = await _load_history(context, queue_history.ALL_QUEUES, period)
    projection = await site.store.read(
        lambda tx: read_projection_status(tx, site.programme.policy, limit=_COUNTED_WORK_MAX)
    )
    recent_processes = [process for process in status.processes if status.seen_at - process.seen_at < _RECENT_HEARTBEAT]
    return await context.page(
        "now",
        title=view.assessment.sentences[0],
        assessment=view.assessment,
        pauses=view.snapshot.pauses,
        jobs=sweeps(),
        alert_button=_render_alert_button,
        help=HELP,
        rows=view.rows.values(),
        period=period,
        charts=history.build_charts(view.all_queues),
        site_status=status,
        undecided_count=count_undecided(view.snapshot),
        counts_by_outcome=sum_by_outcome(status.passed),
        backlog_url=backlog_url,
        projection_sentences=list(map(SafeText, projection.describe())),
        patients_to_compute=projection.new_work.patients_to_compute,
        running_processes=list_running_processes(status),
        recent_processes=recent_processes,
    )


async def _load_queue_view(context: ConsoleContext) -> _QueueView:
    site = context.site
    snapshot = await site.snapshots.latest()
    broker_counts = BrokerCounts()
    if needs_broker_counts(snapshot):
        broker_counts = await site.broker.count(_BROKER_SECONDS, reuse_seconds=_BROKER_REUSE_SECONDS)
    assessment = assess(snapshot, broker_counts)
    hour_began_at = PERIODS["hour"].list_steps(context.now)[0]
    peaks = await site.store.read(lambda tx: queue_history.list_peaks(tx, since=hour_began_at))
    rows = build_rows(snapshot, assessment.queues, peaks, site.rates.measure(snapshot.status))
    return _QueueView(snapshot, assessment, {row.place.name: row for row in rows})


async def _load_history(context: ConsoleContext, queue: str, period: str) -> History:
    """Return the data of the charts, from the cache if it is recent."""
    site = context.site
    now = context.now
    loaded_at, history = site.charts.get((queue, period), (now, None))
    if history is None or abs(now - loaded_at) > _CHART_LIFETIME:
        history = await site.store.read(
            lambda tx: load_history(tx, queue, PERIODS[period], now, site.programme.policy.zone)
        )
        site.charts[queue, period] = now, history
    return history


def _render_alert_button(alert: OperatorAlert) -> tuple[SafeText, SafeText]:
    button = _choose_alert_button(alert)
    return SafeText(button.label), SafeText(button.path)


def _choose_alert_button(alert: OperatorAlert) -> _Button:
    help_button = _Button("Troubleshoot", f"/help/{alert.name}")
    if alert.name == "paused" and alert.about in sweeps():  # A job is resumed on its own page.
        return _JOBS_BUTTON
    if alert.name == "backlog_late" and alert.about:  # A queue or the projection is behind, and not the backlog.
        return help_button
    button = _ALERT_BUTTONS.get(alert.name, help_button)
    if button.path == "/failures" and alert.about:  # The alert is about one cause of failures.
        return _Button(button.label, f"/failures/{alert.about}")
    return button


async def help_page(context: ConsoleContext) -> Response:
    """Show when an alert fires, and the first steps to take."""
    name = context.request.path_params["name"]
    if name not in HELP:
        return await context.page("missing", "Page not found", status=404)
    snapshot = await context.site.snapshots.latest()
    firing = [alert for alert in snapshot.alerts if alert.name == name]
    return await context.page("help", HELP[name].title, help=HELP[name], present=firing)
