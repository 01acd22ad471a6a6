"""Reword validation errors for a user who entered a dispensation in a web form, and has no file or pharmacy software.

The keys, such as R09, are the IDs of the checks in ``checks.csv``.
"""

from typing import Final, Protocol

from messages.asap.severities import CHECKS

_ERROR_MESSAGES: Final = {
    "F15": "One of your entries is too long. Please shorten it.",
    "R09": (
        "Enter the NDC as it appears on the label, including hyphens (for example, 0093-0058-01). "
        "Without hyphens, it must have 11 digits."
    ),
    "R10": "A code that begins with 99999 is for a compound. To report a compound with its ingredients, upload an ASAP file.",
    "R22": "Enter the prescriber's DEA number. It is required for a controlled substance.",
    "R23": (
        "Enter the prescriber's DEA number. "
        "If the drug is not a controlled substance, an NPI or a veterinary license number is sufficient."
    ),
    "R29": (
        "No record was found with this prescription number, date filled, fill number, partial fill number and quantity. "
        "It may have been voided already. To cancel a rejected record, select “Mark as not dispensed” under Submissions."
    ),
    "R30": "A record with this prescription number, date filled, fill number and quantity is already on file.",
}
_WARNING_MESSAGES: Final = _ERROR_MESSAGES | {
    "R09": "This NDC is not on our list of monitored drugs. Please check it against the label.",
    "R25": "The state or ZIP code is not valid for a US address. For an international address, please add the country.",
    "R32": (
        "Another record with this prescription number, fill number, prescriber and drug is already on file. "
        "If either record is incorrect, please void it. "
        "If both were dispensed, void the later fill, and enter it with its own fill number or partial fill number."
    ),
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
    if fault.message.startswith((CHECKS["R32.revised"].problem, CHECKS["R32.active"].problem)):
        return fault.message  # It names the record to void, and says nothing about files.
    form_messages = _WARNING_MESSAGES if fault.severity == "warning" else _ERROR_MESSAGES
    first_sentence = fault.message.partition(". ")[0].removesuffix(".")
    if fault.check == "R35":
        return f"{first_sentence}. Please check your entry against the prescription, and correct it if it is wrong."
    return form_messages.get(fault.check) or f"{first_sentence}."
