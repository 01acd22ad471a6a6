"""Store and find who sent a query under a user's name: the broker user, and the operator of a command (rules 60, 124)."""

from collections.abc import Collection
from datetime import datetime
from typing import NamedTuple

from messages.values.operators import build_operator_id
from store.contract import Transaction
from store.fields import run_with_attribute_parameters


class Origin(NamedTuple):
    """Where a query came from."""

    sender: str = ""
    """This is empty for a query that an earlier release rejected, once the message has left the inbox."""
    operator: str = ""


async def insert(tx: Transaction, origin: Origin, *, account_id: str, now: datetime, seq: int) -> None:
    """Store the origin of the message ``seq``, which acted under this account."""
    operator_id = build_operator_id(origin.operator) if origin.operator else ""
    await run_with_attribute_parameters(
        tx, "query_origins.add", origin, operator_id=operator_id, account_id=account_id, asked_at=now, seq=seq
    )


async def load_by_seq(tx: Transaction, seqs: Collection[int]) -> dict[int, Origin]:
    """Return the origin of each of these messages."""
    rows = await tx.rows("query_origins.of_messages", seqs=sorted(seqs))
    return {row["seq"]: Origin(row["sender"], row["operator"]) for row in rows}


async def load_request_operators(tx: Transaction, request_ids: Collection[str]) -> dict[str, str]:
    """Return the operator of each of these requests that a command made."""
    rows = await tx.rows("query_origins.of_requests", request_ids=sorted(request_ids))
    return {row["request_id"]: row["operator"] for row in rows if row["operator"]}
