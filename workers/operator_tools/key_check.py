"""Refuse to start without the key of the audit trail, and raise the alert ``key_unusable`` for any other key."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from handlers.operations.alert_keys import AlertKey
from handlers.secrets import Vault
from messages.errors import Misconfigured
from store.contract import Store, Transaction
from store.operations.key_uses import ids_in_use
from workers.infrastructure.service_loop import Failures
from workers.operator_tools import key_uses
from workers.settings import Settings
from workers.settings.warnings import IF_KEY_LOST

_UNOPENED_MIN: Final = 2
"""One secret that does not open may be a damaged message."""
_UNOPENED_COUNTS: Final = timedelta(minutes=10)
"""After a repair, the sender's next secret may go to another worker, or never come."""


async def refuse_unusable_audit_key(store: Store, settings: Settings) -> None:
    """Refuse to start if no message could be stored, or only with an audit entry that looks forged.

    Raises:
        Misconfigured: the key that the audit trail uses is missing or has another value.
    """
    if why := await store.read(lambda tx: key_uses.why_trail_cannot_continue(tx, settings)):
        raise Misconfigured(f"{why} Restore the setting from another machine or your copy. {IF_KEY_LOST}")


@dataclass(slots=True)
class KeyCheck:
    """Tries the keys of this process on the store, and watches whether they open what senders seal."""

    settings: Settings
    vault: Vault
    failures: Failures
    _ids: set[tuple[str, str]] | None = None
    _faults: list[str] = field(default_factory=list)
    _unopened: dict[str, tuple[int, datetime]] = field(default_factory=dict)
    """For each sender: its number of unopened secrets, and when that number was first seen."""

    async def run_once(self) -> int:
        """Report what is wrong with the keys."""
        await self.failures.store.read(self._examine)
        host, text = socket.gethostname(), " ".join([*self._faults, *self._of_senders()])
        # The part has no process id, so that the restart with the right key ends the alert at once.
        key = AlertKey("key_unusable", machine=host)
        await self.failures.report(key.text, f"On {host}: {text.removesuffix('.')}" if text else None)
        return 0

    async def _examine(self, tx: Transaction) -> None:
        """Try the keys. That reads much, so it is repeated only after a fault, or when another process began to use a key."""
        ids = await ids_in_use(tx)
        if ids == self._ids and not self._faults:
            return
        faults = await key_uses.unusable(tx, self.settings)
        if not faults and (why := await key_uses.why_trail_cannot_continue(tx, self.settings)):
            faults = [why]  # a key that has begun, but has no entry yet
        for sentence in faults:
            if sentence not in self._faults:
                key_uses.log.error("key_missing", reason=sentence)
        self._ids, self._faults = ids, faults

    def _of_senders(self) -> Iterator[str]:
        now, before, self._unopened = self.failures.clock(), self._unopened, {}
        for sender, number in sorted(self.vault.unopened.items()):
            number_before, seen_at = before.get(sender, (0, now))
            seen_at = seen_at if number == number_before else now
            self._unopened[sender] = number, seen_at
            if number >= _UNOPENED_MIN and now - seen_at < _UNOPENED_COUNTS:
                yield (
                    f"The broker user {sender} seals passwords to a key that is not in {key_uses.SEALING}. "
                    "Compare its public key with `pmp keys public`."
                )
