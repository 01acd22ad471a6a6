"""The page Reporting."""

from __future__ import annotations

from starlette.responses import Response

from handlers.dispensing.deadlines import Overdue, overdue
from store.contract import Transaction
from store.dispensing import dispensers, submissions
from workers.web.console import safe_text
from workers.web.console.request_context import Visit
from workers.web.console.safe_text import Shown


async def reporting_page(visit: Visit) -> Response:
    """Show which pharmacies have not reported."""
    policy = visit.site.programme.policy
    today = policy.local_date(visit.now)

    async def unit(tx: Transaction) -> tuple[int, int, list[Overdue]]:
        late = [one async for page in overdue(tx, today, policy) for one in page]
        return await dispensers.count_reporting(tx), await submissions.count_open_errors(tx), late

    number, errors, late = await visit.site.store.read(unit)
    title = (
        f"{safe_text.counted(len(late), 'pharmacy', 'pharmacies')} overdue" if late else "All pharmacies have reported"
    )
    return await visit.page(
        "reporting", title if number else "No pharmacy is registered",
        note=Shown(f"{today:%A, %-d %B}: {number - len(late):,} of {number:,} have reported."),
        errors=errors, late=sorted(late, key=lambda pharmacy: (-pharmacy.business_days, pharmacy.name)),
    )  # fmt: skip
