"""Find out what repeating a lost message would do, by processing it in a transaction that is rolled back."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field

from store.contract import Store, Transaction
from store.messaging import inbox
from store.recovery import changes
from store.recovery.later_index import Subject
from workers.consumer.attempt import Attempt, PreparedMessage
from workers.consumer.processor import Processor
from workers.recovery import subjects
from workers.recovery.withdrawals import AccessChanges


@dataclass(slots=True)
class Trial:
    """What repeating a message would do."""

    is_waiting: bool = False
    """Whether it would be deferred until a prerequisite arrives."""
    record_ids: set[str] = field(default_factory=set)
    """All identifiers of the records that it names or changes."""
    rows: set[Subject] = field(default_factory=set)
    """The subjects of the rows that it writes."""
    access: AccessChanges = field(default_factory=AccessChanges)
    direct_ids: set[str] = field(default_factory=set)
    """The identifiers that the message and its rows contain themselves."""


class _RollbackError(Exception):
    """Ends the transaction of a trial, and carries the result out of it."""

    def __init__(self, trial: Trial) -> None:
        super().__init__()
        self.trial = trial


async def run_trial(
    processor: Processor, tables: Mapping[str, changes.Table], attempt: Attempt, prepared: PreparedMessage
) -> Trial:
    """Process the attempt's message, collect the rows that the journal's triggers capture, and roll everything back."""

    async def process(tx: Transaction) -> Trial:
        await changes.discard_captured(tx)
        await processor.write_outcomes(tx, attempt, [prepared], processor.clock())
        return await _observe(tx, tables, prepared)

    trial = await _run_and_roll_back(processor.store, process)
    # The message may have replaced an identifier, such as an email address, that later messages have still used.
    trial.record_ids |= await processor.store.read(lambda tx: subjects.add_other_ids(tx, trial.direct_ids))
    return trial


async def _run_and_roll_back(store: Store, unit: Callable[[Transaction], Awaitable[Trial]]) -> Trial:
    async def run_and_fail(tx: Transaction) -> Trial:
        raise _RollbackError(await unit(tx))

    try:
        return await store.write(run_and_fail)
    except _RollbackError as rollback:
        return rollback.trial


async def _observe(tx: Transaction, tables: Mapping[str, changes.Table], prepared: PreparedMessage) -> Trial:
    """Return what the message has done in this transaction."""
    entry = await inbox.find_message(tx, *prepared.envelope.key)
    trial = Trial(is_waiting=entry is not None and entry.state == "waiting")
    if prepared.message:
        trial.direct_ids.update(subjects.list_declared_ids(prepared.message))
    while lines := await changes.take(tx):
        for row in changes.parse_lines(tables, lines):
            trial.rows.update(subjects.name_row(row))
            trial.direct_ids.update(subjects.list_owner_ids(row))
            trial.access.add(row)
    trial.record_ids = await subjects.add_other_ids(tx, trial.direct_ids)
    return trial
