"""Build Overview's row for each queue: its state, its rate, its last hour, and whether it is catching up."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from frontends.console._charts import PERIODS, Plot, draw, format_rate
from frontends.console.safe_text import SafeText
from handlers.operations.status_snapshot import Snapshot
from handlers.program.dates import format_duration
from store.operations.flow import find_slot
from store.operations.queue_history import Peak
from store.operations.queue_samples import QueueSample
from workers.broker.topology import FILES
from workers.operator_tools.places import Place

_MAIN_QUEUES: Final = ("pmp.registration", "pmp.approval", "pmp.dispensation", FILES, "pmp.ticket")
"""The queues of the four main families. Dispensations have a second one for files."""
_MINUTE: Final = timedelta(minutes=1)
_TREND_MIN: Final = timedelta(seconds=15)
"""A queue must have been shrinking for two samples, because one batch is no trend."""
_SCALE_MIN: Final = 100
"""With this, a handful of messages does not look like a mountain."""


class QueueRow(NamedTuple):
    """One queue."""

    place: Place
    rate: SafeText
    """The messages per minute."""
    outlook: SafeText
    plot: Plot
    is_idle: bool
    is_folded: bool
    """Whether the page hides the row in its collapsed list of idle queues."""


def build_rows(
    snapshot: Snapshot, queues: Sequence[Place], peaks: Sequence[Peak], rates: Mapping[str, float]
) -> list[QueueRow]:
    """Return the troubled queues, then those of the four main families, and then the others."""
    peaks_by_queue = defaultdict(list)
    for peak in peaks:
        peaks_by_queue[peak.queue].append(peak)
    return [
        _build_row(snapshot, queue, peaks_by_queue[queue.name], rates.get(queue.name))
        for queue in sorted(queues, key=_rank)
    ]


def _build_row(snapshot: Snapshot, queue: Place, peaks: Sequence[Peak], measured_rate: float | None) -> QueueRow:
    now = snapshot.status.seen_at
    is_idle = queue.state == "current" and not queue.count and measured_rate is None
    is_halted = queue.state in ("paused", "stopped")
    rate = 0 if is_halted or measured_rate is None else measured_rate
    outlook = _predict(snapshot.status.samples[queue.name], peaks, now) if queue.state == "behind" else ""
    return QueueRow(
        place=queue,
        rate=SafeText(format_rate(rate)),
        outlook=SafeText(outlook),
        plot=_plot_last_hour(queue, peaks, now),
        is_idle=is_idle,
        is_folded=is_idle and queue.name not in _MAIN_QUEUES,
    )


def _plot_last_hour(queue: Place, peaks: Sequence[Peak], now: datetime) -> Plot:
    """Plot the queue's greatest length in each slot, followed by its present length."""
    length_by_slot = {peak.slot: peak.message_count for peak in peaks}
    lengths = [length_by_slot.get(slot) for slot in PERIODS["hour"].list_steps(now)]
    lengths.append(queue.count)
    return draw(lengths, top=max([_SCALE_MIN, *filter(None, lengths)]))


def _rank(queue: Place) -> tuple[bool, int, int, str]:
    is_well = queue.state == "current"
    longest_troubled_first = 0 if is_well else -(queue.count or 0)
    main_queues_first = _MAIN_QUEUES.index(queue.name) if queue.name in _MAIN_QUEUES else len(_MAIN_QUEUES)
    return is_well, longest_troubled_first, main_queues_first, queue.name


def _predict(sample: QueueSample, history: Sequence[Peak], now: datetime) -> str:
    """Say when a queue will be empty if it keeps shrinking as it has since its recent peak."""
    recent = [peak for peak in history if peak.slot >= find_slot(sample.sampled_at - _MINUTE)]
    if not recent or now - sample.sampled_at > _MINUTE:
        return ""
    peak = max(recent, key=lambda peak: (peak.message_count, peak.peaked_at))
    decrease = peak.message_count - sample.message_count
    elapsed = sample.sampled_at - peak.peaked_at
    if decrease <= 0:
        return "Not catching up"
    if elapsed < _TREND_MIN:
        return ""
    remaining = max(elapsed * sample.message_count / decrease, _MINUTE)
    return f"Catching up, about {format_duration(remaining)} to go"
