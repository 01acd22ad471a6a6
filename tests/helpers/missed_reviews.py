"""Read one prescriber's missed reviews in the three places that show them."""

from datetime import UTC, datetime

from handlers.digest import DigestContext, SectionRows
from handlers.measures.counting import measure
from handlers.measures.quarters import Quarter
from handlers.measures.results import Figures
from handlers.reviews.digest import reviews_missed
from messages.history import HistoryActivityRequested
from tests.helpers.histories import SearchOffice
from tests.helpers.seeds import SerialNumbers

_AFTER_THE_QUARTER = datetime(2026, 7, 20, 15, tzinfo=UTC)
_REQUEST_NUMBERS = SerialNumbers()


async def read_administrators_list(office: SearchOffice) -> SectionRows:
    await office.read_all()
    return await office.store.read(
        lambda tx: reviews_missed(DigestContext(tx=tx, programme=office.programme, now=office.now))
    )


async def read_statistics(office: SearchOffice) -> Figures:
    quarter = Quarter.of(office.now.date())
    return await measure(office.store.read, quarter, office.programme.policy, _AFTER_THE_QUARTER)


async def count_missed_reviews(office: SearchOffice, account_id: str) -> int:
    """Return the count, after checking that the administrators' list, the activity report and the statistics agree."""
    listed = sum(int(entry.text.split()[0]) for entry in (await read_administrators_list(office)).entries)
    request_id = f"activity-{next(_REQUEST_NUMBERS)}"
    answer = await office.open(HistoryActivityRequested, requester=account_id, request_id=request_id)
    marked = sum("no_matching_search" in fill.marks for fill in answer.report.fills)
    statistics = await read_statistics(office)
    unreviewed = sum((row.reviews_needed or 0) - (row.reviews_made or 0) for row in statistics.prescribers)
    assert listed == marked == unreviewed
    return listed
