"""Read amounts as databases and spreadsheets write them: ``1,200``, ``2,5`` and ``60.0000000000``."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from decimal import Decimal
from typing import Final

_NUMBER_PATTERNS: Final = {
    mark: re.compile(
        rf"(?=[.,]?[0-9])([0-9]{{0,15}}|[1-9][0-9]{{0,2}}(\{group}[0-9]{{3}}){{1,4}})(\{mark}[0-9]{{0,40}})?([Ee][-+]?0*[0-4])?"
    )
    for mark, group in (".,", ",.")
}
"""The pattern of a number for each decimal mark. An exponent above 4 suggests that a spreadsheet rounded it."""
_THREE_DECIMALS: Final = re.compile(r"[0-9]{2,3},000")
"""``30,000`` is far more likely to be 30 tablets than thirty thousand."""
_DIGITS_OF_A_FLOAT: Final = 15  # SQL Server writes 2.3 as 2.2999999999999998.
_AMBIGUOUS: Final = (
    "could contain a decimal mark or a thousands separator. "
    'Add decimal_mark = "." or decimal_mark = "," to the --columns file'
)


def normalize_amount(text: str, decimal_mark: str = "", may_have_decimal_commas: Callable[[], bool] = bool) -> str:
    """Return a number with a decimal point and without needless digits. Any other text is returned unchanged.

    So is a cell of only digits, which keeps its leading zeros.

    Args:
        text: the cell.
        decimal_mark: the file's, if it is known.
        may_have_decimal_commas: called only for an ambiguous text such as ``1,200``. The default returns False.

    Raises:
        ValueError: the text has two meanings.
    """
    candidate_marks = decimal_mark or _NUMBER_PATTERNS
    marks = [mark for mark in candidate_marks if _NUMBER_PATTERNS[mark].fullmatch(text)]
    if text.isdigit() or not marks:
        return text
    values = [_normalize_number(text, mark) for mark in marks]
    if values[0] != values[-1] and may_have_decimal_commas():
        raise ValueError(_AMBIGUOUS)
    return values[0]


def shows_decimal_commas(texts: Iterable[str], *, is_likely: bool = False) -> bool:
    """Return whether the commas in a column may be decimal marks. With ``is_likely``, any comma counts."""
    return any(
        is_likely or not _NUMBER_PATTERNS["."].fullmatch(text) or _THREE_DECIMALS.fullmatch(text)
        for text in texts
        if "," in text and _NUMBER_PATTERNS[","].fullmatch(text)
    )


def _normalize_number(text: str, decimal_mark: str) -> str:
    thousands_separator = "," if decimal_mark == "." else "."
    number = float(text.replace(thousands_separator, "").replace(",", "."))
    rounded = Decimal(f"{number:.{_DIGITS_OF_A_FLOAT}g}")
    return f"{rounded:f}"
