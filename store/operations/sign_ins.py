"""Store the one-time links with which operators sign in to the console. Only the hashes of their secrets are stored."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Final

from messages.session import session_hash
from store.contract import Transaction

VALID: Final = timedelta(minutes=10)


async def add(tx: Transaction, secret: str, operator: str, rights: Iterable[str], now: datetime) -> None:
    """Store a new link for an operator. Delete the old ones."""
    await tx.run("sign_ins.forget", now=now)
    await tx.run(
        "sign_ins.add",
        hash=session_hash(secret),
        operator=operator,
        rights=" ".join(sorted(rights)),
        expires_at=now + VALID,
    )


async def take(tx: Transaction, secret: str, now: datetime) -> tuple[str, frozenset[str]] | None:
    """Use up a link. Return the operator's name and permissions, or None if the link is unknown, expired or used."""
    rows = await tx.rows("sign_ins.take", hash=session_hash(secret), now=now)
    return (rows[0]["operator"], frozenset(rows[0]["rights"].split())) if rows else None
