"""Normalize the values of an ASAP record, so that a common variant is validated and stored like the standard form.

For example, ``(860) 555-0123`` becomes ``8605550123``, and the code ``1`` becomes ``01``. ASAP files, JSON records and
stored originals all go through this. Only unambiguous variants are changed. Anything else is left for validation to
reject.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from functools import cache, lru_cache
from types import MappingProxyType
from typing import Final

from messages.asap.fields import ANIMAL
from messages.asap.positions import PRE_DEA, PRE_DEA_SUFFIX
from messages.asap.table import get_field
from messages.values.identifiers import dea_is_valid, ncpdp_is_valid, npi_is_valid
from messages.values.typed import normalize_identifier, normalize_zip, split_dea

BLANKS: Final = " \t\u00a0"
_INTEGER_WITH_DECIMALS: Final = re.compile(r"([0-9]+)\.0+")
_PHONE: Final = re.compile(r"(?:\+?1[ .-]?)?\(?([0-9]{3})\)?[ ./-]{0,3}([0-9]{3})[ .-]{0,3}([0-9]{4})")

type Fold = Callable[[str], str]
"""A function that normalizes one value."""


def normalize_value(field: str, text: str) -> str:
    """Return the normalized value of a field, such as ``DSP16``."""
    value = text.strip(BLANKS)
    if value and (normalize := _get_normalizer(field)):
        value = normalize(value)
    # An inexact species code for an animal is kept as it was sent, so that check R26 can warn about it.
    return text if field == "PAT20" and value == ANIMAL else value


def normalize_fields(fields: Sequence[str]) -> list[str]:
    """Return the normalized fields of a segment. ``fields`` must begin with the segment's ID and have its full width."""
    segment = fields[0]
    normalized = [text and normalize_value(f"{segment}{position:02}", text) for position, text in enumerate(fields)]
    if segment == "PRE":  # This is the prescriber segment.
        normalized[PRE_DEA], normalized[PRE_DEA_SUFFIX] = split_dea_suffix(
            normalized[PRE_DEA], normalized[PRE_DEA_SUFFIX]
        )
    return normalized


def split_dea_suffix(dea: str, suffix: str) -> tuple[str, str]:
    """Split a DEA number such as ``AS1234563-012`` into the number (PRE02) and its suffix (PRE03).

    If ``suffix`` contradicts the attached one, both values are left unchanged, and fail check R17.
    """
    number, attached = split_dea(dea)
    if attached and dea_is_valid(number) and normalize_identifier(suffix) in ("", attached):
        return number, attached
    return dea, suffix


def compile_padding_pattern(separator: str) -> re.Pattern[str]:
    """Return the pattern that finds a blank at either end of a field."""
    escaped_separator = re.escape(separator)
    # A tab can be the separator, and is then no blank.
    blank = f"[{BLANKS.replace(separator, '')}]"
    return re.compile(rf"{blank}(?:{escaped_separator}|\Z|(?<={escaped_separator}{blank})|(?<=\A{blank}))")


def _normalize_code(text: str) -> str:
    return text.zfill(2) if text.isdigit() else text.upper()


def _normalize_integer(text: str) -> str:
    return match[1] if (match := _INTEGER_WITH_DECIMALS.fullmatch(text)) else text


def _normalize_phone(text: str) -> str:
    return "".join(match.groups()) if (match := _PHONE.fullmatch(text)) else text


def _build_identifier_normalizer(is_valid: Callable[[str], bool]) -> Fold:
    """Return a function that removes punctuation from an identifier, but only if the result is valid."""

    @lru_cache(maxsize=1024)  # The same prescribers recur, and a check digit is slow to verify.
    def normalize(text: str) -> str:
        number = normalize_identifier(text)
        return number if is_valid(number) else text

    return normalize


_NORMALIZERS: Final[Mapping[str, Fold]] = MappingProxyType(
    {
        field: normalize
        for fields, normalize in (
            ("PHA03 PRE02", _build_identifier_normalizer(dea_is_valid)),
            ("PHA01 PRE01 DSP14", _build_identifier_normalizer(npi_is_valid)),
            ("PHA02", _build_identifier_normalizer(ncpdp_is_valid)),
            ("PHA08 PAT15", str.upper),
            ("PHA09 PAT16", normalize_zip),
            ("IS05 PHA10 PAT17 PRE08 AIR18 AIR32", _normalize_phone),
            ("DSP04 DSP06 DSP10 DSP13 CDI01", _normalize_integer),
        )
        for field in fields.split()
    }
)
"""In order: DEA numbers, NPIs, the NCPDP number, states, ZIP codes, phone numbers and counts."""


@cache
def _get_normalizer(name: str) -> Fold | None:
    field = get_field(name)
    has_code_list = field is not None and bool(field.codes)
    return _NORMALIZERS.get(name, _normalize_code if has_code_list else None)
