"""Decide whether repeating a lost message would undo work that was done after it.

For example, an account is reinstated, a failover loses that commit, and the account is then revoked. The reinstatement is
first repeated in a *trial*, a transaction that is rolled back. The trial writes a row that a later commit has written too, so
the message must not be repeated. Rows are the same whichever message type or identifier led to them.

Later work may also have written nothing, because the lost message was missing. For example, a delegate's link cannot be ended
if its approval was lost. So the records that later messages name are compared too.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from handlers.operations.operator_alerts import sanitize_kind
from handlers.secrets.stored_bodies import open_body
from messages.codec import decode
from messages.envelope import Envelope, Key
from messages.errors import Permanent
from messages.message import Message, sealed_fields
from store.contract import Transaction
from store.messaging import inbox
from store.recovery import changes
from store.recovery.changes import ChangedRow
from store.recovery.later_index import LaterIndex, Subject
from workers.consumer.attempt import Attempt, PreparedMessage
from workers.consumer.processor import Processor
from workers.recovery import subjects
from workers.recovery.change_records import ChangeRecord, LineReader
from workers.recovery.withdrawals import AccessChanges, Withdrawal

_ACCEPTED: Final = ("done",)
_REJECTED: Final = ("refused", "dead")
_WAITING: Final = ("waiting",)


@dataclass(slots=True)
class Trial:
    """What repeating a message would do."""

    is_waiting: bool = False
    record_ids: set[str] = field(default_factory=set)
    """All identifiers of the records that it names or changes."""
    rows: set[Subject] = field(default_factory=set)
    access: AccessChanges = field(default_factory=AccessChanges)


class _RollbackError(Exception):
    """Ends the transaction of a trial."""


async def run_trial(
    processor: Processor, tables: Mapping[str, changes.Table], attempt: Attempt, prepared: PreparedMessage
) -> Trial:
    """Process the attempt's message, collect the rows that the journal's triggers capture, and roll everything back."""
    trial = Trial()
    own_ids = subjects.list_declared_ids(prepared.message) if prepared.message else set()

    async def write_and_roll_back(tx: Transaction) -> None:
        await changes.discard_captured(tx)
        await processor.write_outcomes(tx, attempt, [prepared], processor.clock())
        entry = await inbox.find_message(tx, *prepared.envelope.key)
        trial.is_waiting = entry is not None and entry.state == "waiting"
        while lines := await changes.take(tx):
            for row in changes.parse_lines(tables, lines):
                trial.rows.update(subjects.name_row(row))
                own_ids.update(subjects.list_owner_ids(row))
                trial.access.add(row)
        trial.record_ids = await subjects.add_other_ids(tx, own_ids)
        raise _RollbackError

    try:
        await processor.store.write(write_and_roll_back)
    except _RollbackError:  # The message may replace an identifier that later messages have still used.
        trial.record_ids |= await processor.store.read(lambda tx: subjects.add_other_ids(tx, own_ids))
    return trial


@dataclass(slots=True)
class LaterWork:
    """Collects the work since a failover. Add the journal's messages and the database's change records in their order."""

    processor: Processor
    tables: Mapping[str, changes.Table]
    index: LaterIndex
    lost_keys: Collection[Key]
    next_record_no: int
    """The number of the change record that must come next. It begins with that of the first lost one."""
    _lost_offsets: dict[Key, int] = field(default_factory=dict)
    _unfinished: list[ChangeRecord] = field(default_factory=list)
    """The records of a set of changes whose rows continue in the next record."""

    async def add_message(self, offset: int, envelope: Envelope) -> None:
        """Store what a message names. It counts once a later change record shows its outcome."""
        if envelope.key in self.lost_keys:
            self._lost_offsets.setdefault(envelope.key, offset)
        if not subjects.is_decision(envelope.kind):
            return
        try:
            message = decode(open_body(envelope, self.processor.programme.vault), self.processor.limits, is_stored=True)
        except Permanent:  # An invalid message decides nothing.
            return
        self.index.add_subjects(envelope.key, _iter_message_subjects(message))

    def add_record(self, offset: int, record: ChangeRecord) -> None:
        """Take the database's next change record."""
        self.next_record_no += 1
        self._unfinished.append(record)
        if record.is_last:
            self._add_commit(offset, self._unfinished)
            self._unfinished = []

    def _add_commit(self, offset: int, records: Sequence[ChangeRecord]) -> None:
        """Index the rows of a commit, unless it has only sign-ins, searches, dispensation records or derived data."""
        authors: list[tuple[int, str]] = []
        is_by_person = False
        messages = {}
        for row in self._iter_rows(records, only=("inbox", "audit")):
            values = row.values
            if row.table.name == "inbox" and not row.is_deleted and subjects.is_decision(values["kind"]):
                messages[values["sender"], values["message_id"]] = values
            elif row.table.name == "audit" and not row.is_deleted and subjects.is_job_or_command(values):
                is_job = values["actor"].startswith("sweep:")
                is_by_person |= not is_job
                authors.append((offset, f"the later {'job' if is_job else 'operator action'} {values['act']}"))
        for key, entry in messages.items():
            # A lost message keeps its place, whether it was delivered again or an interrupted recovery has repeated it.
            position = self._lost_offsets.get(key, offset)
            description = f"the later message {entry['message_id']} ({sanitize_kind(entry['kind'])})"
            self.index.set_outcome(key, position=position, state=entry["state"], description=description)
            if entry["state"] == "done":
                is_by_person = True
                authors.append((position, description))
        if not authors:
            return

        # The rows of a commit cannot be attributed to one of its messages, so they get the position of the last.
        position, description = max(authors)
        if len(set(authors)) > 1:
            description += " or other work in the same commit"
        source = (records[-1].note_id,)
        self.index.set_outcome(source, position=position, state="done", description=description)
        access = AccessChanges()
        for row in self._iter_rows(records):
            self.index.add_subjects(source, subjects.name_row(row))
            access.add(row)
        # A job only follows the calendar, and restores no access that it did not know to be withdrawn.
        if is_by_person:
            self.index.add_subjects(source, access.decided)

    def _iter_rows(self, records: Sequence[ChangeRecord], only: Collection[str] = ()) -> Iterator[ChangedRow]:
        tables = {name: self.tables[name] for name in only} or self.tables
        reader = LineReader()
        for record in records:
            yield from changes.parse_lines(tables, reader.read(record))

    def find_conflict(self, offset: int, trial: Trial) -> str | None:
        """Describe later work that the lost message at this stream offset could undo, or return None."""
        # A later message that waits takes effect after the lost one, unless that must wait too.
        waiting = _WAITING if trial.is_waiting else ()
        records = [subjects.name_record(record_id) for record_id in sorted(trial.record_ids)]
        attempts = [(purpose, *record) for record in records for purpose in ("withdraws", "changes")]
        accepted = self.index.find(chain(records, trial.rows), after=offset, states=_ACCEPTED + waiting)
        return accepted or self.index.find(attempts, after=offset, states=_REJECTED)

    async def find_restoration(self, tx: Transaction, offset: int, withdrawal: Withdrawal) -> str | None:
        """Describe a decision after this stream offset that has restored the access, or return None."""
        restored_by = list(withdrawal.restored_by)
        if withdrawal.holder:  # A message that allows a submitter or contact changes no row if the removal is missing.
            numbers = await subjects.add_other_ids(tx, [withdrawal.record_id])
            restored_by += [subjects.name_mention(number, withdrawal.holder) for number in numbers]
        return self.index.find(restored_by, after=offset, states=_ACCEPTED)

    async def find_rejected_restoration(self, tx: Transaction, withdrawal: Withdrawal) -> str | None:
        """Describe a later message that may have been rejected only because the withdrawal was missing, or return None."""
        if not withdrawal.record_id:
            return None
        records = map(subjects.name_record, await subjects.add_other_ids(tx, [withdrawal.record_id]))
        return self.index.find((("changes", *record) for record in records), after=withdrawal.offset, states=_REJECTED)


def _iter_message_subjects(message: Message) -> Iterator[Subject]:
    # Like a failed sign-in, a message with a wrong password or link shows nobody's decision.
    counts_if_rejected = not sealed_fields(type(message))
    for record in map(subjects.name_record, subjects.iter_named_ids(message)):
        yield record
        if counts_if_rejected:
            yield "withdraws" if message.is_withdrawal else "changes", *record
    if not message.is_withdrawal:
        yield from subjects.iter_mentions(message)
