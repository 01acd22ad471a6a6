"""Select the fills (dispensed prescriptions) that count toward a daily dose.

A fill that may have been reported twice counts once, at the higher dose (rule 93). The other record of the pair is
flagged as a *repeat*.
"""

from collections.abc import Collection, Sequence

from frontends.patient_report.fills import is_superseded
from messages.history_report import Fill


def find_repeat_numbers(fills: Sequence[Fill]) -> frozenset[int]:
    """Return the numbers of the fills that are flagged as repeats."""
    return frozenset(fill.no for fill in fills if "repeat" in fill.marks)


def select_counted_fills(in_use: Sequence[Fill], repeats: Collection[int]) -> list[Fill]:
    """Return the fills of one day that add up. A repeat counts only if nothing else of its drug does."""
    counted_fills: list[Fill] = []
    counted_drugs: set[tuple[str, str]] = set()
    for fill in sorted(in_use, key=lambda fill: fill.no in repeats):
        if is_superseded(fill):
            continue
        if fill.no not in repeats or (fill.drug, fill.form) not in counted_drugs:
            counted_fills.append(fill)
            counted_drugs.add((fill.drug, fill.form))
    return counted_fills
