"""The console's home page, Now: operator alerts, the traffic of the last 24 hours, and the processes. Also each alert's help.

An operator alert (``Need``) is a condition that requires action by a person. ``Shown`` marks text as free of patient data, which
templates require.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from starlette.responses import Response

from handlers.operations.alert_help import HELP
from handlers.operations.operator_alerts import Need, running
from store.operations.flow import Passed, totals
from store.operations.overview import DAY
from workers.web.console.request_context import Visit
from workers.web.console.safe_text import Shown
from workers.web.console.search import backlog_address

_BAR_DURATION: Final = timedelta(minutes=15)
_BAR_COUNT: Final = 96
_BAR_SPACING: Final = 10
_HEIGHT = 80
_FAILED_HEIGHT = 24
"""This and the two values above are in the units of the chart's SVG."""
_ALERT_BUTTONS: Mapping[str, tuple[str, str]] = {
    "nobody_consumes": ("See the queues", "/broker"),
    "many_failures": ("See the cause", "/failures"),
    "failures": ("Decide", "/failures"),
    "mail_stands_still": ("See e-mail", "/outgoing"),
    "events_stand_still": ("See what waits", "/outgoing"),
    "mail_held": ("Decide", "/outgoing"),
    "backlog_late": ("See what waits", "/messages?state=received"),
    "sweep_missed": ("See the schedule", "/schedule"),
    "paused": ("See what is paused", "/schedule"),
}
"""The label and path of each alert's button. Other alerts link to their help page."""


async def now_page(visit: Visit) -> Response:
    """Show the operator alerts first, and then the traffic and the processes."""
    snapshot = await visit.site.snapshots.latest()
    alerts = snapshot.needs
    status = snapshot.status
    traffic = status.passed
    recent_processes = [
        process for process in status.processes if status.seen_at - process.seen_at < timedelta(hours=1)
    ]
    return await visit.page(
        "now",
        _format_title(len(alerts)),
        needs=alerts,
        goes_to=_alert_button,
        checks=len(HELP),
        overview=status,
        passed=totals(traffic),
        backlog_address=backlog_address,
        chart=chart(traffic, visit),
        running=running(status),
        processes=recent_processes,
    )


def _format_title(alert_count: int) -> str:
    if not alert_count:
        return "Nothing needs you"
    return f"{alert_count} thing{'s need' if alert_count > 1 else ' needs'} a person"


def _alert_button(alert: Need) -> tuple[Shown, Shown]:
    """Return the label and the path of an alert's button."""
    label, path = _ALERT_BUTTONS.get(alert.name, ("What to do", f"/help/{alert.name}"))
    if alert.about and path == "/failures":
        path = f"{path}/{alert.about}"  # For these alerts, ``about`` is the ID of the failures' cause.
    return Shown(label), Shown(path)


def chart(passed: Iterable[Passed], visit: Visit) -> Mapping[str, object]:
    """Return the bar chart of the last 24 hours. Failures have their own scale, because they would otherwise be invisible.

    Each input row has the ``number`` of messages of one kind with one outcome, in the five minutes that begin at ``slot``.
    """
    now = visit.now
    handled = Counter[int]()
    failed = Counter[int]()
    for row in passed:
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
    labels = [_format_time(now - DAY, visit), _format_time(now - DAY / 2, visit), Shown("now")]
    largest = max(handled.values(), default=0)
    summary = (
        f"Handled: {sum(handled.values()):,}, at most {largest:,} in 15 minutes. Failed: {sum(failed.values()):,}."
        if handled or failed
        else "Nothing was handled in the last 24 hours."
    )
    return {
        "handled": _lay_out_bars(handled, _HEIGHT),
        "failed": _lay_out_bars(failed, _FAILED_HEIGHT),
        "labels": labels,
        "summary": Shown(summary),
    }


def _lay_out_bars(counts: Mapping[int, int], height: int) -> Sequence[Mapping[str, int]]:
    largest = max(counts.values(), default=1)
    bars = []
    for index, count in sorted(counts.items()):
        bar_height = max(1, round(count / largest * height))
        bars.append({"x": index * _BAR_SPACING, "y": height - bar_height, "height": bar_height})
    return bars


def _format_time(timestamp: datetime, context: Visit) -> Shown:
    return Shown(f"{timestamp.astimezone(context.site.programme.policy.zone):%H:%M %Z}")


async def help_page(visit: Visit) -> Response:
    """Show when an alert fires, and the first steps to take."""
    name = visit.request.path_params["name"]
    if name not in HELP:
        return await visit.page("missing", "There is no such page", status=404)
    snapshot = await visit.site.snapshots.latest()
    firing = [alert for alert in snapshot.needs if alert.name == name]
    return await visit.page("help", HELP[name].title, help=HELP[name], present=firing)
