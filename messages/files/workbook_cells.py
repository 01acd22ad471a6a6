"""Turn the stored value of a workbook's cell into text.

A date becomes ``2026-01-31``. A number gets the leading zeros that its format shows, and no others.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import datetime, time
from decimal import Decimal
from functools import lru_cache
from typing import Final

from openpyxl.styles.numbers import BUILTIN_FORMATS, is_date_format, is_timedelta_format
from openpyxl.utils.datetime import MAC_EPOCH, WINDOWS_EPOCH, from_excel, from_ISO8601

_EXACT_DIGITS: Final = 15  # Excel replaces further digits with zeros.
_ESCAPED: Final = re.compile(r"_x(00[01][0-9A-Fa-f]|005F)_")  # ECMA-376 writes a control character so, such as _x000D_.
_ONLY_ZEROS: Final = re.compile(r"0+(-0+)*")
_ZIP_CODE_FORMATS: Final = re.compile(r"\[<=99999\]00000;00000-0000")
_FORMAT_CHARS_MAX: Final = 255  # Excel's own limit


class CellTexts:
    """Reads the cells of one workbook.

    Args:
        format_ids: the number format of each style.
        own_formats: the formats that are not built in, by ID.
        is_1904: whether days count from 1904, as in old versions for the Mac.
    """

    def __init__(self, format_ids: Sequence[int], own_formats: dict[int, str], *, is_1904: bool) -> None:
        formats = BUILTIN_FORMATS | {key: code[:_FORMAT_CHARS_MAX] for key, code in own_formats.items()}
        self._formats = [formats.get(key, "General") for key in format_ids] or ["General"]
        self._is_duration_by_date_format = {
            code: is_timedelta_format(code) for code in set(self._formats) if is_date_format(code)
        }
        self._epoch = MAC_EPOCH if is_1904 else WINDOWS_EPOCH

    def text_of(self, kind: str, style: str, value: str) -> str:
        """Return a cell's text. ``kind`` is its XML attribute ``t`` (number, boolean, date or text), and ``style`` is ``s``."""
        match kind:
            case "n":
                return self._format_numeric_cell(float(value), self._formats[int(style)])
            case "b":
                return "true" if int(value) else "false"
            case "d":
                return _format_datetime(from_ISO8601(value))
        if "_x" not in value:
            return value
        return _ESCAPED.sub(lambda match: chr(int(match[1], 16)), value).replace("\0", "")

    def _format_numeric_cell(self, number: float, number_format: str) -> str:
        if number_format not in self._is_duration_by_date_format:
            return _format_number(number, number_format)
        try:
            return _format_datetime(
                from_excel(number, self._epoch, timedelta=self._is_duration_by_date_format[number_format])
            )
        except (OverflowError, ValueError):
            return "#VALUE!"


def _format_datetime(value: object) -> str:
    if not isinstance(value, datetime):
        return str(value)
    return value.date().isoformat() if value.time() == time() else value.isoformat(timespec="seconds")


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
