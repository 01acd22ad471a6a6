"""Format dates, sizes, validation errors and the back end's rejections for display."""

import re
from datetime import date, datetime, tzinfo
from typing import Final

from messages.answer import Answer
from messages.values import date_display
from messages.values.typed import PHONE_ADVICE

UNAVAILABLE_MESSAGE: Final = (
    "The system is temporarily unavailable. Your entries have been kept on this page. Please try again in a few "
    "minutes."
)
"""The message for a form that could not be sent because the back end is unavailable."""
WAITING_TITLE: Final = "Your request is waiting"
WAITING_MESSAGE: Final = (
    "We have received your request, and it is waiting to be processed. It has not taken effect yet. "
    "You do not need to submit it again."
)
_FAILED: Final = "A system error occurred and has been logged for our technical staff. Please try again later."
_REJECTION_BY_CODE: Final = {
    "message_id_reused": "This form has already been submitted. Please check whether it was processed before resubmitting it.",
    "not_authorised": "You do not have permission to perform this action. Please contact the program office.",
    "too_many_requests": "There have been too many attempts. Please try again later.",
}
_EMAIL_ADVICE: Final = "Enter a valid email address, such as name@example.org."
_ADVICE_BY_ERROR_TEXT: Final = {
    "is not an email address": _EMAIL_ADVICE,
    "is not a valid DEA number": "Enter a valid DEA number, such as AB1234563. Please check for typos.",
    "is not a valid NPI": "Enter a valid 10-digit NPI, such as 1234567893. Please check for typos.",
    "is not a valid NCPDP number": "Enter a valid 7-digit NCPDP number, such as 1234563. Please check for typos.",
    "is not a person's name": "Enter the name without a web or email address.",
    "contains control characters": "The pasted text contains hidden characters. Please type it instead.",
    "must contain no more than 40 letters, digits, spaces or hyphens": (
        "Enter a card number such as MM-123456. Use only letters, numbers, spaces and hyphens (40 characters or fewer)."
    ),
    PHONE_ADVICE: "Enter a valid phone number, such as 860-555-0123 or 860-555-0123 ext. 12.",
}
"""Advice by the beginning of a validation error's text. These errors share their codes, so only the text differs."""
_NEEDS_NO_ARTICLE: Final = frozenset({"a", "an", "the", "your", "their", "how", "what", "who", "why", "when", "where"})
_RULE_REFERENCE = re.compile(r" ?\((?:rules?|checks?) [^)]*\)")


def format_date(value: date) -> str:
    """Return a date as in "April 28, 1986"."""
    return date_display.format_date(value)


def format_timestamp(value: datetime, zone: tzinfo) -> str:
    """Return a time in the program's zone, as in "April 28, 2026, 3:05 PM EDT"."""
    return date_display.format_datetime(value, zone)


def format_size(number: int) -> str:
    """Return a number of bytes in KB or MB."""
    return f"{number / 2**20:.3g} MB" if number >= 10**6 else f"{max(1, round(number / 1024))} KB"


def strip_rule_numbers(text: str) -> str:
    """Return a text from the back end without references such as "(rule 47)"."""
    return _RULE_REFERENCE.sub("", text)


def describe_refusal(answer: Answer) -> str:
    """Return the sentence that explains why a message did not take effect."""
    if answer.code in _REJECTION_BY_CODE:
        return _REJECTION_BY_CODE[answer.code]
    if answer.status == "waiting":  # The message is deferred until something that it depends on arrives.
        return (
            "Your request has been received but cannot be processed yet. You do not need to resubmit it. "
            f"{strip_rule_numbers(answer.text or '')}"
        ).strip()
    return _FAILED if answer.status == "failed" or not answer.text else strip_rule_numbers(answer.text)


def describe_missing_value(label: str, verb: str) -> str:
    """Return the error for an empty field as an instruction: "Enter the date of birth.", "Choose your role."."""
    if label.endswith("?"):
        return f"Answer the question “{label}”"
    if label.startswith("Confirm "):
        verb, _, label = label.partition(" ")
    return f"{verb} {_to_noun_phrase(label)}."


def describe_field_error(label: str, code: str, text: str) -> str:
    """Return the message for a field's validation error.

    ``text`` comes from the validator. It is either a complete sentence or a lowercase fragment such as "is too long",
    which gets the field's label as its subject.
    """
    if text[:1].isupper():
        return strip_rule_numbers(text)
    for prefix, advice in _ADVICE_BY_ERROR_TEXT.items():
        if text.startswith(prefix):
            return advice
    if code == "too_short" and "email address" in label.casefold():
        return _EMAIL_ADVICE
    subject = "your answer" if label.endswith("?") else _to_noun_phrase(label)
    if code in ("wrong_type", "not_allowed") or text.startswith("must match"):  # Their texts are for programmers.
        return f"Please check {subject} and try again."
    return f"{subject[0].upper()}{subject[1:]} {strip_rule_numbers(text).rstrip('.')}."


def _to_noun_phrase(label: str) -> str:
    """Return a label with its article. An abbreviation keeps its capitals: "the DEA number"."""
    label = label or "answer"
    noun = label if label[1:2].isupper() else label[0].lower() + label[1:]
    return noun if noun.partition(" ")[0] in _NEEDS_NO_ARTICLE else f"the {noun}"
