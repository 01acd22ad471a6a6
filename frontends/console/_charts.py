"""Lay out the charts of Overview. Coordinates are percentages of the plot, so that a chart fits any screen."""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta, tzinfo
from itertools import count, groupby
from statistics import fmean
from typing import Final, NamedTuple

from frontends.console.safe_text import SafeText, short_time
from handlers.program.dates import format_duration, format_upper_bound
from messages.message import kinds
from messages.values.date_display import format_date, format_time
from store.contract import Transaction
from store.operations import queue_history
from store.operations.flow import SLOT, find_slot
from workers.broker.topology import find_queue
from workers.operator_tools.places import Place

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
    finished_rates: Sequence[float | None]
    failure_rates: Sequence[float | None]

    def build_charts(self, present: Place) -> list[Chart]:
        """Return the charts. Their last step includes the present figures, which only the next heartbeat will store."""
        wait_seconds = present.wait.total_seconds() if present.wait else None
        return [
            self.axis.build_chart("Queued messages", _include_present(self.lengths, present.count), _COUNTS),
            self.axis.build_chart("Longest wait", _include_present(self.waits, wait_seconds), _WAITS),
            self.axis.build_chart("Messages finished per minute", self.finished_rates, _RATES),
            self.axis.build_chart("Failures per minute", self.failure_rates, _RATES),
        ]


def _include_present(values: Sequence[float | None], present: float | None) -> Sequence[float | None]:
    """Raise the last step to the present value, if that is higher."""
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
    return History(
        axis,
        lengths=axis.merge(lengths, max),
        waits=axis.merge(waits, max),
        finished_rates=axis.merge(finished, fmean),
        failure_rates=axis.merge(failed, fmean),
    )


class _Scale(NamedTuple):
    """How a chart ends its vertical axis and shows its values."""

    round_up: Callable[[float], int]
    show: Callable[[float], str]
    is_average: bool = False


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

    def build_chart(self, title: str, values: Sequence[float | None], scale: _Scale) -> Chart:
        """Return the chart of one value for each step, scaled to their peak."""
        peak = max((value for value in values if value is not None), default=None)
        top = scale.round_up(peak or 0)
        summary = "No samples" if peak is None else f"Peak: {scale.show(peak)}"
        if peak:
            summary += f", around {short_time(self.steps[values.index(peak)], self._now, self._zone)}"
        if peak and scale.is_average:
            summary += f" ({format_duration(self._step)} average)"
        y_labels = [(y, SafeText(scale.show(top * (100 - y) / 100))) for y in (0, 50, 100)]
        return Chart(SafeText(title), SafeText(summary), draw(values, top), self._labels, y_labels)


def draw(values: Sequence[float | None], top: float) -> Plot:
    """Return the values as steps of equal width. None is a gap."""
    line = area = gaps = ""
    width = 100 / len(values)
    start = 0
    for is_gap, group in groupby(values, key=lambda value: value is None):
        run = list(group)
        left = f"{start * width:.4g}"
        outline = f"M{left} {_trace_steps(run, start, width, top)}"
        # "V" and "H" draw a vertical and a horizontal line. A gap is closed along the top, and an area along the bottom.
        if is_gap:
            gaps += f"{outline}V0H{left}Z"
        else:
            line += outline
            area += f"{outline}V100H{left}Z"
        start += len(run)
    return Plot(SafeText(line), SafeText(area), SafeText(gaps))


def _trace_steps(run: Sequence[float | None], start: int, width: float, top: float) -> str:
    """Return the height and right end of each step, as in ``80H10V60H30``. Equal neighbors make one step."""
    steps = []
    end = start
    for value, repeats in groupby(run):
        end += len(list(repeats))
        y = 100 - 100 * (value or 0) / top
        steps.append(f"{y:.3g}H{end * width:.4g}")
    return "V".join(steps)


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


_COUNTS: Final = _Scale(_round_up, format_rate)
_RATES: Final = _Scale(_round_up, format_rate, is_average=True)
_WAITS: Final = _Scale(_round_up_wait, _format_wait)
