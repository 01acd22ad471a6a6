"""Store which components an operator has paused: queues, relay services and scheduled jobs. All machines read this table."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from store.contract import Transaction, format_db_timestamp, parse_timestamp
from store.fields import build_from_row
from store.operations.audit import Operator, record_operator_action

RELAYS: Final = {"mail": "all emails", "publish": "all events and replies", "waiting": "all retries and replays"}
"""The services of relays that can be paused."""
_RESUMED: Final = "part resumed"


@dataclass(frozen=True, slots=True)
class Pause:
    """A component (``part``) that an operator has paused, with the operator's name and reason."""

    part: str
    since_at: datetime
    paused_by: str
    why: str

    @property
    def id(self) -> str:
        """Return a word that tells this pause from any other, even of the same component."""
        return f"{self.part}/{format_db_timestamp(self.since_at)}"


async def pauses(tx: Transaction) -> Sequence[Pause]:
    """Return the paused components, the longest paused first."""
    return [build_from_row(Pause, row) for row in await tx.rows("paused.all")]


async def pause(tx: Transaction, component: str, *, operator: Operator, reason: str, now: datetime) -> bool:
    """Pause a component, and record the operator's action. Return False if it is already paused."""
    if not await tx.run("paused.pause", part=component, since_at=now, paused_by=operator.name, why=reason):
        return False
    await record_operator_action(tx, "part paused", component, operator=operator, reason=reason, now=now)
    return True


async def resume(tx: Transaction, component: str, *, operator: Operator, reason: str, now: datetime) -> bool:
    """Resume a component, and record the operator's action. Return False if it is not paused."""
    if not await tx.run("paused.resume", part=component):
        return False
    await record_operator_action(tx, _RESUMED, component, operator=operator, reason=reason, now=now)
    return True


async def find_last_resume(tx: Transaction, component: str) -> datetime | None:
    """Return when an operator last resumed a component, or None if that has never happened."""
    resumes = [row for row in await tx.rows("overview.acts", object=component) if row["act"] == _RESUMED]
    return parse_timestamp(resumes[-1]["acted_at"]) if resumes else None
