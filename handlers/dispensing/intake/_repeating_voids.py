"""Let a void cancel the rejected record whose invalid key it repeats (rules 47, 49).

For example, a new record is rejected for its quantity of 0. The pharmacy corrects that as any key: it sends a void with the
quantity 0, and a new record with 60, in either order. If we rejected that void too, the pharmacy might correct it to 60, and
remove the real fill.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from handlers.context import AnyContext
from handlers.dispensing.checks.apply_checks import CheckedSubmission
from store.dispensing import submissions
from store.dispensing.correctable_errors import ArrivedRecord, list_awaiting
from store.dispensing.dispensations import Counts
from store.dispensing.submissions import OpenError

_KEY_FIELDS: Final = frozenset({"DSP05", "DSP06", "DSP09", "DSP13"})
"""The prescription number must be valid, because only that can show that the void means no stored record."""


async def cancel_rejected_records(
    context: AnyContext, checked: CheckedSubmission, counts: Sequence[Counts], created_at: str
) -> None:
    """Accept each such void, and close its record's error. Call this before the submission's records are stored."""
    voids = [
        error for error in checked.errors if _is_void_with_invalid_key(error) and error.pharmacy not in checked.barred
    ]
    if not voids:
        return
    sender = context.envelope.sender
    arrivals = {
        void: ArrivedRecord(sender, *void.key, created_at, "void", void.awaited.quantity)
        for void in await _drop_if_record_is_stored(context, voids)
    }
    awaiting = await list_awaiting(context.tx, list(arrivals.values()), seq=context.seq)
    own_records = {error.identity: error for error in reversed(checked.errors) if error.awaited.status == "new"}
    canceling, canceled = [], []
    for void, changes in zip(arrivals, awaiting, strict=True):
        if (own := own_records.get(void.identity, void)).line < void.line:
            canceled.append(own)
        elif not any((change.status, change.quantity) == ("new", void.awaited.quantity) for change in changes):
            continue
        canceling.append(void)
        counts[void.pharmacy].voids_not_found += 1
    await submissions.close_corrected(
        context.tx, [arrivals[void] for void in canceling], now=context.now, seq=context.seq
    )
    checked.note_canceled(canceling, canceled)


def _is_void_with_invalid_key(error: OpenError) -> bool:
    return (
        error.awaited.status == "void" and bool(error.invalid_fields) and _KEY_FIELDS.issuperset(error.invalid_fields)
    )


async def _drop_if_record_is_stored(context: AnyContext, voids: Sequence[OpenError]) -> list[OpenError]:
    """Leave out each void that may mean a record that an earlier submission has stored, even if that is voided by now."""
    keys = defaultdict(set)
    prescriptions = {(void.dispenser, void.prescription_number) for void in voids}
    for stored in await submissions.load_stored_records(context.tx, prescriptions):
        keys[stored.identity.prescription_number].add(stored.key)
    return [void for void in voids if not any(map(void.is_corrected_by, keys[void.prescription_number]))]
