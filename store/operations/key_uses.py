"""Find the stored data that still depends on each encryption or audit key, so that no key is retired too early."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Callable
from typing import Literal

from store.contract import Row, Transaction
from store.operations import audit
from store.paging import SortColumn, paged

MessageTable = Literal["dead_letters", "waiting_messages"]
"""The two tables that hold sealed message bodies: dead letters and deferred messages."""
_QUERIES = {
    "dead_letters": ("key_uses.dead_letters", "key_uses.dead_letters_body"),
    "waiting_messages": ("key_uses.waiting_messages", "key_uses.waiting_messages_body"),
}
"""For each table, the statement that lists its messages and the one that reads a body."""
_PAGE = 2000


async def iter_messages(
    tx: Transaction, table: MessageTable, wants_body: Callable[[str], bool]
) -> AsyncIterator[tuple[str, str, bytes]]:
    """Yield the kind, sealing key ID and body of each message. The body is empty unless ``wants_body`` accepts the kind."""
    list_statement, body_statement = _QUERIES[table]
    async for page in paged(tx, list_statement, page=_PAGE, after={"after": SortColumn("no", starts_after=0)}):
        for row in page:
            body_row = await tx.row(body_statement, no=row["no"]) if wants_body(row["kind"]) else None
            yield row["kind"], _read_key_id(row), body_row["body"] if body_row else b""


async def sealed_bodies(tx: Transaction, table: MessageTable, key_id: str, *, limit: int) -> list[bytes]:
    """Return the oldest bodies that a key seals."""
    list_statement, body_statement = _QUERIES[table]
    bodies: list[bytes] = []
    async for page in paged(tx, list_statement, page=_PAGE, after={"after": SortColumn("no", starts_after=0)}):
        for row in page:
            if len(bodies) >= limit:
                return bodies
            if _read_key_id(row) == key_id:
                bodies += [
                    body_row["body"] for body_row in await tx.rows(body_statement, no=row["no"]) if body_row["body"]
                ]
    return bodies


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
    """Return a (use, key ID) pair for each key of audit chains, stored patient reports and MFA factors.

    The use is "audit", or the name of the statement that found the key.
    No table is scanned: each query jumps to the next key ID in an index.
    """
    uses = {("audit", key_id) for key_id in await audit.keys_in_use(tx)}
    for statement in ("key_uses.next_of_reports", "key_uses.next_of_factors"):
        key_id = ""
        while row := await tx.row(statement, after=key_id):
            key_id = row["key_id"]
            uses.add((statement, key_id))
    return uses
