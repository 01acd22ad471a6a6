"""Read the fills of ASAP files, which may be in an archive, for an import."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime, tzinfo
from functools import cached_property
from itertools import chain, groupby, islice
from operator import attrgetter
from typing import IO, Any, Final, override

from frontends.data_import._fill_rows import CREATED_SEPARATOR, EXTRACTED_AT_INDEX, BatchHeader, FillRow
from frontends.data_import.batches import (
    LIMITS,
    SourceRow,
)
from messages.asap.stream import RawRecord, is_asap, split_records
from messages.asap.values import Header
from messages.errors import Malformed
from messages.files.archives import Member, is_workbook, open_members
from messages.fill_columns import COLUMNS, convert_record_to_row
from workers.factory import now

_ASAP_ARCHIVE_LIMITS: Final = replace(LIMITS, members_max=10_000)
"""An archive may have the daily files of many years."""

_RECORDS_CHECKED: Final = 5000
"""These records are held in memory. The number covers the daily file of a large pharmacy."""
_DSP_POSITION: Final = 2
_DATE_FILLED_POSITION: Final = 5


@contextmanager
def open_asap_files(stream: IO[bytes]) -> Iterator[Sequence[Member]]:
    """Yield the files in a stream, which may be an archive, if any of them is ASAP. Otherwise yield an empty sequence."""
    if is_workbook(stream):
        yield ()
        return
    with open_members(stream, _ASAP_ARCHIVE_LIMITS) as members:
        yield members if any(is_asap(member.stream) for member in members) else ()


def check_asap_header(member: Member) -> None:
    """Read a file up to its first record. Raise ``Malformed`` if it cannot be imported."""
    next(_read_records(member), None)


@dataclass(frozen=True, slots=True)
class AsapFills:
    """Reads ASAP files. The time in a file's header is its extract time, unless the operator has given one."""

    zone: tzinfo
    extracted_at: datetime | None

    def read(self, member: Member) -> Iterator[FillRow]:
        """Yield the fills of one file. Raise ``Malformed`` where it is damaged."""
        for (header, separator, terminator), records in groupby(_read_records(member), attrgetter("transaction")):
            # Finding the time may consume some records, so ``dated_records`` replaces ``records``.
            made_at, dated_records = find_transaction_time(header, records, self.zone)
            extracted_at = self.extracted_at or made_at
            if extracted_at is None:
                raise Malformed(
                    "TH05 and TH06 do not contain a valid creation date and time. Specify it with --extracted-at."
                )
            created_at = made_at if self.extracted_at else None
            batch_header = BatchHeader(header.version, separator, terminator, extracted_at, created_at=created_at)
            for record in dated_records:
                origin = SourceRow(
                    record.line, _CellsOfRecord(record, extracted_at, created_at), is_whole=not record.fault
                )
                yield FillRow(batch_header, origin, record.text, exemption=None, reason=record.fault)

    def read_until_damage(self, members: Iterable[Member]) -> Iterator[FillRow]:
        """Yield the fills for a survey. Only an unusable header raises an error, because the import reports later damage."""
        for member in members:
            check_asap_header(member)
            member.stream.seek(0)
            with suppress(Malformed):
                yield from self.read(member)


class _CellsOfRecord(Sequence[str]):
    """A record of an ASAP file as a row of a table. Only refused records need that, so it is made on demand."""

    def __init__(self, record: RawRecord, extracted_at: datetime, created_at: datetime | None) -> None:
        self._record = record
        self._extracted_at = extracted_at
        self._created_at = created_at

    @cached_property
    def _cells(self) -> list[str]:
        cells = convert_record_to_row(self._record, min(self._extracted_at, now()))
        if self._created_at is not None:
            cells[EXTRACTED_AT_INDEX] += CREATED_SEPARATOR + min(self._created_at, now()).isoformat()
        return cells

    @override
    def __getitem__(self, index: Any) -> Any:
        return self._cells[index]

    @override
    def __len__(self) -> int:
        return len(COLUMNS)


def _read_records(member: Member) -> Iterator[RawRecord]:
    try:
        yield from split_records(member.stream)
    except Malformed as error:
        raise Malformed(f"{member.name}: {error.text}" if member.name else error.text) from None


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
