"""Find the stored data that still depends on each encryption or audit key, so that no key is retired too early."""

import json
from collections.abc import AsyncIterator, Callable
from typing import Literal, NamedTuple

from store.contract import Row, Transaction
from store.operations import audit
from store.paging import SortColumn, paged

MessageTable = Literal["dead_letters", "waiting_messages"]
"""The two tables that hold sealed message bodies: dead letters and deferred messages."""
_PAGE = 2000


class _Queries(NamedTuple):
    messages: str
    body: str


_QUERIES = {
    "dead_letters": _Queries("key_uses.dead_letters", "key_uses.dead_letters_body"),
    "waiting_messages": _Queries("key_uses.waiting_messages", "key_uses.waiting_messages_body"),
}


class SealedMessage(NamedTuple):
    """A stored message, and the ID of the key that seals it."""

    kind: str
    key_id: str
    body: bytes


async def iter_messages(
    tx: Transaction, table: MessageTable, wants_body: Callable[[str], bool]
) -> AsyncIterator[SealedMessage]:
    """Yield each message. Its body is empty unless ``wants_body`` accepts its kind."""
    async for row in _iter_rows(tx, table):
        body = await _load_body(tx, table, row["no"]) if wants_body(row["kind"]) else b""
        yield SealedMessage(row["kind"], _read_key_id(row), body)


async def sealed_bodies(tx: Transaction, table: MessageTable, key_id: str, *, limit: int) -> list[bytes]:
    """Return the oldest bodies that a key seals."""
    bodies: list[bytes] = []
    async for row in _iter_rows(tx, table):
        if len(bodies) >= limit:
            break
        if _read_key_id(row) == key_id and (body := await _load_body(tx, table, row["no"])):
            bodies.append(body)
    return bodies


async def _iter_rows(tx: Transaction, table: MessageTable) -> AsyncIterator[Row]:
    async for page in paged(
        tx, _QUERIES[table].messages, page=_PAGE, after={"after": SortColumn("no", starts_after=0)}
    ):
        for row in page:
            yield row


async def _load_body(tx: Transaction, table: MessageTable, no: int) -> bytes:
    row = await tx.row(_QUERIES[table].body, no=no)
    return row["body"] if row else b""


def _read_key_id(message: Row) -> str:
    return str(json.loads(message["properties"]).get("sealed_with", ""))


async def list_sealed_link_secrets(tx: Transaction) -> list[str]:
    """Return the sealed secrets of the links in emails that may still be sent."""
    secrets = []
    for row in await tx.rows("key_uses.links"):
        template_variables = json.loads(row["facts"])
        # An encrypted variable is stored as an object with the key ``sealed``.
        secrets += [
            str(value["sealed"])
            for value in template_variables.values()
            if isinstance(value, dict) and "sealed" in value
        ]
    return secrets


async def audit_keys(tx: Transaction) -> list[str]:
    """Return the IDs of the keys that the audit trail has used. ``PMP_AUDIT_KEY`` has the empty ID."""
    return list(dict.fromkeys(start.key_id for start in await audit.key_starts(tx)))


async def ids_in_use(tx: Transaction) -> set[tuple[str, str]]:
    """Return a (use, key ID) pair for each key of audit chains, stored patient reports, documents and MFA factors.

    The use is "audit", or the name of the statement that found the key.
    No table is scanned: each query jumps to the next key ID in an index.
    """
    uses = {("audit", key_id) for key_id in await audit.keys_in_use(tx)}
    for statement in ("key_uses.next_of_reports", "key_uses.next_of_documents", "key_uses.next_of_factors"):
        key_id = ""
        while row := await tx.row(statement, after=key_id):
            key_id = row["key_id"]
            uses.add((statement, key_id))
    return uses
