"""Turn the stored value of a workbook's cell into text.

A date becomes ``2026-01-31``. A number gets the leading zeros that its format shows, and no others.
"""

import re
from datetime import datetime, time
from decimal import Decimal
from functools import lru_cache
from typing import Final

_EXACT_DIGITS: Final = 15  # Excel replaces further digits with zeros.
_ESCAPED: Final = re.compile(r"_x(00[01][0-9A-Fa-f]|005F)_")  # ECMA-376 writes a control character so, such as _x000D_.
_ONLY_ZEROS: Final = re.compile(r"0+(-0+)*")
_ZIP_CODE_FORMATS: Final = re.compile(r"\[<=99999\]00000;00000-0000")


def format_cell(value: object, number_format: str) -> str:
    """Return the text of a value that openpyxl has read."""
    match value:
        case bool():
            return "true" if value else "false"
        case int() | float():
            return _format_number(value, number_format)
        case datetime():
            return value.date().isoformat() if value.time() == time() else value.isoformat(timespec="seconds")
        case _:
            return _ESCAPED.sub(lambda match: chr(int(match[1], 16)), str(value)).replace("\0", "")


def _format_number(number: float, number_format: str) -> str:
    """Return a number as text. Only a format of zeros and hyphens applies: 6103 with ``00000`` becomes ``06103``."""
    if abs(number) >= 10**_EXACT_DIGITS:
        return f"{number:.{_EXACT_DIGITS - 1}E}"  # Digits were lost, so it must not pass for an identifier.
    rounded = Decimal(f"{number:.{_EXACT_DIGITS}g}")
    text = f"{rounded:f}"
    if not text.isdigit():
        return text
    mask = _find_digit_mask(number_format, is_short=len(text) <= 5)
    if len(text) > mask.count("0"):
        return text
    digits = iter(text.zfill(mask.count("0")))
    return "".join(next(digits) if character == "0" else character for character in mask)


@lru_cache(maxsize=256)
def _find_digit_mask(number_format: str, *, is_short: bool) -> str:
    """Return the zeros and hyphens of a format such as ``00000-0000``, or nothing for a format of amounts."""
    bare_format = number_format.replace("\\", "").replace('"', "").removesuffix(";@")
    if _ZIP_CODE_FORMATS.fullmatch(bare_format):
        return "00000" if is_short else "00000-0000"
    return bare_format if _ONLY_ZEROS.fullmatch(bare_format) else ""
