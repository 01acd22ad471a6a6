"""The console's home page, Overview: operator alerts, the last 24 hours of traffic, and the processes. Also each alert's help."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from starlette.responses import Response

from handlers.operations.alert_help import HELP
from handlers.operations.operator_alerts import OperatorAlert, list_running_processes
from handlers.operations.projection_status import read_projection_status
from handlers.sweeps import sweeps
from messages.values.date_display import format_time
from store.operations.flow import SlotCount, sum_by_outcome
from store.operations.overview import DAY
from workers.web.console.request_context import ConsoleContext
from workers.web.console.safe_text import SafeText, pluralize
from workers.web.console.search import backlog_url

_COUNTED_WORK_MAX: Final = 50_000
"""The page is refreshed every few seconds, so it counts less of the projection's work than `pmp status` does."""
_BAR_DURATION: Final = timedelta(minutes=15)
_BAR_COUNT: Final = 96
_BAR_SPACING: Final = 10
_HEIGHT = 80
_FAILED_HEIGHT = 24
"""This and the two values above are in the units of the chart's SVG."""
_ALERT_BUTTONS: Mapping[str, tuple[str, str]] = {
    "nobody_consumes": ("View queues", "/broker"),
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
    """Show the operator alerts first, and then the traffic and the processes."""
    snapshot = await context.site.snapshots.latest()
    alerts = snapshot.needs
    status = snapshot.status
    traffic = status.passed  # The message counts of the last 24 hours, in five-minute slots.
    # ``status.seen_at`` is when the snapshot was taken, and ``process.seen_at`` is the time of the last heartbeat.
    recent_processes = [
        process for process in status.processes if status.seen_at - process.seen_at < timedelta(hours=1)
    ]
    projection = await context.site.store.read(
        lambda tx: read_projection_status(tx, context.site.programme.policy, limit=_COUNTED_WORK_MAX)
    )
    return await context.page(
        "now",
        _format_title(len(alerts)),
        needs=alerts,
        goes_to=_alert_button,
        checks=len(HELP),  # Each type of alert has one help text, so this is the number of conditions that are checked.
        overview=status,
        passed=sum_by_outcome(traffic),
        backlog_address=backlog_url,
        projection=list(map(SafeText, projection.describe())),
        chart=build_chart(traffic, context),
        running=list_running_processes(status),
        processes=recent_processes,
    )


def _format_title(alert_count: int) -> str:
    if not alert_count:
        return "No active alerts"
    return pluralize(alert_count, "active alert")


def _alert_button(alert: OperatorAlert) -> tuple[SafeText, SafeText]:
    """Return the label and the path of an alert's button."""
    label, path = _ALERT_BUTTONS.get(alert.name, ("Troubleshoot", f"/help/{alert.name}"))
    if alert.name == "paused" and alert.about in sweeps():  # A job is resumed on its own page.
        label, path = _ALERT_BUTTONS["sweep_missed"]
    if alert.about and path == "/failures":
        path = f"{path}/{alert.about}"  # For these alerts, ``about`` is the ID of the failures' cause.
    return SafeText(label), SafeText(path)


def build_chart(traffic: Iterable[SlotCount], context: ConsoleContext) -> Mapping[str, object]:
    """Return the bar chart of the last 24 hours. Failures have their own scale, because they would otherwise be invisible.

    Each input row has the ``number`` of messages of one kind with one outcome, in the five minutes that begin at ``slot``.
    """
    now = context.now
    handled = Counter[int]()
    failed = Counter[int]()
    for row in traffic:
        is_incoming = "." in row.kind or row.kind == "unknown"  # Outgoing kinds, such as "mail", have no dot.
        if not is_incoming:
            continue
        if row.outcome in ("waiting", "duplicate"):
            continue  # A message counts only once, when it has its final outcome.
        index = _BAR_COUNT - 1 - int((now - row.slot) / _BAR_DURATION)
        if row.outcome == "dead":  # It became a dead letter.
            failed[index] += row.number
        else:
            handled[index] += row.number
    labels = [_format_time(now - DAY, context), _format_time(now - DAY / 2, context), SafeText("Now")]
    largest = max(handled.values(), default=0)
    summary = (
        f"Processed or rejected: {sum(handled.values()):,} (peak: {largest:,} in 15 minutes). Failures: {sum(failed.values()):,}."
        if handled or failed
        else "No messages were processed in the last 24 hours."
    )
    return {
        "handled": _lay_out_bars(handled, _HEIGHT),
        "failed": _lay_out_bars(failed, _FAILED_HEIGHT),
        "labels": labels,
        "summary": SafeText(summary),
    }


def _lay_out_bars(counts: Mapping[int, int], height: int) -> Sequence[Mapping[str, int]]:
    largest = max(counts.values(), default=1)
    bars = []
    for index, count in sorted(counts.items()):
        bar_height = max(1, round(count / largest * height))
        bars.append({"x": index * _BAR_SPACING, "y": height - bar_height, "height": bar_height})
    return bars


def _format_time(timestamp: datetime, context: ConsoleContext) -> SafeText:
    return SafeText(format_time(timestamp.astimezone(context.site.programme.policy.zone)))


async def help_page(context: ConsoleContext) -> Response:
    """Show when an alert fires, and the first steps to take."""
    name = context.request.path_params["name"]
    if name not in HELP:
        return await context.page("missing", "Page not found", status=404)
    snapshot = await context.site.snapshots.latest()
    firing = [alert for alert in snapshot.needs if alert.name == name]
    return await context.page("help", HELP[name].title, help=HELP[name], present=firing)
