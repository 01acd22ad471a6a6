"""Store what messages and commands have decided, so that an earlier message does not undo it later.

A deferred message or an open dead letter can run late, so all decisions are stored while there is one. A withdrawal of access is
always stored, because a crashed worker or a failover may hold back a message of which the database knows nothing.
"""

import json
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Final, NamedTuple

from store.contract import Transaction
from store.fields import build_from_row
from store.paging import SortColumn, paged

_PAGE: Final = 100


class Subject(NamedTuple):
    """A value or link that can be decided, such as ``("submitter", "AB1234563", "gateway")``."""

    topic: str
    """The name is stored, so it must not change after a release."""
    record: str
    item: str = ""
    """Which one, if a record has several. A stored decision without an item may concern any of them."""


@dataclass(frozen=True, slots=True)
class StoredDecision:
    """A message or command that has decided a subject."""

    seq: int
    """The message's inbox number. A command has that of the last message before it."""
    severity: int
    """How much access it took away, or 0 if it was no withdrawal."""
    kind: str
    """The message type, or the name of the command."""
    message_id: str
    """This is empty for a command."""
    sent_by: datetime | None = None
    """See ``HandlerContext.sent_by``. It is unknown for the decisions that an upgrade has found."""

    @property
    def is_withdrawal(self) -> bool:
        """Return whether it took access away."""
        return self.severity > 0

    @property
    def description(self) -> str:
        """Return its name for senders and operators. The message ID is left out, because a sender can put any text there."""
        return f"message number {self.seq} ({self.kind})" if self.message_id else f"command `{self.kind}`"


@dataclass(frozen=True, slots=True)
class JournalPlace:
    """Where a message that `pmp recover` replays stands in the journal, which has the order of publishing."""

    position: int
    positions_by_seq: Mapping[int, int]
    """The positions of the messages in the inbox."""
    is_overtaken: bool
    """Whether the inbox had a later message when the recovery began."""

    def knows(self, seq: int) -> bool:
        """Return whether the journal has the message with this inbox number."""
        return seq in self.positions_by_seq

    def precedes(self, seq: int) -> bool:
        """Return whether the journal shows that the message with this inbox number was published later."""
        return self.knows(seq) and self.position < self.positions_by_seq[seq]


async def lock(tx: Transaction) -> None:
    """Wait for other decisions, and make them wait until this transaction ends. Call this before reading what they decide."""
    await tx.rows("decisions.lock")


async def has_unfinished_messages(tx: Transaction) -> bool:
    """Return whether there is a deferred message or an open dead letter."""
    (row,) = await tx.rows("decisions.any_unfinished")
    return bool(row["is_unfinished"])


async def put(
    tx: Transaction, severities: Mapping[Subject, int], *, seq: int, kind: str, message_id: str, sent_by: datetime
) -> None:
    """Store the subjects that a message has decided, each with its severity."""
    if severities:
        decided = json.dumps([[*subject, severity] for subject, severity in severities.items()])
        await tx.run("decisions.put", decided=decided, seq=seq, kind=kind, message_id=message_id, sent_by=sent_by)


async def put_command(tx: Transaction, severities: Mapping[Subject, int], command: str, *, now: datetime) -> None:
    """Store the subjects that an operator's command has decided. It counts as later than all messages so far."""
    if any(severities.values()) or await has_unfinished_messages(tx):
        (last,) = await tx.rows("decisions.last_seq")
        await put(tx, severities, seq=last["seq"], kind=command, message_id="", sent_by=now)


async def is_stored(tx: Transaction, subject: Subject, seq: int) -> bool:
    """Return whether a decision on the subject is stored under this inbox number."""
    row = await tx.row("decisions.since", after=seq - 1, limit=1, **subject._asdict())
    return row is not None and row["seq"] == seq


async def iter_later(
    tx: Transaction, subject: Subject, seq: int, sent_by: datetime, place: JournalPlace | None = None
) -> AsyncIterator[StoredDecision]:
    """Yield the decisions on a subject that were received after an unfinished message, and the withdrawals sent after it.

    With a ``place``, the journal's order decides about the messages that it has.
    """
    after = {"after": SortColumn("seq", starts_after=-1)}
    async for page in paged(tx, "decisions.since", page=_PAGE, after=after, **subject._asdict()):
        for row in page:
            decision = build_from_row(StoredDecision, row)
            if _is_later(decision, seq, sent_by, place):
                yield decision


def _is_later(decision: StoredDecision, seq: int, sent_by: datetime, place: JournalPlace | None) -> bool:
    is_command = not decision.message_id
    if place and not is_command and place.knows(decision.seq):
        return place.precedes(decision.seq)
    # The message has stored nothing yet, so a row with its own number is that of a command.
    is_received_later = decision.seq >= seq
    is_sent_later = decision.sent_by is not None and decision.sent_by > sent_by
    return is_received_later or (is_sent_later and decision.is_withdrawal)
