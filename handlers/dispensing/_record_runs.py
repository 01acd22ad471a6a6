"""Store the checked records of a submission, and warn of those that are not in effect as they were sent (rules 47 to 49).

A run is a series of consecutive valid records with the same pharmacy and status (new, revise or void).
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from typing import cast

from handlers.context import AnyContext
from handlers.dispensing._comparison import SentRecord, compare_with_stored, identify_fill
from handlers.dispensing._file_voids import (
    apply_earlier_void,
)
from handlers.dispensing._replacements import order_replacements
from handlers.dispensing._unmatched import report_unmatched
from handlers.dispensing.apply_checks import CheckedSubmission, StoredRun, list_records
from handlers.dispensing.parsing import ParsedSubmission
from handlers.dispensing.register_checks import (
    stores_unknown_revisions,
)
from handlers.dispensing.revised_quantities import find_duplicates
from messages.asap.severities import CheckRules
from store.dispensing import (
    dispensations,
    other_numbers,
    stored_fills,
)
from store.dispensing.dispensation_history import Status
from store.dispensing.dispensations import Content, Counts
from store.dispensing.order import MessageStamp
from store.dispensing.record_steps import StepResult, apply_steps

_INSERT_RECORDS_MIN = 500  # Looking up this many records costs about as much as the statements of one more batch.


async def store_records(
    context: AnyContext,
    submission: ParsedSubmission,
    checked: CheckedSubmission,
    counts: Sequence[Counts],
    contact: str,
) -> MessageStamp | None:
    """Store the records, and warn of those that are not in effect then. Return the transaction's void, if that came first."""
    checked.runs = await order_replacements(context.tx, checked.runs)
    doubtful, outdated = await _store_runs(context, submission.rules, checked, counts)
    earlier_void = await apply_earlier_void(context, submission, contact)
    # Even a revision that was simply applied may leave another record of its fill active. Most fills have no other.
    ambiguous = await stored_fills.select_with_other_records(context.tx, checked.revised_identities)
    if ambiguous:
        doubtful += (content for run in checked.runs for content in run.contents if content.identity in ambiguous)
    # Look for fills that were reported twice only now, because a void may follow the record that replaces it.
    if any(pharmacy_counts.stored or pharmacy_counts.revised for pharmacy_counts in counts):
        checked.note_duplicates(await find_duplicates(context.tx, [context.seq], ambiguous))
    if doubtful or earlier_void:
        fills = None if earlier_void else set(map(identify_fill, doubtful))
        records = list_records(checked.runs, only_fills=fills)
        accepted = (record for record in records if record.line not in checked.rejected_lines)
        checked.note_differences(await compare_with_stored(context.tx, accepted, set(outdated)))
    return earlier_void


async def _store_runs(
    context: AnyContext, rules: CheckRules, checked: CheckedSubmission, counts: Sequence[Counts]
) -> tuple[list[Content], list[SentRecord]]:
    """Store the records in their order, and add them to the counts of their pharmacies.

    Return the records that may not be in effect as they were sent, and the revisions and voids that a newer message overrides.
    """
    # Imported copies of these records may be stored under another number of the same pharmacy.
    await other_numbers.move_imported_twins(
        context.tx, [(run.contents, context.seq) for run in checked.runs], now=context.now
    )
    # New records need no lookup before their insert. But a short run of them would interrupt a batch of corrections.
    has_corrections = any(run.status != "new" for run in checked.runs)
    insert_min = _INSERT_RECORDS_MIN if has_corrections else 0
    doubtful: list[Content] = []
    results: list[tuple[SentRecord, StepResult]] = []
    for is_insert, runs in groupby(checked.runs, lambda run: run.status == "new" and len(run.contents) >= insert_min):
        if is_insert:
            for run in runs:
                doubtful += await dispensations.store_new_records(
                    context.tx, run.contents, now=context.now, seq=context.seq, counts=counts[run.pharmacy]
                )
        else:
            results += await _apply_runs(context, rules, list(runs), counts)
    await report_unmatched(context, rules, checked, results)
    doubtful += (record.content for record, result in results if not result.is_as_sent)
    return doubtful, [record for record, result in results if result.is_outdated]


async def _apply_runs(
    context: AnyContext, rules: CheckRules, runs: Sequence[StoredRun], counts: Sequence[Counts]
) -> list[tuple[SentRecord, StepResult]]:
    """Apply runs of any status, and count their results (rule 49)."""
    steps = (
        dispensations.build_step(content, cast("Status", run.status), context.seq, run_number)
        for run_number, run in enumerate(runs)
        for content in run.contents
    )
    step_results = await apply_steps(
        context.tx, steps, now=context.now, seq=context.seq, stores_unknown=stores_unknown_revisions(rules)
    )
    results = list(zip(list_records(runs), step_results, strict=True))
    for record, result in results:
        # The record of an outdated correction exists, so it counts as a duplicate and not as missing or rejected.
        is_duplicate = result.is_outdated and result.verdict in (None, "voids_not_found")
        counts[record.pharmacy].add("duplicates" if is_duplicate else result.verdict)
    return results
