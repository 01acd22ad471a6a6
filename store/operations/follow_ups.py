"""Store which tasks on the administrators' list are done, for tasks such as phone calls that leave no other record."""

from datetime import datetime

from store.contract import Transaction


async def record(tx: Transaction, section: str, task: str, newest: str, *, by: str, now: datetime) -> None:
    """Store that a task is done. ``newest`` is the time of the last event that it covers, so a later event reopens it."""
    await tx.run("follow_ups.record", section=section, task=task, newest=newest, done_by=by, done_at=now)


async def list_done(tx: Transaction, section: str, *, since: datetime) -> dict[str, str]:
    """Return a section's tasks that were completed since this time, each with the time of the last event that it covered."""
    return {row["task"]: row["newest"] for row in await tx.rows("follow_ups.done", section=section, since=since)}
