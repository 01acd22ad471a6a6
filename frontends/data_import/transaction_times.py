"""Decide when an archived ASAP transaction was created, if its header can mean two times (rule 49)."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, tzinfo
from itertools import chain, islice
from typing import Final

from messages.asap.stream import RawRecord
from messages.asap.values import Header

_RECORDS_CHECKED: Final = 5000
"""These records are held in memory. The number covers the daily file of a large pharmacy."""
_DSP_POSITION: Final = 2
_DATE_FILLED_POSITION: Final = 5


def find_transaction_time(
    header: Header, records: Iterator[RawRecord], zone: tzinfo
) -> tuple[datetime | None, Iterator[RawRecord]]:
    """Return when a transaction was created, and an iterator that replaces ``records``.

    An archived file has no time of receipt to show whether TH05 is the local date or the date in UTC. Its records can show
    it: a file that reports a fill of the date in TH05 cannot have been created on the evening before.
    """
    times = header.possible_times(zone)
    if len(times) <= 1:
        return header.made_at(zone), records
    first_records = list(islice(records, _RECORDS_CHECKED))
    has_fill_of_header_date = any(_read_date_filled(record) == header.created_on for record in first_records)
    made_at = max(times) if has_fill_of_header_date else header.made_at(zone)
    return made_at, chain(first_records, records)


def _read_date_filled(record: RawRecord) -> str:
    """Return DSP05 as it is written, or an empty string if the segment is too short."""
    segments = record.text.split(record.transaction.terminator)
    fields = segments[_DSP_POSITION].split(record.transaction.separator)
    return fields[_DATE_FILLED_POSITION].strip() if len(fields) > _DATE_FILLED_POSITION else ""
