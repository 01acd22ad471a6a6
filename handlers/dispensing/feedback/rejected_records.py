"""Compare a submission's rejected records with the stored ones, to learn what each open error must wait for (rule 47)."""

from collections import defaultdict
from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from itertools import chain

from handlers.context import AnyContext
from handlers.dispensing.checks.comparison import SentRecord
from handlers.dispensing.feedback.last_words import Goal, find_goal, load_words, read_valid_values
from handlers.dispensing.feedback.waiting_reports import warn_reports
from handlers.patients.keys import Person, patient_key
from messages.asap.dispensing import COMPOUND
from messages.dispensation import DispensationRecordSubmitted
from store.contract import Transaction
from store.dispensing import repeats, stored_fills, submissions
from store.dispensing.awaited_changes import AwaitedChange, Change, build_awaited_change
from store.dispensing.error_subjects import AwaitedFill
from store.dispensing.order import MessageStamp
from store.dispensing.stored_fills import Histories
from store.dispensing.submissions import OpenError, StoredRecord, correction_key
from store.reviews import treatments


async def open_errors(
    context: AnyContext,
    errors: Sequence[OpenError],
    accepted: Iterable[SentRecord],
    histories: Histories,
    *,
    numbers: Collection[str],
    foreign_numbers: Container[str] = (),
    created_at: str,
) -> None:
    """Store the errors with what they await, except those whose correction was created later, but arrived first.

    ``numbers`` are those of the submission's pharmacies. They stand in where an error has no valid number of its own. The sender
    may not report for the ``foreign_numbers``, so their errors do not affect patient reports (rule 61). ``histories`` need
    not be read again.
    """
    if not errors:
        return
    stored = await _load_stored(context.tx, errors, numbers)
    matching = {
        key: [record for record in stored[error.prescription_number] if error.is_corrected_by(record.key)]
        for key, error in {error.key: error for error in errors}.items()
    }
    on_record = dict.fromkeys(chain.from_iterable(matching.values()))
    accepted = list(accepted)
    own_errors = [error for error in errors if error.sent_under not in foreign_numbers]
    message = MessageStamp(created_at, context.seq)
    await _remember_new(context.tx, own_errors, accepted, stored, message)
    words = await load_words(context.tx, errors, accepted, on_record, histories, message)
    sent_quantities = defaultdict(list)
    for error in errors:
        if error.prescription_number:
            sent_quantities[error.key].append(error.awaited.quantity)

    opened, fills = [], []
    for error in errors:
        records = matching[error.key]
        on_file = [record for record in records if record.reported_at <= created_at]
        goal = find_goal(error, words)
        awaited = _build_awaited(error, goal, on_file, sent_quantities[error.key])
        is_corrected_already = any(map(awaited.is_settled_by, _list_newer_changes(records, created_at)))
        if is_corrected_already:
            continue
        is_compound = read_valid_values(error.text, invalid_fields=())("DSP07") == COMPOUND
        opened.append(error._replace(awaited=awaited._replace(is_compound=is_compound), replaced=goal.replaced))
        if error.sent_under not in foreign_numbers:
            fills.append((AwaitedFill(error.dispenser, error.prescription_number, error.filled_on), goal.record))
    await submissions.store_errors(
        context.tx,
        opened,
        sender=context.envelope.sender,
        reported_on=context.today,
        now=context.now,
        seq=context.seq,
        is_single=isinstance(context.message, DispensationRecordSubmitted),
    )
    await warn_reports(context, fills)


async def _remember_new(
    tx: Transaction,
    errors: Iterable[OpenError],
    accepted: Sequence[SentRecord],
    stored: Mapping[str, Sequence[StoredRecord]],
    message: MessageStamp,
) -> None:
    """Let a revision that follows a rejected new record count as a fill of its own (rule 93)."""
    revised = {correction_key(sent.content): sent.line for sent in reversed(accepted) if sent.status == "revise"}
    new = (error for error in errors if error.awaited.status == "new")
    keys = {error.key for error in new if error.line <= revised.get(error.key, error.line)}
    await repeats.insert_rejected_new(tx, keys, message)
    # Alerts have already counted the prescription's records that arrived first, and their number may change now.
    numbers = {number for _, number, *_ in keys}
    await _recount(tx, (record for number in numbers for record in stored[number] if record.reported_at >= message.at))


async def withdraw_errors(context: AnyContext, seq: int, barred: Collection[str] = ()) -> None:
    """Close a voided message's errors and forget its rejected records, except those of the ``barred`` dispensers (rule 49)."""
    tx = context.tx
    await submissions.close_message_errors(tx, seq, except_dispensers=barred, now=context.now)
    if prescriptions := await repeats.delete_rejected_new(tx, seq, barred):
        await _recount(tx, await submissions.load_stored_records(tx, prescriptions))


async def _recount(tx: Transaction, records: Iterable[StoredRecord]) -> None:
    fills = await stored_fills.load_fills(tx, {record.identity for record in records})
    await treatments.mark_for_recount(tx, {patient_key(Person(*version.patient)) for version in chain(*fills.values())})


async def _load_stored(
    tx: Transaction, errors: Sequence[OpenError], numbers: Collection[str]
) -> defaultdict[str, list[StoredRecord]]:
    """Return the stored records of the errors' prescriptions, by prescription number."""
    prescriptions = set()
    for error in errors:
        for number in [error.dispenser] if error.dispenser else numbers:
            prescriptions.add((number, error.prescription_number))
    stored = defaultdict(list)
    for record in await submissions.load_stored_records(tx, prescriptions):
        stored[record.identity.prescription_number].append(record)
    return stored


def _build_awaited(
    error: OpenError, goal: Goal, on_file: Sequence[StoredRecord], sent_quantities: Iterable[str]
) -> AwaitedChange:
    """Return the change that ends an error. If its record should be gone, a record with any quantity can be that change."""
    active = {record.quantity for record in on_file if record.state == "active"}
    if goal.is_gone:
        return build_awaited_change(goal.status, "", active_quantities=active, known_quantities=())
    known = chain((record.quantity for record in on_file), sent_quantities)
    return build_awaited_change(goal.status, error.awaited.quantity, active_quantities=active, known_quantities=known)


def _list_newer_changes(records: Sequence[StoredRecord], created_at: str) -> list[Change]:
    """Return what submissions that were created after a time have done to some records."""
    changes = []
    for record in records:
        if record.reported_at > created_at:
            status = "void" if record.state == "voided" else ""  # An active record does not say whether it was revised.
            changes.append(Change(status, record.quantity))
        elif record.confirmed_at > created_at:
            changes.append(Change("new", record.quantity))
    return changes
