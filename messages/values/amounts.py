"""Read amounts as databases and spreadsheets write them: ``1,200``, ``2,5`` and ``60.0000000000``."""

import re
from collections.abc import Callable, Iterable
from decimal import Decimal
from typing import Final


def _compile_number_pattern(*, decimal_mark: str, group_mark: str) -> re.Pattern[str]:
    return re.compile(
        rf"""
        (?= [.,]? [0-9] )                                              # There is at least one digit.
        ( [0-9]{{0,15}}                                                # The whole part is plain, as in 1200,
        | [1-9] [0-9]{{0,2}} ( [{group_mark}] [0-9]{{3}} ){{1,4}} )    # or has groups, as in 1,200.
        ( [{decimal_mark}] [0-9]{{0,40}} )?                            # The fraction.
        ( [Ee] [-+]? 0* [0-4] )?                                       # A larger exponent suggests rounding.
        """,
        re.VERBOSE,
    )


_WITH_DECIMAL_POINT: Final = _compile_number_pattern(decimal_mark=".", group_mark=",")
_WITH_DECIMAL_COMMA: Final = _compile_number_pattern(decimal_mark=",", group_mark=".")
_THREE_DECIMALS: Final = re.compile(r"[0-9]{2,3},000")
"""``30,000`` is far more likely to be 30 tablets than thirty thousand."""
_DIGITS_OF_A_FLOAT: Final = 15  # SQL Server writes 2.3 as 2.2999999999999998.
_AMBIGUOUS: Final = (
    "could contain a decimal mark or a thousands separator. "
    'Add decimal_mark = "." or decimal_mark = "," to the --columns file'
)


def normalize_amount(
    text: str, decimal_mark: str = "", may_have_decimal_commas: Callable[[], bool] = lambda: False
) -> str:
    """Return a number with a decimal point and without needless digits. Any other text is returned unchanged.

    A cell of only digits is also unchanged, so it keeps its leading zeros.

    Args:
        text: the cell.
        decimal_mark: the file's decimal mark, or an empty string if it is unknown.
        may_have_decimal_commas: called only for an ambiguous text such as ``1,200``. If it returns False, the
            decimal mark is the point.

    Raises:
        ValueError: the text has two meanings.
    """
    if text.isdigit():
        return text
    fits_point = decimal_mark != "," and _WITH_DECIMAL_POINT.fullmatch(text)
    fits_comma = decimal_mark != "." and _WITH_DECIMAL_COMMA.fullmatch(text)
    if not fits_point:
        return _normalize_number(text, decimal_mark=",") if fits_comma else text
    point_reading = _normalize_number(text, decimal_mark=".")
    is_ambiguous = fits_comma and _normalize_number(text, decimal_mark=",") != point_reading
    if is_ambiguous and may_have_decimal_commas():
        raise ValueError(_AMBIGUOUS)
    return point_reading


def shows_decimal_commas(texts: Iterable[str], *, is_likely: bool = False) -> bool:
    """Return whether the commas in a column may be decimal marks. With ``is_likely``, any comma counts."""
    numbers_with_comma = (text for text in texts if "," in text and _WITH_DECIMAL_COMMA.fullmatch(text))
    return any(is_likely or not _may_group_thousands(text) for text in numbers_with_comma)


def _may_group_thousands(text: str) -> bool:
    """Return whether a comma can plausibly separate thousands, as in ``1,200`` but not in ``2,5`` or ``30,000``."""
    return bool(_WITH_DECIMAL_POINT.fullmatch(text)) and not _THREE_DECIMALS.fullmatch(text)


def _normalize_number(text: str, decimal_mark: str) -> str:
    thousands_separator = "," if decimal_mark == "." else "."
    number = float(text.replace(thousands_separator, "").replace(",", "."))
    rounded = Decimal(f"{number:.{_DIGITS_OF_A_FLOAT}g}")
    return f"{rounded:f}"
