"""Decide whether repeating a lost message would undo work that was done after it.

For example, an account is reinstated, a failover loses that commit, and the account is then revoked. The reinstatement is
first repeated in a *trial*, a transaction that is rolled back. The trial writes a row that a later commit has written too, so
the message must not be repeated. Rows are the same whichever message type or identifier led to them.

Later work may also have written nothing, because the lost message was missing. For example, a delegate's link cannot be ended
if its approval was lost. So the records that later messages name are compared too.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Any, Final, NamedTuple

from handlers.operations.operator_alerts import sanitize_kind
from messages.envelope import Envelope, Key
from messages.message import Message, sealed_fields
from messages.values.operators import OPERATOR_PREFIX
from store.contract import Transaction
from store.recovery import changes
from store.recovery.changes import ChangedRow
from store.recovery.later_index import LaterIndex, Subject
from workers.consumer.processor import Processor
from workers.recovery import subjects
from workers.recovery._journal_reader import decode_if_valid
from workers.recovery.record_format import ChangeRecord, LineReader
from workers.recovery.trials import Trial
from workers.recovery.withdrawals import AccessChanges, Withdrawal

# These are states of the inbox.
_ACCEPTED: Final = ("done",)
_REJECTED: Final = ("refused", "dead")
_WAITING: Final = ("waiting",)
_JOB_PREFIX: Final = "sweep:"


class _Author(NamedTuple):
    """An accepted decision, a job or an operator's command that has written some of a commit's rows."""

    position: int
    """Its stream offset."""
    description: str
    is_person: bool


@dataclass(slots=True)
class _Commit:
    """One set of changes, and the work in it that a lost message could undo."""

    tables: Mapping[str, changes.Table]
    records: Sequence[ChangeRecord]
    offset: int
    """The stream offset of its last change record."""
    decisions: dict[Key, Mapping[str, Any]] = field(default_factory=dict, init=False)
    """The last inbox row of each message that is a decision, whatever its outcome."""
    jobs_and_commands: list[_Author] = field(default_factory=list, init=False)

    def __post_init__(self) -> None:
        for row in self._iter_rows_of({name: self.tables[name] for name in ("inbox", "audit")}):
            if row.is_deleted:
                continue
            if row.table.name == "inbox" and subjects.is_decision(row.values["kind"]):
                self.decisions[row.values["sender"], row.values["message_id"]] = row.values
            elif row.table.name == "audit" and is_job_or_command(row.values):
                self.jobs_and_commands.append(_build_author(row.values, self.offset))

    def iter_rows(self) -> Iterator[ChangedRow]:
        """Unpack the rows again. Those of a large file are too many to keep."""
        return self._iter_rows_of(self.tables)

    def _iter_rows_of(self, tables: Mapping[str, changes.Table]) -> Iterator[ChangedRow]:
        reader = LineReader()
        for record in self.records:
            yield from changes.parse_lines(tables, reader.read(record))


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
        if (message := decode_if_valid(self.processor, envelope)) is not None:
            self.index.add_subjects(envelope.key, _iter_message_subjects(message))

    def add_record(self, offset: int, record: ChangeRecord) -> None:
        """Take the database's next change record."""
        self.next_record_no += 1
        self._unfinished.append(record)
        if record.is_last:
            self._add_commit(_Commit(self.tables, self._unfinished, offset))
            self._unfinished = []

    def _add_commit(self, commit: _Commit) -> None:
        """Index a commit. It has no authors if it has only sign-ins, searches, dispensation records or derived data."""
        accepted_decisions = self._index_outcomes(commit)
        if authors := {*commit.jobs_and_commands, *accepted_decisions}:
            self._index_rows(commit, authors)

    def _index_outcomes(self, commit: _Commit) -> list[_Author]:
        """Store the outcome of each decision, and return the accepted ones."""
        accepted = []
        for key, entry in commit.decisions.items():
            # A lost message keeps its place, whether it was delivered again or an interrupted recovery has repeated it.
            position = self._lost_offsets.get(key, commit.offset)
            description = f"the later message {entry['message_id']} ({sanitize_kind(entry['kind'])})"
            self.index.set_outcome(key, position=position, state=entry["state"], description=description)
            if entry["state"] in _ACCEPTED:
                accepted.append(_Author(position, description, is_person=True))
        return accepted

    def _index_rows(self, commit: _Commit, authors: Collection[_Author]) -> None:
        """Store the subjects of the rows. They cannot be attributed to one author, so they get the position of the last."""
        last = max(authors)
        description = last.description if len(authors) == 1 else f"{last.description} or other work in the same commit"
        commit_key = (commit.records[-1].note_id,)
        self.index.set_outcome(commit_key, position=last.position, state="done", description=description)
        access = AccessChanges()
        for row in commit.iter_rows():
            self.index.add_subjects(commit_key, subjects.name_row(row))
            access.add(row)
        # A job only follows the calendar, and restores no access that it did not know to be withdrawn.
        if any(author.is_person for author in authors):
            self.index.add_subjects(commit_key, access.decided)

    def find_conflict(self, offset: int, trial: Trial) -> str | None:
        """Describe later work that the lost message at this stream offset could undo, or return None."""
        # A later message that waits takes effect after the lost one, unless that must wait too.
        effective_states = _ACCEPTED + _WAITING if trial.is_waiting else _ACCEPTED
        record_ids = sorted(trial.record_ids)
        touched = chain(map(subjects.name_record, record_ids), trial.rows)
        effective_work = self.index.find(touched, after=offset, states=effective_states)
        return effective_work or self.index.find(_iter_attempts(record_ids), after=offset, states=_REJECTED)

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
        record_ids = await subjects.add_other_ids(tx, [withdrawal.record_id])
        attempts = (subjects.name_attempt("changes", record_id) for record_id in record_ids)
        return self.index.find(attempts, after=withdrawal.offset, states=_REJECTED)


def is_job_or_command(audit_entry: Mapping[str, str]) -> bool:
    """Return whether a row of the audit trail is that of a scheduled job or of an operator."""
    return audit_entry["actor"].startswith((_JOB_PREFIX, OPERATOR_PREFIX))


def _build_author(audit_entry: Mapping[str, str], offset: int) -> _Author:
    if audit_entry["actor"].startswith(_JOB_PREFIX):
        return _Author(offset, f"the later job {audit_entry['act']}", is_person=False)
    return _Author(offset, f"the later operator action {audit_entry['act']}", is_person=True)


def _iter_attempts(record_ids: Sequence[str]) -> Iterator[Subject]:
    for record_id in record_ids:
        yield subjects.name_attempt("withdraws", record_id)
        yield subjects.name_attempt("changes", record_id)


def _iter_message_subjects(message: Message) -> Iterator[Subject]:
    # Like a failed sign-in, a message with a wrong password or link shows nobody's decision.
    counts_if_rejected = not sealed_fields(type(message))
    for record_id in subjects.iter_named_ids(message):
        yield subjects.name_record(record_id)
        if counts_if_rejected:
            yield subjects.name_attempt("withdraws" if message.is_withdrawal else "changes", record_id)
    if not message.is_withdrawal:
        yield from subjects.iter_mentions(message)
