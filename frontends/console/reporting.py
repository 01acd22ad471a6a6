"""The console page Pharmacy reporting: pharmacies whose submissions are overdue."""

from datetime import date
from typing import NamedTuple

from starlette.responses import Response

from frontends.console import safe_text
from frontends.console.request_context import ConsoleContext
from frontends.console.safe_text import SafeText
from handlers.context import ProgramSettings
from handlers.dispensing.days.deadlines import Overdue, iter_overdue_dispensers
from handlers.secrets.held_messages import load_held_submissions
from messages.values.date_display import format_date
from store.contract import Transaction
from store.dispensing import dispenser_histories, dispensers, submissions


class _Reporting(NamedTuple):
    pharmacy_count: int
    """The pharmacies that must report, including closed ones that still owe a submission."""
    open_error_count: int
    overdue: list[Overdue]


async def reporting_page(context: ConsoleContext) -> Response:
    """Show the pharmacies whose next submission is overdue."""
    programme = context.site.programme
    today = programme.policy.local_date(context.now)
    reporting = await context.site.store.read(lambda tx: _read_reporting(tx, programme, today))
    return await context.page(
        "reporting",
        _choose_title(reporting),
        note=SafeText(_describe(reporting, today)),
        has_pharmacies=reporting.pharmacy_count > 0,
        errors=reporting.open_error_count,
        late=sorted(reporting.overdue, key=lambda pharmacy: (-pharmacy.business_days, pharmacy.name)),
    )


async def _read_reporting(tx: Transaction, programme: ProgramSettings, today: date) -> _Reporting:
    held = await load_held_submissions(tx, programme.vault)
    batches = iter_overdue_dispensers(tx, today, programme.policy, held=held)
    overdue = [pharmacy async for batch in batches for pharmacy in batch]
    histories = await dispenser_histories.load_histories(tx, [pharmacy.dispenser for pharmacy in overdue])
    closed_overdue_count = sum(history.closed_on is not None for history in histories.values())
    return _Reporting(
        pharmacy_count=await dispensers.count_reporting(tx) + closed_overdue_count,
        open_error_count=await submissions.count_open_errors(tx),
        overdue=overdue,
    )


def _choose_title(reporting: _Reporting) -> str:
    if reporting.overdue:
        return f"{safe_text.pluralize(len(reporting.overdue), 'pharmacy is', 'pharmacies are')} overdue"
    return "No pharmacies are overdue" if reporting.pharmacy_count else "No pharmacies are registered"


def _describe(reporting: _Reporting, today: date) -> str:
    if not reporting.pharmacy_count:
        return "Pharmacies will be monitored here once they are added to the pharmacy registry."
    pharmacies = safe_text.pluralize(reporting.pharmacy_count, "pharmacy", "pharmacies")
    return f"As of {format_date(today, weekday=True)}, reporting is overdue for {len(reporting.overdue):,} of {pharmacies}."
