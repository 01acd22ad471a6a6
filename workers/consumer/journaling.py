"""What the main path needs of the journal. ``NoteWriter`` is the real one."""

from __future__ import annotations

from collections.abc import Sequence

from store.contract import Transaction

Sealed = Sequence[tuple[int, bytes]]
"""Encrypted notes with their numbers, oldest first."""


class Journal:
    """The journal of a site without one, which does nothing."""

    async def catch_up(self) -> None:
        """Return when a new transaction may begin."""

    async def seal_within(self, _tx: Transaction, /) -> Sealed | None:
        """Make the note as the last step of a transaction."""
        return None

    async def publish(self, sealed: Sealed | None, /) -> None:
        """Return when the journal has all that is committed."""
