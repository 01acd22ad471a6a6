"""Write the answers about one fill as an ASAP 5.0 file. The workers check it like any other."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import UTC, date, datetime
from typing import Final

from messages.asap.dispensing import NDC, VOID
from messages.asap.escapes import ESCAPE
from messages.asap.normalization import plain_value
from messages.asap.table import table
from messages.asap.values import canonical_quantity
from messages.record_layout import VERSION
from messages.values.identifiers import ncpdp_is_valid, normalise_ndc, npi_is_valid

Values = Mapping[str, str | date | None]
"""Answers by the names of their ASAP fields, such as ``PAT07``."""

KEY: Final = ("DSP02", "DSP05", "DSP06", "DSP09", "DSP13")
"""With the dispenser, these fields identify a record (rule 48)."""
FIRST_RECORD_LINE: Final = 5
"""The number of the first DSP segment, after TH, IS, PHA and PAT."""
_NEW, _REVISE = "00", "01"
_SEPARATOR, _TERMINATOR = "*", "~"
_BLANKS: Final = re.compile(r"[\s\x00-\x1f\x7f]+")
_NDC_GAP: Final = re.compile(r"[\s\u2010-\u2015\u2212-]+")


def records_of(reported: Values, fill: Values) -> list[Values]:
    """Return the records that replace the fill with the key ``reported`` by ``fill``. Either may be empty."""
    void = {**reported, "DSP01": VOID}
    if not fill:
        return [void]
    record = {**fill, "DSP01": _NEW, "DSP07": NDC, "DSP08": ndc_of(_text(fill["DSP08"]))}
    if not reported:
        return [record]
    return [record | {"DSP01": _REVISE}] if _key(reported) == _key(fill) else [void, record]


def write_file(dispenser: str, records: Sequence[Values], *, number: str, made_at: datetime) -> bytes:
    """Return the transaction ``number`` with the records of one dispenser."""
    known_by = "PHA01" if npi_is_valid(dispenser) else "PHA02" if ncpdp_is_valid(dispenser) else "PHA03"
    # PHA has no name, because it would replace the phone number and address from the pharmacy's own files.
    block = [_segment("PHA", {known_by: dispenser})]
    block += [_segment(name, record) for record in records for name in ("PAT", "DSP", "PRE")]
    made_on, made_time = f"{made_at.astimezone(UTC):%Y%m%d %H%M%SZ}".split()
    segments = [
        _SEPARATOR.join(("TH", VERSION, number, "01", "", made_on, made_time, "P", "", _TERMINATOR)),
        _segment("IS", {"IS01": dispenser, "IS02": "Web form"}),
        *block,
        _segment("TP", {"TP01": str(len(block) + 1)}),
    ]
    segments.append(_segment("TT", {"TT01": number, "TT02": str(len(segments) + 1)}))
    return "".join(f"{segment}{_TERMINATOR}\n" for segment in segments).encode()


def _key(values: Values) -> list[str]:
    """Return the key as the workers compare it: ``30.0`` is ``30``, and no partial fill is ``0``."""
    number, filled_on, *amounts = (plain_value(name, _text(values.get(name))) for name in KEY)
    return [number, filled_on, *(canonical_quantity(amount) or amount.strip("0") for amount in amounts)]


def ndc_of(text: str) -> str:
    """Return a label's NDC in 11 digits. Anything else, such as ten digits without gaps, stays for check R09 to refuse."""
    return normalise_ndc(_NDC_GAP.sub("-", text.upper().removeprefix("NDC").lstrip(" :#"))) or text


def _segment(name: str, values: Values) -> str:
    return _SEPARATOR.join([name, *(_escaped(_text(values.get(field.name))) for field in table(VERSION)[name])])


def _text(value: str | date | None) -> str:
    if isinstance(value, date):
        return value.isoformat().replace("-", "")
    return _BLANKS.sub(" ", value or "").strip()


def _escaped(text: str) -> str:
    """Escape the marks in a value. A blank, which the reader strips, keeps a final ``^`` from escaping the separator."""
    text = text.replace(_SEPARATOR, ESCAPE + _SEPARATOR).replace(_TERMINATOR, ESCAPE + _TERMINATOR)
    return f"{text} " if text.endswith(ESCAPE) else text
