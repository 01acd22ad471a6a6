"""Check that a process can add a verifiable entry to the audit trail, which every message needs (rule 60).

The trail consists of several hash chains, and a chain's head is its newest entry.
"""

from __future__ import annotations

from collections.abc import Sequence

from store.contract import Transaction
from store.operations import audit
from workers.operator_tools._key_samples import FIRST_AUDIT_KEY_ID, began_without_key, verifies_trail
from workers.operator_tools.key_uses import AUDIT_SETTING, FIRST_AUDIT_SETTING
from workers.settings import Settings


async def find_audit_key_problem(tx: Transaction, settings: Settings) -> str | None:
    """Return why these settings cannot continue the audit trail, or None."""
    keys = settings.keys_of_audit().by_id  # This has ``FIRST_AUDIT_KEY_ID`` even if that key is not set.
    for key_id, chain_heads in (await audit.keys_in_use(tx)).items():
        if key_id not in keys:
            return f"The audit trail uses the key {key_id}, which is not in {AUDIT_SETTING}."
        if not await _is_key_accepted(tx, key_id, keys[key_id], chain_heads):
            return await _describe_mismatch(tx, key_id)
    return None


async def _is_key_accepted(tx: Transaction, key_id: str, key: bytes, chain_heads: Sequence[audit.ChainHead]) -> bool:
    """Return whether the key verifies either the newest or the first entries with its ID.

    Either is enough, because an earlier release may have kept appending entries with a wrong value for the key.
    """
    if not chain_heads:  # Its chains are still empty.
        return True
    head_results = [await audit.verifies_any_row(tx, key, head, rows=1) for head in chain_heads]
    return any(head_results) or await verifies_trail(tx, key_id, key)


async def _describe_mismatch(tx: Transaction, key_id: str) -> str:
    if key_id != FIRST_AUDIT_KEY_ID:
        return f"The key {key_id} in {AUDIT_SETTING} does not match the key that was used to write the audit trail."
    if await began_without_key(tx):
        return (
            f"The audit trail was started without a key, so {FIRST_AUDIT_SETTING} must stay empty. "
            f"Add the key to {AUDIT_SETTING} instead."
        )
    return f"{FIRST_AUDIT_SETTING} does not match the key that was used to write the audit trail."
