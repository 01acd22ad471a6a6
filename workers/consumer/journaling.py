"""The interface that the main path needs from the journal. ``workers.recovery.change_records`` implements it."""

from collections.abc import Sequence

from store.contract import Transaction

type EncryptedChangeRecords = Sequence[tuple[int, bytes]]
"""Encrypted change records with their sequence numbers, oldest first."""


class Journal:
    """The base class does nothing. It serves sites without a journal."""

    async def catch_up(self) -> None:
        """Return when a new transaction may begin."""

    async def seal_within(self, _tx: Transaction, /) -> EncryptedChangeRecords | None:
        """Build and encrypt the change record, as the last step of a transaction."""
        return None

    async def publish(self, sealed: EncryptedChangeRecords | None, /) -> None:
        """Publish the change records, and return when the journal has everything that is committed."""
