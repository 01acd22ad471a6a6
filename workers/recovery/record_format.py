"""Define a change record, and how it is compressed and encrypted.

Database triggers capture every changed row as a line of text. A change record holds the lines since the previous record, and
names that record. So the records form a chain, a backup knows its position in the chain, and a missing record is detected.

A large set of changes spans several records, which are restored together or not at all.
"""

import hmac
import json
import zlib
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, Self

from nacl.exceptions import CryptoError
from nacl.secret import Aead

from store.contract import format_db_timestamp, parse_timestamp

ROWS_BYTES_MAX: Final = 1024 * 1024
"""The most compressed bytes of rows in one change record."""


@dataclass(frozen=True, slots=True)
class ChangeRecord:
    """One change record."""

    no: int
    """Its sequence number in the chain."""
    note_id: str
    """Its random ID. Unlike the number, it is not used again after a failover or a restore."""
    after: str
    """The ID of the previous record. It is empty at the start of a chain."""
    noted_at: datetime
    """When the record was made."""
    is_last: bool
    """False if its rows continue in the next record."""
    rows: bytes = field(repr=False)
    """The captured lines, compressed with zlib."""

    def sealed(self, keys: Mapping[str, bytes]) -> bytes:
        """Return the change record, encrypted with the first key."""
        header = json.dumps([self.no, self.note_id, self.after, format_db_timestamp(self.noted_at), self.is_last])
        current_key = next(iter(keys.values()))
        return bytes(_derive_cipher(current_key).encrypt(header.encode() + b"\n" + self.rows))

    @classmethod
    def opened(cls, box: bytes, keys: Mapping[str, bytes]) -> Self | None:
        """Decrypt a record. Return None if none of the keys fits."""
        for key in keys.values():
            try:
                header, _, rows = _derive_cipher(key).decrypt(box).partition(b"\n")
            except CryptoError:
                continue
            number, note_id, previous_id, noted_at, is_last = json.loads(header)
            return cls(number, note_id, previous_id, parse_timestamp(noted_at), is_last, rows)
        return None


class LineReader:
    """Unpacks one set of changes from its consecutive change records. A line can continue in the next record."""

    def __init__(self) -> None:
        self._decompressor = zlib.decompressobj()
        self._partial_line = b""

    def read(self, record: ChangeRecord) -> list[str]:
        """Return the lines that end in this record."""
        text = self._partial_line + self._decompressor.decompress(record.rows)
        *lines, self._partial_line = text.split(b"\n")
        return [line.decode() for line in lines]


async def compress_lines(pages: AsyncIterator[list[str]]) -> bytearray | None:
    """Return the lines of these pages as one compressed set of changes, or None if there are no pages."""
    compressor = zlib.compressobj(zlib.Z_BEST_SPEED)
    compressed = bytearray()
    has_changes = False
    async for lines in pages:
        compressed += compressor.compress("\n".join([*lines, ""]).encode())
        has_changes = True
    compressed += compressor.flush()
    return compressed if has_changes else None


def _derive_cipher(private_key: bytes) -> Aead:
    """Derive the cipher from the private half of a sealing key.

    Senders have only the public half, so they cannot forge change records.
    """
    return Aead(hmac.digest(private_key, b"pmp journal notes", "sha256"))
