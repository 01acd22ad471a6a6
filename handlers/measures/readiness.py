"""Refuse to compute a quarter's statistics while they would be too low because data is still missing (rule 126).

The statistics are read from the projection: a copy of the fills, sorted by patient, that the scheduler keeps up to date.
"""

from datetime import datetime

from handlers.history.contents.completeness import assess_completeness
from handlers.measures.pages import compute_earliest_fill_date
from handlers.measures.quarters import DateRange, Quarter
from handlers.measures.results import NotMeasurable
from handlers.program.policy import Policy
from messages.values.date_display import format_date
from store.contract import Transaction
from store.dispensing import drugs
from store.measures import reading
from store.operations import unprocessed
from store.reviews import projection_progress


async def check_ready(tx: Transaction, quarter: Quarter, policy: Policy, now: datetime) -> None:
    """Raise ``NotMeasurable`` unless the quarter has ended and everything received for it can be read."""
    if policy.local_date(now) <= quarter.last_on:
        raise NotMeasurable(f"{quarter} is not over yet. It ends on {format_date(quarter.last_on)}.", code="not_over")
    await check_processed(tx, quarter, policy, now)


async def check_processed(tx: Transaction, period: Quarter | DateRange, policy: Policy, now: datetime) -> None:
    """Raise ``NotMeasurable`` unless the drug table is loaded and everything received for the period can be read."""
    is_drug_table_empty = await drugs.load_by_ndc(tx, ()) is None
    if is_drug_table_empty:
        raise NotMeasurable("The drug table is empty. Load it with `pmp drugs update`.", code="no_drugs")
    # Submissions are processed up to ``processed_until``. ``has_backlog`` means that some are held or unusually late.
    processed_until, has_backlog = await assess_completeness(tx, None, now)
    if has_backlog and (policy.local_date(processed_until) <= period.last_on or await unprocessed.oldest_at(tx)):
        raise _build_not_ready_error("Submissions that may belong to this period have not been processed yet.")
    await check_no_rebuild(tx)
    progress = await projection_progress.progress(tx)  # ``passed_seq`` is the projection's cursor
    has_unprojected_fills = await reading.has_unprojected(
        tx, passed_seq=progress.passed_seq, from_on=compute_earliest_fill_date(period), last_on=period.last_on
    )
    if has_unprojected_fills:
        raise _build_not_ready_error("The scheduler has not yet matched all of this period's fills to patients.")


async def check_no_rebuild(tx: Transaction) -> None:
    """Raise ``NotMeasurable`` while the projection is being deleted and rebuilt."""
    if await reading.is_rebuilding(tx):
        raise _build_not_ready_error("Patient data is being rebuilt.")


def _build_not_ready_error(cause: str) -> NotMeasurable:
    return NotMeasurable(f"{cause} Check `pmp status` and try again later.", code="not_ready")
