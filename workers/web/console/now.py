"""The page Now: what needs a person, the last 24 hours, and the processes. Also the help page of each need."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from starlette.responses import Response

from handlers.operations.needs import HELP, Need, running
from store.operations.flow import Passed, totals
from store.operations.overview import DAY, Status
from store.operations.unprocessed import SenderBacklog
from workers.web.console import shown
from workers.web.console.search import backlog_address
from workers.web.console.shown import Shown
from workers.web.console.visit import Visit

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
    passed = totals(seen.status.passed)
    waiting = seen.status.waiting
    facts = [
        ("Done", shown.number(passed.get("done", 0)), None),
        ("Refused by a rule", shown.number(passed.get("refused", 0)), None),
        ("Failed", shown.number(passed.get("dead", 0)), None),
        (
            "Waiting now",
            shown.number(sum(one.count for one in waiting)),
            Shown(f"oldest {shown.ago(min(one.oldest_at for one in waiting), visit.now)}") if waiting else None,
        ),
    ]
    return await visit.page(
        "now", title,
        needs=[_need(one) for one in seen.needs], checks=len(HELP),
        facts=[{"name": Shown(name), "number": value, "more": more} for name, value, more in facts],
        backlog=[_backlog(one, visit) for one in seen.status.backlog],
        chart=chart(seen.status.passed, visit),
        processes=_processes(seen.status, visit),
    )  # fmt: skip


def _need(need: Need) -> Mapping[str, object]:
    label, path = _GOES_TO.get(need.name, ("What to do", f"/help/{need.name}"))
    if need.about and path == "/failures":
        path = f"{path}/{need.about}"
    return {
        "is_now": need.urgency == "now",
        "text": shown.words(need.text),
        "detail": shown.words(need.detail),
        "label": Shown(label),
        "path": Shown(path),
        "help": Shown(f"/help/{need.name}"),
    }


def _backlog(waiting: SenderBacklog, visit: Visit) -> Mapping[str, object]:
    return {
        "sender": Shown(waiting.sender),
        "path": backlog_address({"sender": waiting.sender}),
        "queue": Shown(waiting.queue),
        "number": shown.number(waiting.count),
        "oldest": visit.ago(waiting.oldest_at),
    }


def _processes(status: Status, visit: Visit) -> Sequence[Mapping[str, object]]:
    alive = running(status)
    return [
        {
            "machine": Shown(one.machine),
            "roles": Shown(", ".join(one.roles)),
            "version": Shown(one.version),
            "runs_for": shown.span((status.seen_at if one in alive else one.seen_at) - one.started_at),
            "seen": visit.ago(one.seen_at),
            "is_alive": one in alive,
            "is_stopped": one.is_stopped,
        }
        for one in status.processes
        if status.seen_at - one.seen_at < timedelta(hours=1)
    ]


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
    one = HELP[name]
    seen = await visit.site.snapshots.latest()
    return await visit.page(
        "help", one.title, when=shown.words(one.when), steps=[_step(step) for step in one.steps],
        present=[shown.words(f"{need.text}. {need.detail}") for need in seen.needs if need.name == name],
    )  # fmt: skip


def _step(text: str) -> Sequence[Mapping[str, object]]:
    """Split a step into words and commands, which stand between backticks."""
    return [{"text": Shown(part), "is_command": place % 2 == 1} for place, part in enumerate(text.split("`")) if part]
