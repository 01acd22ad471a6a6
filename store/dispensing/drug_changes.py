"""Replace the contents of the drug table, and have the patients recounted whose fills may now count differently (rule 44).

Comparing two tables takes seconds, so a load has three steps, of which only the last needs a write transaction::

    before = await store.read(drugs.load_contents)
    changes = compute_changes(before, after)
    is_stored = await store.write(partial(write_changes, changes=changes, now=now))

If another load has changed the table in between, nothing is stored, and the caller begins again.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from store.contract import Transaction, Value
from store.dispensing.drugs import DrugTableContents, encode_entry, list_device_labelers, resolve_drug
from store.dispensing.program_numbers import request_check_of_programs
from store.reviews import changed_drugs
from store.reviews.treatments import request_recount

_CHANGED_NUMBERS_MAX = 50_000
"""Only the first load of the FDA's directory changes more, and that concerns nearly every patient."""


@dataclass(frozen=True, slots=True)
class Changes:
    """The writes that turn one state of the drug table into another."""

    seen: str
    """The version (``changed_at``) of the table from which the changes were computed."""
    rows: Mapping[str, Sequence[Sequence[Value]]]
    """The rows to write, by the name of their SQL statement."""
    has_other_drugs: bool
    """Whether any NDC now stands for a different drug, as opposed to only a new source or load time."""
    changed_numbers: Collection[str] | None = None
    """The packages, products and labelers whose fills may now count differently. None if all may."""


def compute_changes(
    before: DrugTableContents, after: DrugTableContents, *, unmonitored_changes: Iterable[str] = ()
) -> Changes:
    """Return the writes that turn one table into the other.

    ``unmonitored_changes`` are the products that join or leave the unmonitored ones in the same transaction.
    """
    changed_numbers = _find_changed_numbers(before, after).union(unmonitored_changes)
    # With an empty table, not even an unknown product counts.
    fills_or_empties_table = bool(before.entries) != bool(after.entries)
    concerns_all = fills_or_empties_table or len(changed_numbers) > _CHANGED_NUMBERS_MAX
    return Changes(
        seen=before.changed_at,
        rows=_build_rows(before, after),
        has_other_drugs=bool(changed_numbers),
        changed_numbers=None if concerns_all else changed_numbers,
    )


def _build_rows(before: DrugTableContents, after: DrugTableContents) -> dict[str, Sequence[Sequence[Value]]]:
    """Return the rows for each statement, in the order in which they must run."""
    return {
        "drugs.remove": [(ndc,) for ndc in before.entries.keys() - after.entries.keys()],
        "drugs.put": [encode_entry(entry) for ndc, entry in after.entries.items() if entry != before.entries.get(ndc)],
        "drugs.uncover": [(ndc,) for ndc, entry in before.covered.items() if entry != after.covered.get(ndc)],
        "drugs.cover": [
            encode_entry(entry) for ndc, entry in after.covered.items() if entry != before.covered.get(ndc)
        ],
        "drugs.remove_other": [(ndc,) for ndc in before.others.keys() - after.others.keys()],
        "drugs.put_other": [(ndc, *other) for ndc, other in after.others.items() if other != before.others.get(ndc)],
    }


def _find_changed_numbers(before: DrugTableContents, after: DrugTableContents) -> set[str]:
    numbers = before.entries.keys() | after.entries.keys()
    changed = {ndc for ndc in numbers if resolve_drug(before.entries, ndc) != resolve_drug(after.entries, ndc)}
    # An unknown product counts by the schedule that its pharmacy reported, so it matters when one becomes known.
    changed.update(ndc for ndc, _ in before.others.items() ^ after.others.items())
    changed.update(list_device_labelers(before) ^ list_device_labelers(after))
    return changed


async def write_changes(tx: Transaction, changes: Changes, *, now: datetime) -> bool:
    """Store the differences. Return False, and store nothing, if another change came first.

    If a drug has changed, the treatments and clinical alerts of its patients are recalculated.
    """
    # This updates the table's version, but only if it is still the one from which the changes were computed.
    if not await tx.run("drugs.take_turn", changed_at=now, seen=changes.seen):
        return False
    for statement, rows in changes.rows.items():
        await tx.insert_all(statement, rows)
    # The recount is a background job that recalculates what is derived from each patient's fills.
    if changes.has_other_drugs:
        if changes.changed_numbers is None:
            await request_recount(tx)
        else:
            await changed_drugs.add(tx, changes.changed_numbers)
        await request_check_of_programs(tx)
    return True
