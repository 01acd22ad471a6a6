"""Word a fault for somebody who entered a fill in a form, and has neither a file nor pharmacy software."""

from __future__ import annotations

from typing import Final, Protocol

from messages.asap.severities import CHECKS

_WORDS: Final = {
    "F15": "One of your answers is far too long. Shorten it.",
    "R09": "Enter the NDC as on the label, with its hyphens, like 0093-0058-01. Without hyphens it needs 11 digits.",
    "R22": "Enter the prescriber's DEA number. A controlled drug needs it.",
    "R23": "Enter the prescriber's DEA number. If the drug is not controlled, an NPI or a veterinarian's license is enough.",
    "R29": "We have no fill with this prescription number, date filled, fill number and quantity. It may be withdrawn already.",
    "R30": "We already have a fill with this prescription number, date filled, fill number and quantity.",
}
_WARNING_WORDS: Final = _WORDS | {
    "R09": "The NDC is not on our list of monitored drugs. Compare it with the label.",
    "R25": "The state or the ZIP code is not one of the US. For an address abroad, add the country.",
    "R32": "We have another fill with this prescription number, fill number, prescriber and drug. Withdraw one if it is wrong.",
}


class _Fault(Protocol):
    """A fault as the checks find it, or as a report has it."""

    @property
    def check(self) -> str: ...
    @property
    def severity(self) -> str: ...
    @property
    def message(self) -> str: ...


def words_of(fault: _Fault) -> str:
    """Return what is wrong. A check's first sentence is its problem; the rest is about files."""
    if fault.message.startswith(CHECKS["R32.revised"].problem):
        return fault.message  # It names the record to void, and says nothing about files.
    words = _WARNING_WORDS if fault.severity == "warning" else _WORDS
    return words.get(fault.check) or f"{fault.message.partition('. ')[0].removesuffix('.')}."
