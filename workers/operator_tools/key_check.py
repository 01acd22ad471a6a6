"""Check that this process has usable encryption keys.

A process refuses to start without the key of the audit trail. For any other key that is missing or wrong, it raises the
operator alert ``key_unusable``. Senders seal (encrypt) passwords to the site's public key, and the vault, which holds the
private keys, counts for each sender the secrets that it could not open.
"""

import socket
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from handlers.operations.alert_keys import AlertKey
from handlers.secrets import Vault
from messages.errors import Misconfigured
from store.contract import Store, Transaction
from store.operations import audit
from store.operations.key_uses import ids_in_use
from workers.infrastructure.service_loop import FailureTracker
from workers.operator_tools import key_uses
from workers.operator_tools._key_samples import FIRST_AUDIT_KEY_ID, began_without_key, verifies_trail
from workers.operator_tools.key_uses import AUDIT_SETTING, FIRST_AUDIT_SETTING
from workers.settings import Settings
from workers.settings.warnings import IF_KEY_LOST

_UNOPENED_MIN: Final = 2
"""One secret that does not open may be a damaged message."""
_UNOPENED_ALERT_DURATION: Final = timedelta(minutes=10)
"""The alert must expire, because after a repair the sender's next secret may go to another worker, or never come."""


async def refuse_unusable_audit_key(store: Store, settings: Settings) -> None:
    """Refuse to start if no message could be stored, or only with an audit entry that looks forged.

    Raises:
        Misconfigured: the key that the audit trail uses is missing or has another value.
    """
    if reason := await store.read(lambda tx: find_audit_key_problem(tx, settings)):
        raise Misconfigured(f"{reason} Restore the setting from another server or from your backup copy. {IF_KEY_LOST}")


@dataclass(slots=True)
class KeyCheck:
    """Tries the keys of this process on the store, and watches whether they open what senders seal."""

    settings: Settings
    vault: Vault
    failures: FailureTracker
    """Stores and clears this process's operator alerts. It also provides the database and the clock."""
    _ids: set[tuple[str, str]] | None = None
    """The keys that were in use at the last check of the stored data."""
    _faults: list[str] = field(default_factory=list)
    """The problems that this check found, as sentences."""
    _unopened: dict[str, tuple[int, datetime]] = field(default_factory=dict)
    """For each sender: its number of unopened secrets, and when that number was first seen."""

    async def run_once(self) -> int:
        """Raise or clear the alert. Return 0, which tells the service loop that no more work is waiting."""
        host = socket.gethostname()
        # The alert's key has no process ID, so that a restart with the right encryption key clears the alert at once.
        alert_key = AlertKey("key_unusable", machine=host)
        await self.failures.keep(alert_key.text)  # The next step can fail.
        await self.failures.store.read(self._check_stored_data)
        problems = " ".join([*self._faults, *self._describe_sender_problems()])
        alert_text = f"On {host}: {problems.removesuffix('.')}" if problems else None
        await self.failures.report(alert_key.text, alert_text)
        return 0

    async def _check_stored_data(self, tx: Transaction) -> None:
        """Try the keys. That reads much, so it is repeated only after a fault, or when another process began to use a key."""
        key_ids = await ids_in_use(tx)
        if key_ids == self._ids and not self._faults:
            return
        problems = await key_uses.describe_unusable_keys(tx, self.settings)
        if not problems:  # The audit trail may have switched to a key that no entry uses yet.
            reason = await find_audit_key_problem(tx, self.settings)
            problems = [reason] if reason else []
        for problem in problems:
            if problem not in self._faults:
                key_uses.log.error("key_missing", reason=problem)
        self._ids = key_ids
        self._faults = problems

    def _describe_sender_problems(self) -> Iterator[str]:
        """Yield a sentence for each sender whose number of unopened secrets has grown recently."""
        now = self.failures.clock()
        previous = self._unopened
        self._unopened = {}
        for sender, count in sorted(self.vault.unopened.items()):
            previous_count, changed_at = previous.get(sender, (0, now))
            changed_at = changed_at if count == previous_count else now
            self._unopened[sender] = count, changed_at
            if count >= _UNOPENED_MIN and now - changed_at < _UNOPENED_ALERT_DURATION:
                yield (
                    f"The broker user {sender} encrypts passwords with a key that is not in {key_uses.SEALING_SETTING}. "
                    "Compare its public key with `pmp keys public`."
                )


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
