"""Keep the change records that follow a backup in a temporary file, still encrypted. They may not fit in memory."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import IO, NamedTuple

from workers.recovery.record_format import ChangeRecord, LineReader

type RecordPath = Sequence[ChangeRecord]
"""Consecutive change records from the backup to the end of one branch. They are headers, which means that they lack rows."""


class _Entry(NamedTuple):
    header: ChangeRecord
    start: int
    end: int
    """The encrypted record is between these positions in the file."""


@dataclass(slots=True)
class RecordSpool:
    """Add all records before loading any. They branch if two databases have continued the backup."""

    file: IO[bytes]
    keys: Mapping[str, bytes] = field(repr=False)
    _entries: dict[str, _Entry] = field(default_factory=dict)

    def __contains__(self, record_id: str) -> bool:
        return record_id in self._entries

    @property
    def has_complete_commit(self) -> bool:
        """Return whether any record completes a set of changes."""
        return any(entry.header.is_last for entry in self._entries.values())

    def get_header(self, record_id: str) -> ChangeRecord:
        """Return a record without its rows."""
        return self._entries[record_id].header

    def add(self, record: ChangeRecord, encrypted_record: bytes) -> None:
        """Append a record, given in both of its forms."""
        start = self.file.tell()
        size = self.file.write(encrypted_record)
        self._entries[record.note_id] = _Entry(replace(record, rows=b""), start, start + size)

    def list_paths(self) -> list[RecordPath]:
        """Return each branch up to its last complete set of changes. The branch that wrote last comes first."""
        paths = []
        listed_ids: set[str] = set()
        for entry in reversed(self._entries.values()):
            if entry.header.is_last and entry.header.note_id not in listed_ids:
                path = self._trace_back(entry.header)
                paths.append(path)
                listed_ids.update(header.note_id for header in path)
        return paths

    def _trace_back(self, tip: ChangeRecord) -> RecordPath:
        newest_first = [tip]
        while previous := self._entries.get(newest_first[-1].after):
            newest_first.append(previous.header)
        return newest_first[::-1]

    def load(self, header: ChangeRecord) -> ChangeRecord:
        """Return a record with its rows."""
        entry = self._entries[header.note_id]
        self.file.seek(entry.start)
        record = ChangeRecord.opened(self.file.read(entry.end - entry.start), self.keys)
        assert record is not None
        return record

    def read_lines(
        self, path: RecordPath, on_progress: Callable[[float], None] = lambda _: None
    ) -> Iterator[list[str]]:
        """Yield the complete lines of each record. ``on_progress`` gets the share that is done, from 0 to 1."""
        reader = LineReader()
        path_end = self._entries[path[-1].note_id].end
        for header in path:
            yield reader.read(self.load(header))
            on_progress(self._entries[header.note_id].end / path_end)
            if header.is_last:
                reader = LineReader()
