"""Add up fills as the report does: one that may be reported twice counts once, at the higher dose (rule 93)."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from messages.history_report import Fill
from workers.patient_report.fills import is_superseded


def repeats_in(fills: Sequence[Fill]) -> frozenset[int]:
    """Return the numbers of the fills for which another one counts."""
    return frozenset(fill.no for fill in fills if "repeat" in fill.marks)


def counted(in_use: Sequence[Fill], repeats: Collection[int]) -> list[Fill]:
    """Return the fills of one day that add up. A repeat counts only if nothing else of its drug does."""
    found: list[Fill] = []
    drugs: set[tuple[str, str]] = set()
    for fill in sorted(in_use, key=lambda fill: fill.no in repeats):
        if is_superseded(fill):
            continue
        if fill.no not in repeats or (fill.drug, fill.form) not in drugs:
            found.append(fill)
            drugs.add((fill.drug, fill.form))
    return found
