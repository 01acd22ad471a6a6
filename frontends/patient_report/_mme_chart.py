"""Place the values and labels of the timeline's MME chart, in pixels."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import date
from typing import Final

from frontends.patient_report._daily_doses import MmeStep
from frontends.patient_report.labels import WIDTHS, Label, place_labels
from frontends.patient_report.timeline import (
    DAY,
    Scale,
)
from frontends.patient_report.wording import format_number
from messages.history_report import (
    Assessment,
)

_BASELINE_Y: Final = 89
_HEIGHT: Final = 66
"""This leaves room for a label above the highest value."""
_LABEL_GAP: Final = 6
_ROUNDING_MME: Final = 0.5
"""The steps are rounded, so they match the assessed peak only approximately."""


def compute_y(mme: float, *, top: float) -> float:
    """Return the vertical position of an MME value in a chart whose highest value is ``top``."""
    return round(_BASELINE_Y - mme / top * _HEIGHT, 1)


def build_labels(
    steps: Sequence[MmeStep], scale: Scale, peak: Assessment | None, *, top: float, prefix: str, today: date
) -> list[Label]:
    """Return the peak's value after ``prefix`` on the first step that reaches it, and a question mark on each unknown step."""

    def build_label(step: MmeStep, text: str) -> Label:
        label = Label(text, scale.middle(step.first, step.last), y=compute_y(step.mme, top=top) - _LABEL_GAP).inside()
        left, right = label.ends(WIDTHS[0])
        today_line = scale.at(today + DAY)
        is_crossed = left < today_line / 100 * WIDTHS[0] < right
        return replace(label, share=today_line, anchor="end").inside() if is_crossed else label

    labels = []
    if peak:
        peak_steps = [step for step in steps if step.mme and abs(step.mme - peak.highest) < _ROUNDING_MME]
        if peak_steps:
            labels.append(build_label(peak_steps[0], prefix + format_number(peak.highest)))
    labels += [build_label(step, "?") for step in steps if step.is_unknown]
    return place_labels(labels)
