"""The console page Reporting: pharmacies whose submissions are overdue."""

from __future__ import annotations

from starlette.responses import Response

from handlers.dispensing.deadlines import Overdue, overdue
from store.contract import Transaction
from store.dispensing import dispensers, submissions
from workers.web.console import safe_text
from workers.web.console.request_context import ConsoleContext
from workers.web.console.safe_text import SafeText


async def reporting_page(context: ConsoleContext) -> Response:
    """Show which pharmacies have not reported."""
    policy = context.site.programme.policy
    today = policy.local_date(context.now)

    async def read_reporting(tx: Transaction) -> tuple[int, int, list[Overdue]]:
        late = [pharmacy async for batch in overdue(tx, today, policy) for pharmacy in batch]
        return await dispensers.count_reporting(tx), await submissions.count_open_errors(tx), late

    pharmacy_count, open_error_count, late = await context.site.store.read(read_reporting)
    if not pharmacy_count:
        title = "No pharmacy is registered"
    elif late:
        title = f"{safe_text.pluralize(len(late), 'pharmacy', 'pharmacies')} overdue"
    else:
        title = "All pharmacies have reported"
    return await context.page(
        "reporting",
        title,
        note=SafeText(f"{today:%A, %-d %B}: {pharmacy_count - len(late):,} of {pharmacy_count:,} have reported."),
        errors=open_error_count,
        late=sorted(late, key=lambda pharmacy: (-pharmacy.business_days, pharmacy.name)),
    )
