"""Make what a test gives to a handler: the context, and a vault."""

from datetime import datetime
from typing import Any

from argon2 import PasswordHasher

from handlers.context import HandlerContext, ProgramSettings
from handlers.secrets import Vault, new_private_key
from messages.envelope import Envelope
from messages.message import Message
from store.contract import Transaction

QUICK_HASHER = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)
"""The hash of the product is slow on purpose."""


def quick_vault() -> Vault:
    """Return a vault with its own key that hashes passwords quickly."""
    return Vault({"k1": new_private_key()}, hasher=QUICK_HASHER)


def handler_context(
    tx: Transaction,
    envelope: Envelope,
    message: Message | None,
    programme: ProgramSettings,
    *,
    seq: int,
    now: datetime,
    prepared: Any = None,
) -> HandlerContext[Any, Any]:
    """Return the context of a message that arrived just now."""
    return HandlerContext(
        message=message,
        prepared=prepared,
        envelope=envelope,
        seq=seq,
        tx=tx,
        now=now,
        received_at=now,
        programme=programme,
    )
