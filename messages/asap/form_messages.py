"""Reword validation errors for a user who entered a dispensation in a web form, and has no file or pharmacy software.

The keys, such as R09, are the IDs of the checks in ``checks.csv``.
"""

from __future__ import annotations

from typing import Final, Protocol

from messages.asap.severities import CHECKS

_ERROR_MESSAGES: Final = {
    "F15": "One of your answers is far too long. Shorten it.",
    "R09": "Enter the NDC as on the label, with its hyphens, like 0093-0058-01. Without hyphens it needs 11 digits.",
    "R22": "Enter the prescriber's DEA number. A controlled drug needs it.",
    "R23": "Enter the prescriber's DEA number. If the drug is not controlled, an NPI or a veterinarian's license is enough.",
    "R29": "We have no fill with this prescription number, date filled, fill number and quantity. It may be withdrawn already.",
    "R30": "We already have a fill with this prescription number, date filled, fill number and quantity.",
}
_WARNING_MESSAGES: Final = _ERROR_MESSAGES | {
    "R09": "The NDC is not on our list of monitored drugs. Compare it with the label.",
    "R25": "The state or the ZIP code is not one of the US. For an address abroad, add the country.",
    "R32": "We have another fill with this prescription number, fill number, prescriber and drug. Withdraw one if it is wrong.",
}


class _Fault(Protocol):
    """A validation error, either as the checks produce it or as a file status report lists it."""

    @property
    def check(self) -> str: ...
    @property
    def severity(self) -> str: ...
    @property
    def message(self) -> str: ...


def format_form_error(fault: _Fault) -> str:
    """Return the message for the form. By default it is the first sentence, because the rest is advice about files."""
    if fault.message.startswith(CHECKS["R32.revised"].problem):
        return fault.message  # It names the record to void, and says nothing about files.
    form_messages = _WARNING_MESSAGES if fault.severity == "warning" else _ERROR_MESSAGES
    first_sentence = fault.message.partition(". ")[0].removesuffix(".")
    return form_messages.get(fault.check) or f"{first_sentence}."
