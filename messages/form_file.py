"""Write the web form's answers about one fill (a dispensed prescription) as an ASAP 5.0 file.

ASAP is the standard format in which pharmacies report, and the back end validates this file like any other.
"""

import re
from collections.abc import Mapping, Sequence
from datetime import UTC, date, datetime
from typing import Final

from messages.asap.dispensing import NDC, VOID
from messages.asap.escapes import ESCAPE
from messages.asap.normalization import normalize_value
from messages.asap.table import get_segment_fields
from messages.asap.values import canonical_quantity
from messages.record_layout import VERSION
from messages.values.identifiers import ncpdp_is_valid, normalize_ndc, npi_is_valid

type Values = Mapping[str, str | date | None]
"""Answers by the names of their ASAP fields, such as ``PAT07``."""

KEY_FIELDS: Final = ("DSP02", "DSP05", "DSP06", "DSP09", "DSP13")
"""Prescription number, date filled, fill number, quantity and partial fill number.

With the dispenser, they identify a record (rule 48).
"""
FIRST_RECORD_LINE: Final = 5
"""The number of the first DSP segment, after TH, IS, PHA and PAT."""
NEW: Final = "00"
REVISE: Final = "01"
_SEND_TRANSACTION: Final = "01"
_PRODUCTION_FILE: Final = "P"
_SEPARATOR: Final = "*"
_TERMINATOR: Final = "~"
_BLANKS: Final = re.compile(r"[\s\x00-\x1f\x7f]+")
_NDC_GAP: Final = re.compile(r"[\s\u2010-\u2015\u2212-]+")


def build_records(reported: Values, fill: Values) -> list[Values]:
    """Return the records that replace the previously reported fill, whose key is ``reported``, with ``fill``.

    For a new fill, ``reported`` is empty. For a void, ``fill`` is empty. A correction is a revision if the key stays
    the same, and otherwise a void followed by a new record.
    """
    void = {**reported, "DSP01": VOID}
    if not fill:
        return [void]
    record = {**fill, "DSP01": NEW, "DSP07": NDC, "DSP08": parse_typed_ndc(_format_value(fill["DSP08"]))}
    if not reported:
        return [record]
    if _normalize_key(reported) == _normalize_key(fill):
        return [record | {"DSP01": REVISE}]
    return [void, record]


def write_file(
    dispenser: str, records: Sequence[Values], ingredients: Sequence[Values] = (), *, number: str, made_at: datetime
) -> bytes:
    """Return a file with the records of one dispenser, and the ingredients of the last one if it is a compound.

    ``number`` is the file's transaction control number.
    """
    if npi_is_valid(dispenser):
        id_field = "PHA01"  # The National Provider Identifier (NPI).
    elif ncpdp_is_valid(dispenser):
        id_field = "PHA02"  # The pharmacy's ID from the National Council for Prescription Drug Programs (NCPDP).
    else:
        id_field = "PHA03"  # The Drug Enforcement Administration (DEA) number.
    # PHA has no name, because it would replace the phone number and address from the pharmacy's own files.
    pharmacy_block = [_format_segment("PHA", {id_field: dispenser})]
    pharmacy_block += [_format_segment(name, record) for record in records for name in ("PAT", "DSP", "PRE")]
    pharmacy_block += [_format_segment("CDI", ingredient) for ingredient in ingredients]
    if any(name.startswith("AIR") for name in records[-1]):  # The additional information is optional.
        pharmacy_block.append(_format_segment("AIR", records[-1]))
    made_on, made_time = f"{made_at.astimezone(UTC):%Y%m%d %H%M%SZ}".split()
    header_fields = (
        VERSION,  # The version of ASAP.
        number,
        _SEND_TRANSACTION,
        "",  # The optional response ID.
        made_on,
        made_time,
        _PRODUCTION_FILE,
        "",  # The optional routing number.
        _TERMINATOR,  # The last field declares the terminator, so the header ends with two of them.
    )
    segments = [
        _SEPARATOR.join(("TH", *header_fields)),
        _format_segment("IS", {"IS01": dispenser, "IS02": "Web form"}),  # The sender's ID and name.
        *pharmacy_block,
        _format_segment("TP", {"TP01": str(len(pharmacy_block) + 1)}),
    ]
    # Each trailer's count includes the trailer itself.
    segments.append(_format_segment("TT", {"TT01": number, "TT02": str(len(segments) + 1)}))
    return "".join(f"{segment}{_TERMINATOR}\n" for segment in segments).encode()


def _normalize_key(values: Values) -> list[str]:
    """Return the key as the workers compare it: ``30.0`` is ``30``, and no partial fill is ``0``."""
    number, filled_on, *amounts = (normalize_value(name, _format_value(values.get(name))) for name in KEY_FIELDS)
    return [number, filled_on, *(canonical_quantity(amount) or amount.strip("0") for amount in amounts)]


def parse_typed_ndc(text: str) -> str:
    """Return a label's NDC as 11 digits. Other text, such as ten digits without hyphens, is left for the back end to reject."""
    return normalize_ndc(_NDC_GAP.sub("-", text.upper().removeprefix("NDC").lstrip(" :#"))) or text


def _format_segment(name: str, values: Values) -> str:
    return _SEPARATOR.join(
        [name, *(_escape(_format_value(values.get(field.name))) for field in get_segment_fields(VERSION)[name])]
    )


def _format_value(value: str | date | None) -> str:
    if isinstance(value, date):
        return value.isoformat().replace("-", "")
    return _BLANKS.sub(" ", value or "").strip()


def _escape(text: str) -> str:
    """Escape the delimiters in a value. A space, which the parser strips, keeps a final ``^`` from escaping the separator."""
    text = text.replace(_SEPARATOR, ESCAPE + _SEPARATOR).replace(_TERMINATOR, ESCAPE + _TERMINATOR)
    return f"{text} " if text.endswith(ESCAPE) else text
