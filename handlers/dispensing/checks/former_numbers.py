"""Apply a submission's records to the stored ones although the pharmacy's numbers have changed (rule 48)."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import islice

from handlers.dispensing.checks.apply_checks import StoredRun
from handlers.dispensing.checks.parsing import Run
from handlers.dispensing.checks.register_checks import PharmacyRegistration
from store.contract import Transaction
from store.dispensing import pharmacy_numbers
from store.dispensing.dispensations import Content
from store.dispensing.former_numbers import SentRecord, locate_records, may_be_stored_elsewhere


async def resolve_former_numbers(
    tx: Transaction,
    runs: Sequence[Run | StoredRun],
    sources: Sequence[PharmacyRegistration],
    *,
    is_from_form: bool = False,
) -> Mapping[int, Sequence[Content | None]]:
    """Return the result of ``locate_records`` for each run that needs it, by the run's index.

    A portal's form knows only the registered numbers, so for its records an unregistered number counts as a former one.
    """
    keys = {source.known.dispenser for source in sources if source.known} if is_from_form else ()
    unregistered = await pharmacy_numbers.load_unregistered_numbers(tx, keys)
    sent: list[SentRecord] = []
    indexes = []
    for index, run in enumerate(runs):
        dispenser = sources[run.pharmacy].known
        if dispenser is not None and dispenser.dispenser in unregistered:
            former_numbers = (*dispenser.former_numbers, *unregistered[dispenser.dispenser])
            dispenser = replace(dispenser, former_numbers=former_numbers)
        if dispenser is not None and run.contents and may_be_stored_elsewhere(dispenser, run.contents[0].dispenser):
            sent += (SentRecord(content, run.status, dispenser) for content in run.contents)
            indexes.append(index)
    located = iter(await locate_records(tx, sent))
    return {index: list(islice(located, len(runs[index].contents))) for index in indexes}
