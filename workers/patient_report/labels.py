"""Place the texts of the timeline so that none touches another, on any screen and without a script.

The chart stretches with the page, but its texts do not. So each text is shown only from the width at which it has room.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final, Literal

WIDTHS: Final = (288, 440, 800)
"""The least pixels of the chart on a phone, on paper and on a wide screen. ``report.css`` has a class for each."""
_SIGN: Final = 8
"""No usual font needs more pixels for a sign."""
_GAP: Final = 3

Anchor = Literal["start", "middle", "end"]


@dataclass(frozen=True, slots=True)
class Label:
    """A text at ``share`` percent of the chart. It is shown if the chart has ``needs`` pixels."""

    text: str
    share: float
    anchor: Anchor = "middle"
    y: float = 0
    needs: int = WIDTHS[0]

    @property
    def dx(self) -> int:
        """Return the distance from its place."""
        return {"start": _GAP, "middle": 0, "end": -_GAP}[self.anchor]

    def ends(self, width: int) -> tuple[float, float]:
        """Return its first and last pixel in a chart of this width."""
        size = len(self.text) * _SIGN
        left = self.share / 100 * width + self.dx - size * {"start": 0, "middle": 0.5, "end": 1}[self.anchor]
        return left, left + size

    def inside(self) -> Label:
        """Return it turned inward if it would leave the chart."""
        left, right = self.ends(WIDTHS[0])
        return replace(self, anchor="start") if left < 0 else replace(self, anchor="end") if right > WIDTHS[0] else self

    def between(self, first: float, last: float) -> Label | None:
        """Return it for the widths at which it fits between two shares. None: it never does."""
        for width in WIDTHS:
            left, right = self.ends(width)
            if first / 100 * width <= left and right <= last / 100 * width:
                return replace(self, needs=width)
        return None


def spaced(wanted: Iterable[Label]) -> list[Label]:
    """Return the labels of one line that have room. Earlier ones go first."""
    waiting, placed = [*wanted], list[Label]()
    for width in WIDTHS:
        for one in [*waiting]:
            left, right = one.ends(width)
            taken = (other.ends(width) for other in placed)
            if left >= 0 and right <= width and all(right + _GAP <= a or b + _GAP <= left for a, b in taken):
                placed.append(replace(one, needs=width))
                waiting.remove(one)
    return placed
