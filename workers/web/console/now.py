"""The page Now: what needs a person, the last 24 hours, and the processes. Also the help page of each need."""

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

_BAR: Final = timedelta(minutes=15)
_BARS: Final = 96
_HEIGHT, _FAILED_HEIGHT = 80, 24
_GOES_TO: Mapping[str, tuple[str, str]] = {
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
"""For each need the button and its page. The others lead to their help."""


async def now_page(visit: Visit) -> Response:
    """Show what needs a person first."""
    seen = await visit.site.snapshots.latest()
    number = len(seen.needs)
    title = f"{number} thing{'s need' if number > 1 else ' needs'} a person" if number else "Nothing needs you"
    status = seen.status
    return await visit.page(
        "now", title, needs=seen.needs, goes_to=_goes_to, checks=len(HELP), overview=status, passed=totals(status.passed),
        backlog_address=backlog_address, chart=chart(status.passed, visit), running=running(status),
        processes=[process for process in status.processes if status.seen_at - process.seen_at < timedelta(hours=1)],
    )  # fmt: skip


def _goes_to(need: Need) -> tuple[Shown, Shown]:
    """Return the label and the address of a need's button."""
    label, path = _GOES_TO.get(need.name, ("What to do", f"/help/{need.name}"))
    if need.about and path == "/failures":
        path = f"{path}/{need.about}"
    return Shown(label), Shown(path)


def chart(passed: Iterable[Passed], visit: Visit) -> Mapping[str, object]:
    """Return the bars of the last 24 hours. Failures have their own scale below, or nobody would see them."""
    now = visit.now
    handled, failed = Counter[int](), Counter[int]()
    for row in passed:
        if "." not in row.kind and row.kind != "unknown":
            continue  # what left
        if row.outcome in ("waiting", "duplicate"):
            continue  # a message counts once, when it has its outcome
        place = _BARS - 1 - int((now - row.slot) / _BAR)
        (failed if row.outcome == "dead" else handled)[place] += row.number
    labels = [_hour(now - DAY, visit), _hour(now - DAY / 2, visit), Shown("now")]
    most = max(handled.values(), default=0)
    summary = (
        f"Handled: {sum(handled.values()):,}, at most {most:,} in 15 minutes. Failed: {sum(failed.values()):,}."
        if handled or failed
        else "Nothing was handled in the last 24 hours."
    )
    return {
        "handled": _bars(handled, _HEIGHT), "failed": _bars(failed, _FAILED_HEIGHT), "labels": labels,
        "summary": Shown(summary),
    }  # fmt: skip


def _bars(numbers: Mapping[int, int], height: int) -> Sequence[Mapping[str, int]]:
    most = max(numbers.values(), default=1)
    bars = []
    for place, number in sorted(numbers.items()):
        tall = max(1, round(number / most * height))
        bars.append({"x": place * 10, "y": height - tall, "height": tall})
    return bars


def _hour(moment: datetime, visit: Visit) -> Shown:
    return Shown(f"{moment.astimezone(visit.site.programme.policy.zone):%H:%M %Z}")


async def help_page(visit: Visit) -> Response:
    """Show when a need is true, and the first steps."""
    name = visit.request.path_params["name"]
    if name not in HELP:
        return await visit.page("missing", "There is no such page", status=404)
    present = [need for need in (await visit.site.snapshots.latest()).needs if need.name == name]
    return await visit.page("help", HELP[name].title, help=HELP[name], present=present)
