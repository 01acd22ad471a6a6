"""Position the labels of the timeline chart so that none overlap, on any screen and without a script.

The chart stretches with the page, but its text does not. Each label therefore records the smallest chart width at which
it has room, and CSS hides it on narrower charts. A *share* is a horizontal position in percent of the chart's width.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final, Literal

WIDTHS: Final = (288, 440, 800)
"""The chart's minimum width in pixels on a phone, on paper and on a wide screen. ``report.css`` has a class for each."""
_CHARACTER_PIXELS: Final = 8
"""No common font needs more pixels for a character."""
_GAP_PIXELS: Final = 3

# These are the values of SVG's ``text-anchor``: the part of a label that lies at its position.
Anchor = Literal["start", "middle", "end"]


@dataclass(frozen=True, slots=True)
class Label:
    """A text at ``share`` percent of the chart's width."""

    text: str
    share: float
    anchor: Anchor = "middle"
    """The SVG ``text-anchor``: the point of the text that lies at its position."""
    y: float = 0
    needs: int = WIDTHS[0]
    """The smallest chart width, in pixels, at which the label is shown."""

    @property
    def dx(self) -> int:
        """Return the horizontal offset from the label's position, in pixels."""
        return {"start": _GAP_PIXELS, "middle": 0, "end": -_GAP_PIXELS}[self.anchor]

    def ends(self, width: int) -> tuple[float, float]:
        """Return its first and last pixel in a chart of this width."""
        text_width = len(self.text) * _CHARACTER_PIXELS
        fraction_left_of_anchor = {"start": 0, "middle": 0.5, "end": 1}[self.anchor]
        left = self.share / 100 * width + self.dx - text_width * fraction_left_of_anchor
        return left, left + text_width

    def inside(self) -> Label:
        """Return the label, anchored so that it stays inside the narrowest chart."""
        left, right = self.ends(WIDTHS[0])
        if left < 0:
            return replace(self, anchor="start")
        if right > WIDTHS[0]:
            return replace(self, anchor="end")
        return self

    def between(self, first: float, last: float) -> Label | None:
        """Return the label with the smallest width at which it fits between two shares, or None if it never fits."""
        for width in WIDTHS:
            left, right = self.ends(width)
            if first / 100 * width <= left and right <= last / 100 * width:
                return replace(self, needs=width)
        return None


def place_labels(labels: Iterable[Label]) -> list[Label]:
    """Return the labels of one line that have room, each with the smallest width that shows it. Earlier labels win."""
    unplaced = list(labels)
    placed: list[Label] = []
    for width in WIDTHS:
        for label in list(unplaced):
            if _has_room(label, placed, width):
                placed.append(replace(label, needs=width))
                unplaced.remove(label)
    return placed


def _has_room(label: Label, placed: Iterable[Label], width: int) -> bool:
    """Return whether a label stays inside a chart of this width, and clear of the labels already placed."""
    left, right = label.ends(width)
    if left < 0 or right > width:
        return False
    for other in placed:
        other_left, other_right = other.ends(width)
        if right + _GAP_PIXELS > other_left and other_right + _GAP_PIXELS > left:
            return False
    return True
