"""Validate the format of identifiers. Whether a number was actually issued is not checked.

A DEA number identifies a prescriber or pharmacy that may handle controlled substances. An NPI (National Provider
Identifier) identifies a health care provider, an NCPDP number a pharmacy, and an NDC (National Drug Code) a drug package.
"""

import re

DEA_LENGTH = 9
NPI_LENGTH = 10
NCPDP_LENGTH = 7
NDC_DIGITS = 11
FIRST_YEAR = 1800
"""The first year of dates in messages and files. Some programs write the year 1 where they have no date."""

_NPI_PREFIX_SUM = 24
"""The Luhn sum of the prefix 80840. The check digit of an NPI is computed with this prefix in front (ISO 7812)."""
_DOUBLED = str.maketrans("0123456789", "0246813579")
"""For each digit, the sum of the digits of its double, as Luhn needs it."""
_NDC_GROUPS = {11: (5, 4, 2), 12: (6, 4, 2)}
_SCIENTIFIC_NOTATION = re.compile(r"\d([.,]\d+)?E\+\d{2,3}", re.IGNORECASE)


def is_digits(text: str) -> bool:
    """Return whether the text has only ASCII digits. ``str.isdigit`` alone also accepts ``²``."""
    return text.isascii() and text.isdigit()


def is_rounded(text: str) -> bool:
    """Return whether a spreadsheet has rounded a long number, as in ``1.23457E+09`` or ``1E+11``."""
    return _SCIENTIFIC_NOTATION.fullmatch(text) is not None


def dea_is_valid(text: str) -> bool:
    """Return whether a DEA number has the right format and check digit.

    It has two letters and seven digits. A business may have a digit, usually ``9``, in place of the second letter. The last
    of the seven digits is the check digit. It is the last digit of (1st + 3rd + 5th) + 2 x (2nd + 4th + 6th).
    """
    if len(text) != DEA_LENGTH or not is_digits(text[2:]):
        return False
    if not (text.isascii() and text[0].isalpha() and text[1].isalnum()):
        return False
    return _has_valid_dea_check_digit(text[2:])


def ncpdp_is_valid(text: str) -> bool:
    """Return whether an NCPDP provider ID has seven digits and the right check digit. It is computed as in DEA numbers."""
    return len(text) == NCPDP_LENGTH and is_digits(text) and _has_valid_dea_check_digit(text)


def prescribing_number(dea: str, suffix: str) -> str:
    """Return the number that identifies a prescriber: the DEA number, and for an institution also the suffix (``AB1234563-012``).

    Prescribers of an institution use its DEA number with a suffix of their own (21 CFR 1301.22(c)). The institution's number
    alone identifies no person.
    """
    if not suffix:
        return dea
    number, code = dea.strip().upper(), "".join(suffix.split()).strip("-").upper()
    return f"{number}-{code}" if number and code else dea


def npi_is_valid(text: str) -> bool:
    """Return whether an NPI has ten digits and the right check digit (Luhn with the prefix 80840)."""
    return len(text) == NPI_LENGTH and is_digits(text) and _has_valid_npi_check_digit(text)


def normalize_ndc(text: str, digits: int = NDC_DIGITS) -> str | None:
    """Return the NDC as plain digits in billing format (5-4-2), or None if it is not an NDC.

    With hyphens, a short group (4-4-2, 5-3-2, 5-4-1) gets a zero in front. Without hyphens, only the full length is accepted,
    because ten digits could mean three different drugs.

    Args:
        text: The number as the sender wrote it.
        digits: 11 today. The FDA has proposed 12 (6-4-2).
    """
    if "-" not in text:
        return text if len(text) == digits and is_digits(text) else None
    groups, widths = text.split("-"), _NDC_GROUPS.get(digits)
    if widths is None or len(groups) != len(widths) or not all(is_digits(group) for group in groups):
        return None
    if any(len(group) > width for group, width in zip(groups, widths, strict=True)):
        return None
    missing_digits = sum(widths) - sum(len(group) for group in groups)
    if missing_digits > digits - 10:  # the shortest label form has ten digits
        return None
    return "".join(group.zfill(width) for group, width in zip(groups, widths, strict=True))


def _has_valid_dea_check_digit(seven_digits: str) -> bool:
    d1, d2, d3, d4, d5, d6, check = map(int, seven_digits)
    return (d1 + d3 + d5 + 2 * (d2 + d4 + d6)) % 10 == check


def _has_valid_npi_check_digit(npi: str) -> bool:
    doubled = npi[0::2].translate(_DOUBLED)
    return (_NPI_PREFIX_SUM + sum(map(int, npi[1::2] + doubled))) % 10 == 0
