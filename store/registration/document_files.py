"""Store the files of registration documents in encrypted parts, under their SHA-256. They are never deleted (rule 62)."""

from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Final

from store.contract import Row, Transaction
from store.paging import SortColumn, iter_page_totals, paged

_PARTS_PER_PAGE: Final = 20
"""So many parts need 15 MB of memory."""
_HASHES_PER_PAGE: Final = 2000
_BY_NUMBER: Final = {"after": SortColumn("no", starts_after=0)}


@dataclass(frozen=True, slots=True)
class StoredPart:
    """One encrypted part of a file."""

    sha256: str
    """The hash of the whole file."""
    part: int
    is_last: bool
    key_id: str
    content: bytes = field(repr=False)


async def put_part(tx: Transaction, part: StoredPart) -> None:
    """Store or replace a part."""
    await tx.run(
        "document_files.put_part",
        sha256=part.sha256,
        part=part.part,
        is_last=int(part.is_last),
        key_id=part.key_id,
        content=part.content,
    )


async def get_part(tx: Transaction, sha256: str, part: int) -> StoredPart | None:
    """Return a part of a file, which may be incomplete."""
    row = await tx.row("document_files.part", sha256=sha256, part=part)
    return None if row is None else _build_part(row)


async def find_key_id(tx: Transaction, sha256: str) -> str | None:
    """Return the ID of the key that encrypts the last part of a file, or None if the file is not complete."""
    row = await tx.row("document_files.last_part_key", sha256=sha256)
    return None if row is None else str(row["key_id"])


async def list_hashes(tx: Transaction, *, after: int) -> tuple[list[str], int | None]:
    """Return the hashes of some complete files, and the ``after`` for the next ones, which is None at the end."""
    rows = await tx.rows("document_files.hashes", after=after, limit=_HASHES_PER_PAGE)
    return [row["sha256"] for row in rows if row["is_last"]], rows[-1]["no"] if rows else None


async def iter_parts(tx: Transaction) -> AsyncIterator[StoredPart]:
    """Yield the parts of all files."""
    async for page in paged(tx, "document_files.parts", page=_PARTS_PER_PAGE, after=_BY_NUMBER):
        for row in page:
            yield _build_part(row)


async def count_by_key(tx: Transaction) -> dict[str, int]:
    """Return the number of parts for each key ID."""
    counts = Counter[str]()
    async for total in iter_page_totals(tx, "document_files.key_totals"):
        counts[total["key_id"]] += total["number"]
    return dict(counts)


async def list_oldest(tx: Transaction, key_id: str, *, limit: int) -> list[StoredPart]:
    """Return the oldest parts that a key encrypts."""
    return [_build_part(row) for row in await tx.rows("document_files.oldest_of_key", key_id=key_id, limit=limit)]


def _build_part(row: Row) -> StoredPart:
    return StoredPart(row["sha256"], row["part"], bool(row["is_last"]), row["key_id"], row["content"])
