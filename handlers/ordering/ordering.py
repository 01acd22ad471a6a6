"""Keep a message that runs late from undoing what a later message has decided.

Its handler runs without the superseded decisions. The others are stored, so that they count against earlier messages in turn.

For example, a reinstatement fails and becomes a dead letter. The account is then revoked, which stores a decision on its state.
When an operator replays the reinstatement, that decision has a higher inbox number, so the reinstatement is rejected.

A message that a crash or a failover has held back gets its inbox number late. So a withdrawal of access also supersedes the
messages that were sent before it.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Final

from pydantic_core import to_json

from handlers.context import AnyContext
from handlers.ordering.declarations import Decision, declared
from handlers.ordering.former_addresses import follow_address_changes, follow_later_moves
from handlers.outcomes import Done, Outcome, Refuse
from handlers.registry import Handler, handlers
from messages.answer import Answer
from messages.import_ import ImportedRows, RefusedRow, TableBatch
from store.contract import Conflict, Transaction
from store.messaging import decisions
from store.messaging.decisions import StoredDecision
from store.operations import message_history

SUPERSEDED: Final = "superseded"

type _Superseded = Mapping[Decision, StoredDecision]
"""Each superseded decision of a message, with the later one."""


@dataclass(frozen=True, slots=True)
class _Partition:
    """A message's decisions, divided by whether a later message has superseded them."""

    superseded: _Superseded
    remaining: Sequence[Decision]

    @property
    def stops_message(self) -> bool:
        """Return whether the message cannot run without the superseded decisions."""
        if all(decision.row is not None for decision in self.superseded):  # An import can lose any of its rows.
            return False
        can_leave_out = all(decision.leave_out for decision in self.superseded)
        return not (self.remaining and can_leave_out)


async def needs_ordering(tx: Transaction, kind: str, contexts: Sequence[AnyContext], *, is_late: bool) -> bool:
    """Return whether one of these messages can be superseded, or can supersede an earlier one."""
    if kind not in declared:
        return False
    has_withdrawal = any(context.message.is_withdrawal for context in contexts)
    return is_late or has_withdrawal or await decisions.has_unfinished_messages(tx)


async def handle_in_order_of_receipt(
    tx: Transaction, handler: Handler, context: AnyContext, *, is_late: bool, is_recovered: bool
) -> tuple[Outcome, list[StoredDecision]]:
    """Return the outcome of a message, and the later decisions that have superseded all or part of it.

    Args:
        tx: the context's transaction without its recorder, because decisions do not belong in the audit trail.
        handler: the handler of the message's type.
        context: the message and its circumstances.
        is_late: later messages may have run first, because this one has waited, failed or was delivered again.
        is_recovered: a recovery has given the message a higher inbox number than those of later messages.

    Raises:
        Conflict: another transaction has stored a later decision while the handler ran.
    """
    context = await follow_address_changes(context)
    partition = await _partition_decisions(tx, handler.kind, context, is_late=is_late)
    superseded_by = list(dict.fromkeys(partition.superseded.values()))
    if partition.stops_message:
        return Refuse(SUPERSEDED, f"This was not applied, because {_describe(superseded_by[0])}."), superseded_by

    outcome = await _handle_rest(handler, context, partition.superseded)
    # The handler may have waited for the locks of a later message, whose decisions were not visible above.
    if is_late and await _find_superseded(tx, partition.remaining, context):
        raise Conflict("A later message has just decided the same matter.")
    if isinstance(outcome, Refuse) and outcome.superseded_by is not None:
        outcome, superseded_by = await _name_later_message(tx, outcome, outcome.superseded_by)

    effective = _select_effective(partition.remaining, outcome)
    if is_recovered:  # Its inbox number would make it look later than it is, which is safe only for a withdrawal.
        effective = [decision for decision in effective if decision.is_withdrawal]
    await _store_decisions(tx, handler.kind, context, effective)
    return outcome, superseded_by


async def is_superseded(context: AnyContext) -> bool:
    """Return whether later decisions have left nothing of a message to apply."""
    kind = context.message.kind
    if kind not in declared:
        return False
    context = await follow_address_changes(await follow_later_moves(context))
    return (await _partition_decisions(context.tx, kind, context, is_late=True)).stops_message


async def leave_out_superseded(context: AnyContext) -> AnyContext:
    """Return the context with only those values of its message that a replay would still apply."""
    message = context.message
    own_decisions = await _list_decisions(message.kind, context)
    for decision in await _find_superseded(context.tx, own_decisions, context):
        if decision.leave_out is not None:
            message = decision.leave_out(message)
    return replace(context, message=message)


async def store_past_decisions(context: AnyContext, reply: Answer | None) -> None:
    """Store the decisions of a message that has already had its outcome, so that a recovery does not undo them.

    They were left out if the database knew of no earlier message that could still run. ``reply`` is the stored one, if any.
    """
    kind = context.message.kind
    own_decisions = await _list_decisions(kind, await follow_address_changes(context))
    if reply is not None and reply.status != "accepted":
        own_decisions = [decision for decision in own_decisions if decision.despite == reply.code]
    missing = [
        decision
        for decision in own_decisions
        if decision.can_supersede and not await decisions.is_stored(context.tx, decision.subject, context.seq)
    ]
    await _store_decisions(context.tx, kind, context, missing)


async def _partition_decisions(tx: Transaction, kind: str, context: AnyContext, *, is_late: bool) -> _Partition:
    own_decisions = await _list_decisions(kind, context)
    superseded = await _find_superseded(tx, own_decisions, context) if is_late else {}
    return _Partition(superseded, remaining=[decision for decision in own_decisions if decision not in superseded])


async def _list_decisions(kind: str, context: AnyContext) -> list[Decision]:
    """Return what the message decides, according to the function that its type has declared with ``@decides``."""
    iter_decisions = declared[kind]
    return [decision async for decision in iter_decisions(context)]


async def _store_decisions(tx: Transaction, kind: str, context: AnyContext, own_decisions: Sequence[Decision]) -> None:
    """Store those of a message's decisions that count against earlier messages, with its inbox number and time of sending."""
    severities = {decision.subject: decision.severity for decision in own_decisions if decision.can_supersede}
    message_id = context.envelope.message_id
    await decisions.put(tx, severities, seq=context.seq, kind=kind, message_id=message_id, sent_by=context.sent_by)


async def _name_later_message(tx: Transaction, refusal: Refuse, seq: int) -> tuple[Refuse, list[StoredDecision]]:
    """Add to a handler's own rejection which message takes precedence, unless the inbox no longer has it."""
    row = await message_history.get(tx, seq)
    if row is None:
        return refusal, []
    later = StoredDecision(seq, severity=0, kind=row["kind"], message_id=row["message_id"])
    return replace(refusal, text=f"{refusal.text} It came with {later.description}."), [later]


async def _find_superseded(tx: Transaction, own_decisions: Sequence[Decision], context: AnyContext) -> _Superseded:
    superseded = {}
    for decision in own_decisions:
        if decision.can_be_superseded and (later := await _find_later(tx, decision, context)):
            superseded[decision] = later
    return superseded


async def _find_later(tx: Transaction, decision: Decision, context: AnyContext) -> StoredDecision | None:
    """Return a later decision that this one would undo or weaken."""
    subjects = [decision.subject]
    # A decision that may concern any item is not enough to stop a withdrawal.
    if decision.subject.item and not decision.is_withdrawal:
        subjects.append(decision.subject._replace(item=""))
    for subject in subjects:
        async for later in decisions.iter_later(tx, subject, context.seq, context.sent_by, context.journal_place):
            if decision.gives_way_to(later):
                return later
    return None


async def _handle_rest(handler: Handler, context: AnyContext, superseded: _Superseded) -> Outcome:
    """Run the handler without the superseded decisions, and say in its outcome that they were left out."""
    message = context.message
    reasons_by_row = {}
    for decision, later in superseded.items():
        if decision.leave_out is not None:
            message = decision.leave_out(message)
        elif decision.row is not None:
            reasons_by_row[decision.row] = f"This row was not imported, because {_describe(later)}"
    if reasons_by_row:
        message = remove_rows(message, reasons_by_row)

    if message.kind != handler.kind:
        handler = handlers()[message.kind]
    (outcome,) = await handler.handle_all([replace(context, message=message)])
    if not superseded or not isinstance(outcome, Done):
        return outcome
    if reasons_by_row:
        outcome = add_superseded_rows(outcome, context.message, reasons_by_row)
    text = f"Part of this was not applied, because {_describe(next(iter(superseded.values())))}."
    return replace(outcome, status="partly_accepted", code=SUPERSEDED, text=text)


def _select_effective(own_decisions: Sequence[Decision], outcome: Outcome) -> list[Decision]:
    """Return the decisions that hold after this outcome."""
    if isinstance(outcome, Refuse):
        return [decision for decision in own_decisions if decision.despite == outcome.code]
    if not isinstance(outcome, Done):
        return []
    is_batch = any(decision.row is not None for decision in own_decisions)
    rejected_rows = list_rejected_rows(outcome) if is_batch else set()
    return [decision for decision in own_decisions if decision.row not in rejected_rows]


def _describe(later: StoredDecision) -> str:
    return f"the later {later.description} has decided the same matter"


def remove_rows(batch: TableBatch, positions: Collection[int]) -> TableBatch:
    """Return the batch without the rows at these positions."""
    rows = tuple(row for position, row in enumerate(batch.rows) if position not in positions)
    return batch.model_copy(update={"rows": rows})


def add_superseded_rows(outcome: Done, batch: TableBatch, reasons_by_row: Mapping[int, str]) -> Done:
    """Turn the outcome of a batch's other rows into that of the whole batch."""
    result = _read_result(outcome)
    positions = [position for position in range(len(batch.rows)) if position not in reasons_by_row]

    def renumber(entry: RefusedRow) -> RefusedRow:
        return entry.model_copy(update={"row": positions[entry.row]})

    superseded = [RefusedRow(row=position, field="", text=text) for position, text in reasons_by_row.items()]
    refused = sorted([*map(renumber, result.refused), *superseded], key=attrgetter("row"))
    changes = {"refused": tuple(refused), "warnings": tuple(map(renumber, result.warnings))}
    return replace(outcome, result=result.model_copy(update=changes).as_json())


def list_rejected_rows(outcome: Done) -> set[int]:
    """Return the positions of the rows that a batch's outcome rejects."""
    return {entry.row for entry in _read_result(outcome).refused}


def _read_result(outcome: Done) -> ImportedRows:
    return ImportedRows.model_validate_json(to_json(outcome.result))
