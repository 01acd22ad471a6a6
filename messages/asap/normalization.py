"""Strip and fold the values of a record, so that an ordinary form is checked and stored like the clean one.

Files, JSON records and stored originals all use it. Only forms with one meaning change. The rest stays for the checks to refuse.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from types import MappingProxyType
from typing import Final

from messages.asap.fields import ANIMAL
from messages.asap.table import named
from messages.values.identifiers import dea_is_valid, ncpdp_is_valid, npi_is_valid
from messages.values.typed import plain_number, plain_zip, split_dea

BLANKS: Final = " \t\u00a0"
_WHOLE: Final = re.compile(r"([0-9]+)\.0+")
_PHONE: Final = re.compile(r"(?:\+?1[ .-]?)?\(?([0-9]{3})\)?[ ./-]{0,3}([0-9]{3})[ .-]{0,3}([0-9]{4})")

Fold = Callable[[str], str]


def plain_value(field: str, text: str) -> str:
    """Return the value of a field, such as ``DSP16``, as a clean file has it."""
    value = text.strip(BLANKS)
    if value and (fold := _fold_of(field)):
        value = fold(value)
    # Whether a fill is an animal's matters so much that check R26 warns of an inexact code.
    return text if field == "PAT20" and value == ANIMAL else value


def plain_fields(fields: Sequence[str]) -> list[str]:
    """Return the fields of a segment as a clean file has them. ``fields[0]`` is its name, and none is left out at its end."""
    segment = fields[0]
    plain = [text and plain_value(f"{segment}{place:02}", text) for place, text in enumerate(fields)]
    if segment == "PRE":
        plain[2], plain[3] = with_suffix_apart(plain[2], plain[3])
    return plain


def with_suffix_apart(dea: str, suffix: str) -> tuple[str, str]:
    """Return PRE02 and PRE03 for ``AS1234563-012``. Two different suffixes stay as they are, and fail check R17."""
    number, attached = split_dea(dea)
    if attached and dea_is_valid(number) and plain_number(suffix) in ("", attached):
        return number, attached
    return dea, suffix


def padding(separator: str) -> re.Pattern[str]:
    """Return the pattern that finds a blank at either end of a field."""
    mark = re.escape(separator)
    blank = f"[{BLANKS.replace(separator, '')}]"
    return re.compile(rf"{blank}(?:{mark}|\Z|(?<={mark}{blank})|(?<=\A{blank}))")


def _code(text: str) -> str:
    return text.zfill(2) if text.isdigit() else text.upper()


def _whole(text: str) -> str:
    return found[1] if (found := _WHOLE.fullmatch(text)) else text


def _phone(text: str) -> str:
    return "".join(found.groups()) if (found := _PHONE.fullmatch(text)) else text


def _number(is_valid: Callable[[str], bool]) -> Fold:
    return lambda text: number if is_valid(number := plain_number(text)) else text


_FOLDS: Final[Mapping[str, Fold]] = MappingProxyType(
    {
        field: fold
        for fields, fold in (
            ("PHA03 PRE02", _number(dea_is_valid)),
            ("PHA01 PRE01 DSP14", _number(npi_is_valid)),
            ("PHA02", _number(ncpdp_is_valid)),
            ("PHA08 PAT15", str.upper),
            ("PHA09 PAT16", plain_zip),
            ("IS05 PHA10 PAT17 PRE08 AIR18 AIR32", _phone),
            ("DSP04 DSP06 DSP10 DSP13 CDI01", _whole),
        )
        for field in fields.split()
    }
)


@cache
def _fold_of(name: str) -> Fold | None:
    field = named(name)
    return _FOLDS.get(name, _code if field is not None and field.codes else None)
