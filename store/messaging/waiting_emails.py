"""Change an email that is not due yet, so that a series of events makes one email."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from store.contract import Transaction


@dataclass(frozen=True, slots=True)
class WaitingEmail:
    """An email that no relay has tried to send."""

    no: int
    facts: str
    """Its template variables as they are stored."""

    @property
    def variables(self) -> dict[str, Any]:
        """Return its template variables."""
        return dict(json.loads(self.facts))


async def find(tx: Transaction, name: str, recipient: str, *, dedup_key: str, now: datetime) -> WaitingEmail | None:
    """Return a recipient's waiting email whose deduplication key begins with ``dedup_key``."""
    row = await tx.row(
        "waiting_emails.find",
        name=name,
        destination=recipient,
        key=f"{name}:{dedup_key}:%",
        now=now,
    )
    return None if row is None else WaitingEmail(row["no"], row["facts"])


async def update(tx: Transaction, email: WaitingEmail, variables: Mapping[str, object], *, due_at: datetime) -> bool:
    """Replace an email's variables and postpone it. Return False if another process has changed or taken it."""
    facts = json.dumps(variables)
    return await tx.run("waiting_emails.update", no=email.no, old_facts=email.facts, facts=facts, due_at=due_at) > 0
