"""The console page Pharmacy reporting: pharmacies whose submissions are overdue."""

from __future__ import annotations

from starlette.responses import Response

from handlers.dispensing.days.deadlines import Overdue, iter_overdue_dispensers
from handlers.secrets.held_messages import load_held_submissions
from messages.values.date_display import format_date
from store.contract import Transaction
from store.dispensing import dispensers, submissions
from workers.web.console import safe_text
from workers.web.console.request_context import ConsoleContext
from workers.web.console.safe_text import SafeText


async def reporting_page(context: ConsoleContext) -> Response:
    """Show the pharmacies whose next submission is overdue."""
    policy = context.site.programme.policy
    today = policy.local_date(context.now)

    async def read_reporting(tx: Transaction) -> tuple[int, int, list[Overdue]]:
        held = await load_held_submissions(tx, context.site.programme.vault)
        late = [pharmacy async for batch in iter_overdue_dispensers(tx, today, policy, held=held) for pharmacy in batch]
        histories = await dispensers.load_histories(tx, [pharmacy.dispenser for pharmacy in late])
        closed_late_count = sum(history.closed_on is not None for history in histories.values())
        pharmacy_count = await dispensers.count_reporting(tx) + closed_late_count
        return pharmacy_count, await submissions.count_open_errors(tx), late

    pharmacy_count, open_error_count, late = await context.site.store.read(read_reporting)
    if late:
        title = f"{safe_text.pluralize(len(late), 'pharmacy is', 'pharmacies are')} overdue"
    elif pharmacy_count:
        title = "No pharmacies are overdue"
    else:
        title = "No pharmacies are registered"
    pharmacies = safe_text.pluralize(pharmacy_count, "pharmacy", "pharmacies")
    note = f"As of {format_date(today, weekday=True)}, reporting is overdue for {len(late):,} of {pharmacies}."
    if not pharmacy_count:
        note = "Pharmacies will be monitored here once they are added to the pharmacy registry."
    return await context.page(
        "reporting",
        title,
        note=SafeText(note),
        has_pharmacies=bool(pharmacy_count),
        errors=open_error_count,
        late=sorted(late, key=lambda pharmacy: (-pharmacy.business_days, pharmacy.name)),
    )
