"""The figures that the benchmark prints."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field


@dataclass
class Measure:
    """A count of cases, for each kind of story."""

    title: str
    """What is counted."""
    target: str = ""
    """The value that the product aims for, if it has one."""
    counts: Counter[str] = field(default_factory=Counter)
    """The cases that count, by kind of story."""
    totals: Counter[str] = field(default_factory=Counter)
    """The cases that were examined, by kind of story."""

    def add(self, kind: str, count: int, total: int = 1) -> None:
        """Record that ``count`` of ``total`` further cases of one kind count."""
        self.counts[kind] += count
        self.totals[kind] += total


def print_measures(measures: Iterable[Measure]) -> None:
    for measure in measures:
        target = f"  target: {measure.target}" if measure.target else ""
        print(f"\n{_format_row(measure.title, measure.counts.total(), measure.totals.total())}{target}")
        if len(measure.totals) > 1:
            for kind, total in measure.totals.items():
                print(_format_row(f"    {kind}", measure.counts[kind], total))


def _format_row(title: str, count: int, total: int) -> str:
    share = f"{count / total:.1%}" if total else "-"
    return f"{title:84}{count:6,} of {total:5,}{share:>8}"
