"""Convert a record of an ASAP file to a row, so that a rejected record can be corrected in a spreadsheet."""

import json
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from messages.asap.escapes import Escapes
from messages.asap.stream import OLD_VERSION, RawRecord
from messages.asap.values import iso_date
from messages.fill_columns._columns import (
    AS_IS,
    COLUMNS,
    DATES,
    EXTRACTED_AT,
    FIELDS,
    INGREDIENT_FIELDS,
    INGREDIENTS,
    STATUSES,
)
from messages.fill_columns._to_asap import FillRows

_STATUS_WORDS: Final = {code: word for word, code in STATUSES.items()}
_NOT_PARTIAL_IN_OLD_VERSION: Final = "02"
"""In later versions, this code means the second partial fill."""


class _Segment(NamedTuple):
    name: str
    values: dict[str, str]
    """The values by field, such as PAT07."""


def convert_record_to_row(record: RawRecord, extracted_at: datetime) -> list[str]:
    """Return a record of an ASAP file as a row, in the order of ``COLUMNS``. Invalid values are kept as they are."""
    segments = list(_parse_segments(record))
    cells = dict.fromkeys(COLUMNS, "") | _pick_cells(segments)
    cells |= {column: iso_date(cells[column]) or cells[column] for column in DATES}
    cells["status"] = _STATUS_WORDS.get(cells["status"], cells["status"])
    is_old_version = record.transaction.header.version == OLD_VERSION
    if is_old_version and cells["partial_fill"].zfill(2) == _NOT_PARTIAL_IN_OLD_VERSION:
        cells["partial_fill"] = "0"
    cells[INGREDIENTS] = _format_ingredients(segments)
    cells[EXTRACTED_AT] = extracted_at.isoformat()
    if FillRows().needs_as_is(list(cells.values())):
        cells[AS_IS] = "true"
    return list(cells.values())


def _parse_segments(record: RawRecord) -> Iterator[_Segment]:
    separator, terminator = record.transaction.separator, record.transaction.terminator
    escapes = Escapes(separator, terminator)
    # Escaped delimiters are hidden during the splits, so that they stay in their values.
    for segment in escapes.hide(record.text.encode()).decode().split(terminator):
        name, *texts = segment.split(separator)
        values = (escapes.unescape(text).strip() for text in texts)
        yield _Segment(name, {f"{name}{position:02}": value for position, value in enumerate(values, start=1)})


def _pick_cells(segments: Sequence[_Segment]) -> dict[str, str]:
    """Return the values by column. If a segment repeats, the first one wins."""
    values: dict[str, str] = {}
    for segment in reversed(segments):
        values |= segment.values
    return {column: values[field] for column, field in FIELDS.items() if field in values}


def _format_ingredients(segments: Sequence[_Segment]) -> str:
    ingredients = [
        {key: segment.values[field] for key, field in INGREDIENT_FIELDS.items() if segment.values.get(field)}
        for segment in segments
        if segment.name == "CDI"
    ]
    return json.dumps(ingredients) if ingredients else ""
