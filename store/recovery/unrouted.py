"""Remember that only the journal has some confirmed messages, from the first alert until `pmp recover` has run.

Repairing the missing queue or binding does not bring those messages back, so it must not end the alert.
"""

from datetime import datetime

from store.contract import Transaction
from store.recovery import journal
from store.recovery.journal import RecoveryFinding

_FINDING = RecoveryFinding("not_routed", "A queue or a binding was missing.")


async def require_recovery(tx: Transaction, now: datetime) -> None:
    """Store that a queue or a binding is missing. Without a journal, its messages become dead letters instead."""
    has_journal = (await journal.head(tx)).format > 0
    if has_journal and not await is_recovery_due(tx):
        await journal.add_finding(tx, _FINDING, now)


async def is_recovery_due(tx: Transaction) -> bool:
    """Return whether messages may be only in the journal. An old backup may lack the table."""
    has_table = await tx.row("age.has_table", name="recovery_findings") is not None
    return has_table and await tx.row("journal.has_unrouted") is not None


async def record_recovery(tx: Transaction, now: datetime) -> None:
    """Store that the journal's messages have been processed."""
    await tx.run("journal.close_unrouted", checked_at=now)
