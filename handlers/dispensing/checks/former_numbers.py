"""Apply a submission's records to the stored ones although the pharmacy's numbers have changed (rule 48)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import islice

from handlers.dispensing.checks.apply_checks import StoredRun
from handlers.dispensing.checks.parsing import Run
from handlers.dispensing.checks.register_checks import PharmacyRegistration
from store.contract import Transaction
from store.dispensing.dispensations import Content
from store.dispensing.former_numbers import SentRecord, locate_records, may_be_stored_elsewhere


async def resolve_former_numbers(
    tx: Transaction, runs: Sequence[Run | StoredRun], sources: Sequence[PharmacyRegistration]
) -> Mapping[int, Sequence[Content | None]]:
    """Return the result of ``locate_records`` for each run that needs it, by the run's index."""
    sent: list[SentRecord] = []
    indexes = []
    for index, run in enumerate(runs):
        dispenser = sources[run.pharmacy].known
        if dispenser is not None and run.contents and may_be_stored_elsewhere(dispenser, run.contents[0].dispenser):
            sent += (SentRecord(content, run.status, dispenser) for content in run.contents)
            indexes.append(index)
    located = iter(await locate_records(tx, sent))
    return {index: list(islice(located, len(runs[index].contents))) for index in indexes}
