"""The console's home page, Overview: whether the site keeps up, its alerts, queues and history. Also each alert's help."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta
from functools import partial
from typing import Final

from starlette.responses import Response

from handlers.operations.alert_help import HELP
from handlers.operations.operator_alerts import OperatorAlert, list_running_processes
from handlers.operations.projection_status import read_projection_status
from handlers.sweeps import sweeps
from store.operations import queue_history
from store.operations.flow import sum_by_outcome
from workers.operator_tools import places
from workers.web.console._charts import PERIODS, History, load_history
from workers.web.console._queue_rows import build_rows
from workers.web.console.request_context import ConsoleContext
from workers.web.console.safe_text import SafeText
from workers.web.console.search import backlog_url

_COUNTED_WORK_MAX: Final = 50_000
"""The page is refreshed every few seconds, so it counts less of the projection's work than `pmp status` does."""
_CHART_LIFETIME: Final = timedelta(seconds=15)
"""The history changes only with a heartbeat."""
_BROKER_SECONDS: Final = 2.0
_BROKER_REUSE_SECONDS: Final = 30.0
"""A silent RabbitMQ takes ten seconds to count as unreachable, so a later refresh shows that answer."""
_ALERT_BUTTONS: Mapping[str, tuple[str, str]] = {
    "nobody_consumes": ("View queues", "/broker"),
    "broker_away": ("View RabbitMQ", "/broker"),
    "queues_missing": ("View queues", "/broker"),
    "many_failures": ("View the cause", "/failures"),
    "failures": ("Review dead letters", "/failures"),
    "mail_stands_still": ("View the outbox", "/outgoing"),
    "events_stand_still": ("View the outbox", "/outgoing"),
    "mail_held": ("Review the outbox", "/outgoing"),
    "backlog_late": ("View the backlog", "/messages?state=received"),
    "sweep_missed": ("View scheduled jobs", "/schedule"),
    "paused": ("View paused components", "/broker"),
}
"""The label and path of each alert's button. Other alerts link to their help page."""


async def now_page(context: ConsoleContext) -> Response:
    """Show whether the site keeps up, or one of its queues."""
    site = context.site
    snapshot = await site.snapshots.latest()
    broker = places.BrokerCounts()
    if places.needs_broker_counts(snapshot):
        broker = await site.broker.count(_BROKER_SECONDS, reuse_seconds=_BROKER_REUSE_SECONDS)
    assessment = places.assess(snapshot, broker)
    hour_began_at = PERIODS["hour"].list_steps(context.now)[0]
    peaks = await site.store.read(lambda tx: queue_history.list_peaks(tx, since=hour_began_at))
    rates = site.rates.measure(snapshot.status)
    rows = {row.place.name: row for row in build_rows(snapshot, assessment.queues, peaks, rates)}

    queue = context.request.query_params.get("queue", queue_history.ALL_QUEUES)
    period = context.request.query_params.get("period", "hour")
    if period not in PERIODS or (queue and queue not in rows):
        return await context.page("missing", "Page not found", status=404)
    history = await _load_history(context, queue, period)
    all_queues, *_ = assessment.stages
    charts = history.build_charts(rows[queue].place if queue else all_queues)
    page = partial(context.page, period=period, charts=charts, pauses=snapshot.pauses)
    if queue:
        return await page("queue", queue, row=rows[queue])

    status = snapshot.status
    # ``status.seen_at`` is when the snapshot was taken, and ``process.seen_at`` is the time of the last heartbeat.
    recent_processes = [
        process for process in status.processes if status.seen_at - process.seen_at < timedelta(hours=1)
    ]
    projection = await context.site.store.read(
        lambda tx: read_projection_status(tx, context.site.programme.policy, limit=_COUNTED_WORK_MAX)
    )
    return await page(
        "now",
        assessment.sentences[0],
        assessment=assessment,
        rows=rows.values(),
        undecided=places.count_undecided(snapshot),
        jobs=sweeps(),
        goes_to=_alert_button,
        help=HELP,
        overview=status,
        passed=sum_by_outcome(status.passed),
        backlog_address=backlog_url,
        projection=list(map(SafeText, projection.describe())),
        patients=projection.new_work.patients_to_compute,
        running=list_running_processes(status),
        processes=recent_processes,
    )


async def _load_history(context: ConsoleContext, queue: str, period: str) -> History:
    site = context.site
    now = context.now
    loaded_at, history = site.charts.get((queue, period), (now, None))
    if history is None or abs(now - loaded_at) > _CHART_LIFETIME:
        history = await site.store.read(
            lambda tx: load_history(tx, queue, PERIODS[period], now, site.programme.policy.zone)
        )
        site.charts[queue, period] = now, history
    return history


def _alert_button(alert: OperatorAlert) -> tuple[SafeText, SafeText]:
    """Return the label and the path of an alert's button."""
    label, path = _ALERT_BUTTONS.get(alert.name, ("Troubleshoot", f"/help/{alert.name}"))
    if alert.name == "paused" and alert.about in sweeps():  # A job is resumed on its own page.
        label, path = _ALERT_BUTTONS["sweep_missed"]
    if alert.name == "backlog_late" and alert.about:  # A queue or the projection is behind, and not the backlog.
        label, path = "Troubleshoot", "/help/backlog_late"
    if alert.about and path == "/failures":
        path = f"{path}/{alert.about}"  # For these alerts, ``about`` is the ID of the failures' cause.
    return SafeText(label), SafeText(path)


async def help_page(context: ConsoleContext) -> Response:
    """Show when an alert fires, and the first steps to take."""
    name = context.request.path_params["name"]
    if name not in HELP:
        return await context.page("missing", "Page not found", status=404)
    snapshot = await context.site.snapshots.latest()
    firing = [alert for alert in snapshot.needs if alert.name == name]
    return await context.page("help", HELP[name].title, help=HELP[name], present=firing)
