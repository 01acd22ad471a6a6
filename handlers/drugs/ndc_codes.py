"""Normalize the parts of an NDC by which the drug table lists its entries (rule 44).

An NDC such as 00093-0058-01 names a labeler, a product and a package. An entry applies to all NDCs that begin with its digits.
"""

from typing import Final

from messages.values.identifiers import NDC_DIGITS, is_digits, normalize_ndc
from store.dispensing.drugs import PACKAGE_DIGITS

_PRODUCT_WIDTH: Final = 4
_LABEL_DIGITS: Final = 8
"""On a label, labeler and product together have at least this many digits: 4-4 or 5-3."""


def normalize_labeler_code(code: str, ndc_digits: int = NDC_DIGITS) -> str | None:
    """Return the prefix of all NDCs of a labeler, or None if the code is not valid. Leading zeros may be missing."""
    labeler_width = ndc_digits - _PRODUCT_WIDTH - PACKAGE_DIGITS
    # Pharmacies send these for products without an NDC.
    is_placeholder = code.lstrip("0") in ("", "99999", "9" * labeler_width)
    if is_placeholder or not is_digits(code) or len(code) > labeler_width:
        return None
    return code.zfill(labeler_width)


def normalize_product_code(ndc: str, ndc_digits: int = NDC_DIGITS) -> str | None:
    """Return the prefix of all packages of a labeler and product code (``0093-0058``), or None if it is no such code."""
    labeler, _, product = ndc.partition("-")
    labeler_width = ndc_digits - _PRODUCT_WIDTH - PACKAGE_DIGITS
    if not (is_digits(labeler) and is_digits(product)):
        return None
    is_too_long = len(labeler) > labeler_width or len(product) > _PRODUCT_WIDTH
    is_too_short = len(labeler) + len(product) < _LABEL_DIGITS
    if is_too_long or is_too_short:
        return None
    return labeler.zfill(labeler_width) + product.zfill(_PRODUCT_WIDTH)


def normalize_package_or_product_code(ndc: str, ndc_digits: int = NDC_DIGITS) -> str | None:
    """Return the digits of a package or product code that an operator typed, or None if it is neither."""
    if len(ndc) == ndc_digits - PACKAGE_DIGITS and is_digits(ndc):
        return ndc
    return normalize_product_code(ndc, ndc_digits) if ndc.count("-") == 1 else normalize_ndc(ndc, ndc_digits)


def format_product_code(digits: str) -> str:
    """Return a normalized labeler and product code with its hyphen."""
    return f"{digits[:-_PRODUCT_WIDTH]}-{digits[-_PRODUCT_WIDTH:]}"
