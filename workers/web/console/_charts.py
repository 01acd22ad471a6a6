"""Lay out the charts of Overview. Coordinates are percentages of the plot, so that a chart fits any screen."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta, tzinfo
from itertools import count, groupby
from statistics import fmean
from typing import Final, NamedTuple

from handlers.program.dates import format_duration, format_upper_bound
from messages.message import kinds
from messages.values.date_display import format_date, format_time
from store.contract import Transaction
from store.operations import queue_history
from store.operations.flow import SLOT, find_slot
from workers.broker.topology import find_queue
from workers.operator_tools.places import Place
from workers.web.console.safe_text import SafeText, short_time

_MINUTE: Final = timedelta(minutes=1)
_ROUND_WAITS: Final = (60, 120, 240, 600, 1200, 2400, 3600, 7200, 14_400, 43_200, 86_400)
"""The seconds at which the axis of waits may end. Half of each is a round time too."""
_LABELED_RANGE: Final = range(3, 95)
"""A time that is closer to an edge of the plot would be cut off."""


class Period(NamedTuple):
    """The time that a chart covers, that each of its steps covers, and that lies between its labels."""

    length: timedelta
    step: timedelta
    label_minutes: int

    def list_steps(self, now: datetime) -> list[datetime]:
        """Return when each step begins. A step appears after a minute, when the heartbeats have reported on it."""
        last = find_slot(now - _MINUTE, self.step)
        return [last - self.step * back for back in range(self.length // self.step, -1, -1)]


PERIODS: Final = {
    "hour": Period(timedelta(hours=1), SLOT, 20),
    "day": Period(timedelta(days=1), SLOT, 6 * 60),
    "week": Period(timedelta(days=7), 6 * SLOT, 2 * 24 * 60),
}


class Plot(NamedTuple):
    """Three SVG paths: the values, the area below them, and the times without samples."""

    line: SafeText
    area: SafeText
    gaps: SafeText


class Chart(NamedTuple):
    """A plot, with the position and text of each label on its axes."""

    title: SafeText
    summary: SafeText
    plot: Plot
    x_labels: Sequence[tuple[int, SafeText]]
    y_labels: Sequence[tuple[int, SafeText]]


class History(NamedTuple):
    """What the database has on one queue, or on all, in one period."""

    axis: _TimeAxis
    lengths: Sequence[float | None]
    waits: Sequence[float | None]
    rate_charts: Sequence[Chart]

    def build_charts(self, present: Place) -> list[Chart]:
        """Return the charts. Their last step includes the present figures, which only the next heartbeat will store."""
        wait_seconds = present.wait.total_seconds() if present.wait else None
        return [
            self.axis.build_chart("Queued messages", _raise_last(self.lengths, present.count)),
            self.axis.build_chart("Longest wait", _raise_last(self.waits, wait_seconds), is_wait=True),
            *self.rate_charts,
        ]


def _raise_last(values: Sequence[float | None], present: float | None) -> Sequence[float | None]:
    return [*values[:-1], max(values[-1] or 0, present)] if present else values


async def load_history(tx: Transaction, queue: str, period: Period, now: datetime, zone: tzinfo) -> History:
    """Return the history of one queue, or of ``ALL_QUEUES``."""
    axis = _TimeAxis(period, now, zone)
    peaks = await queue_history.list_peaks(tx, queue=queue, since=axis.steps[0])
    own_kinds = [kind for kind in (*kinds(), "unknown") if queue in (queue_history.ALL_QUEUES, find_queue(kind))]
    finished = {peak.slot: 0.0 for peak in peaks}  # A sample shows that a slot without messages was idle.
    failed = dict(finished)
    for row in await queue_history.list_throughput(tx, own_kinds, since=axis.steps[0]):
        minutes = max(min(now - row.slot, SLOT) / _MINUTE, 1)
        finished[row.slot] = row.finished / minutes
        failed[row.slot] = row.failed / minutes
    lengths = {peak.slot: peak.message_count for peak in peaks}
    waits = {peak.slot: peak.wait_seconds for peak in peaks}
    rate_charts = [
        axis.build_chart("Messages finished per minute", axis.merge(finished, fmean), is_average=True),
        axis.build_chart("Failures per minute", axis.merge(failed, fmean), is_average=True),
    ]
    return History(axis, axis.merge(lengths, max), axis.merge(waits, max), rate_charts)


class _TimeAxis:
    """The steps and labels that the charts of a page share."""

    def __init__(self, period: Period, now: datetime, zone: tzinfo) -> None:
        self.steps = period.list_steps(now)
        self._step = period.step
        self._labels = _label_times(self.steps, period, zone)
        self._now = now
        self._zone = zone

    def merge(self, by_slot: Mapping[datetime, float], combine: Callable[[list[float]], float]) -> list[float | None]:
        """Return one value for each step, or None if none of its slots has one."""
        by_step = defaultdict(list)
        for slot, value in by_slot.items():
            by_step[(slot - self.steps[0]) // self._step].append(value)
        return [combine(by_step[index]) if index in by_step else None for index in range(len(self.steps))]

    def build_chart(
        self, title: str, values: Sequence[float | None], *, is_wait: bool = False, is_average: bool = False
    ) -> Chart:
        """Return the chart of one value for each step, scaled to their peak."""
        peak = max((value for value in values if value is not None), default=None)
        round_up, show = (_round_up_wait, _format_wait) if is_wait else (_round_up, format_rate)
        top = round_up(peak or 0)
        summary = "No samples" if peak is None else f"Peak: {show(peak)}"
        if peak:
            summary += f", around {short_time(self.steps[values.index(peak)], self._now, self._zone)}"
        if peak and is_average:
            summary += f" ({format_duration(self._step)} average)"
        y_labels = [(y, SafeText(show(top * (100 - y) / 100))) for y in (0, 50, 100)]
        return Chart(SafeText(title), SafeText(summary), draw(values, top), self._labels, y_labels)


def draw(values: Sequence[float | None], top: float) -> Plot:
    """Return the values as steps of equal width. None is a gap."""
    line = area = gaps = ""
    width = 100 / len(values)
    position = 0
    for is_gap, run in groupby(values, key=lambda value: value is None):
        left = f"{position * width:.4g}"
        steps = []
        for value, repeats in groupby(run):
            position += len(list(repeats))
            steps.append(f"{100 - 100 * (value or 0) / top:.3g}H{position * width:.4g}")
        outline = f"M{left} {'V'.join(steps)}"
        if is_gap:
            gaps += f"{outline}V0H{left}Z"
        else:
            line += outline
            area += f"{outline}V100H{left}Z"
    return Plot(SafeText(line), SafeText(area), SafeText(gaps))


def _label_times(steps: Sequence[datetime], period: Period, zone: tzinfo) -> list[tuple[int, SafeText]]:
    labels = []
    for index, step in enumerate(steps):
        local = step.astimezone(zone)
        minutes = (local.toordinal() * 24 + local.hour) * 60 + local.minute
        x = round(100 * index / len(steps))
        if minutes % period.label_minutes == 0 and x in _LABELED_RANGE:
            text = format_date(local, short=True, year=False) if period.length.days > 1 else format_time(local.time())
            labels.append((x, SafeText(text)))
    return labels


def _round_up(value: float) -> int:
    round_numbers = (int(digit * 10**power) for power in count() for digit in (2, 4, 6, 8, 10, 14))
    return next(number for number in round_numbers if number >= value)


def _round_up_wait(seconds: float) -> int:
    day = _ROUND_WAITS[-1]
    return next((wait for wait in _ROUND_WAITS if wait >= seconds), day * _round_up(seconds / day))


def _format_wait(seconds: float) -> str:
    return format_upper_bound(timedelta(seconds=seconds))


def format_rate(value: float) -> str:
    """Return a whole number, unless that would show a small rate as 0."""
    return f"{value:.1g}" if value < 1 else f"{value:,.0f}"
