"""Let a user confirm the missing days that one zero report covers. Pharmacies and administrators share this form."""

from collections.abc import Sequence
from datetime import date, timedelta
from typing import Any, Final

from starlette.responses import Response

from frontends.portal.fields import Checkbox, Choice, Field
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from handlers.program.dates import clip_periods, describe_periods
from messages.dispensation import DispensationZeroReported
from messages.lists.dispensers import ListedDays
from messages.lists.pharmacies import OwnPharmacy
from messages.lists.programme import ListedProgramme

_DAYS_CHANGED: Final = "The missing days have changed since you opened this page. Please review them and submit again."


class MissingDaysForm(Form):
    """A checkbox for each missing period, followed by other fields. The days through ``checked_to`` are checked at first."""

    def __init__(
        self, context: RequestContext, periods: Sequence[tuple[date, date]], *parts: Field, checked_to: date | None
    ) -> None:
        checked_to = checked_to or date.min
        checked = clip_periods(periods, date.min, checked_to)
        later = clip_periods(periods, checked_to + timedelta(days=1), date.max)
        self._periods = {f"{first_day} {last_day}": (first_day, last_day) for first_day, last_day in (*checked, *later)}
        days = Choice(
            "days",
            "Dates with no dispensing",
            hint="Clear any date or period in which a reportable prescription was dispensed. It will stay missing. To leave "
            "out only one day of a period, return to this page after that day’s prescriptions have been submitted.",
            options={value: describe_periods([period]) for value, period in self._periods.items()},
            hints=dict.fromkeys(list(self._periods)[len(checked) :], "Not overdue yet"),
            is_multiple=True,
            is_sent=False,
            errors={"missing": "Select the dates that the zero report covers."},
        )
        super().__init__(
            context,
            days,
            *parts,
            button="Submit zero report",
            suggested={"days": list(self._periods)[: len(checked)]},
            errors={"zero_report_refused": _DAYS_CHANGED},
            is_dangerous=True,
            depends_on={},
        )
        # A period that has grown or shrunk has another value, so its checkbox would be ignored without a word.
        if self.is_posted and not self._periods.keys() >= set(context.posted.texts.getlist("days")):
            self.errors["days"] = _DAYS_CHANGED

    def list_chosen(self) -> list[dict[str, Any]]:
        """Return the checked periods as a message's ``missing_periods``."""
        periods = [self._periods[value] for value in self.values.get("days") or ()]
        return [{"from_on": first_day, "to_on": last_day} for first_day, last_day in periods]


def list_periods(
    days: Sequence[ListedDays], from_on: date = date.min, to_on: date = date.max
) -> list[tuple[date, date]]:
    """Return the parts of listed periods that lie between two days."""
    return clip_periods(((period.from_on, period.to_on) for period in days), from_on, to_on)


@page("/reports/zero/{number}", "pharmacy")
async def report_missing_days(context: RequestContext) -> Response:
    """Take one zero report for a pharmacy's missing days. The query may limit them to a period that the user has entered."""
    pharmacy = await context.read_one("pharmacies", OwnPharmacy, context.path["number"])
    assert pharmacy.zero_report_days is not None
    entered_period = _read_period(context)
    periods = list_periods(pharmacy.zero_report_days.coverable, *entered_period)
    is_confirmed = Checkbox("is_confirmed", "No reportable prescriptions were dispensed on these dates", is_sent=False)
    checked_to = context.today if entered_period else pharmacy.zero_report_days.overdue_to
    form = MissingDaysForm(context, periods, is_confirmed, checked_to=checked_to)
    if chosen := form.list_chosen():
        period = {"from_on": chosen[0]["from_on"], "to_on": chosen[-1]["to_on"]}
        if await form.send(DispensationZeroReported, dispenser=pharmacy.dispenser, missing_periods=chosen, **period):
            return context.redirect(
                "/reports", "Your zero report has been accepted. You will receive a confirmation email."
            )
    return context.render(
        "pharmacy/missing_days.html",
        "Submit a zero report for missing days",
        form=form,
        pharmacy=pharmacy,
        has_days=bool(periods),
        held=describe_periods(list_periods(pharmacy.zero_report_days.held, *entered_period)),
        is_narrowed=bool(entered_period),
        programme=await context.read_one("programme", ListedProgramme),
        back=("Submissions", "/reports"),
    )


def _read_period(context: RequestContext) -> tuple[date, ...]:
    """Return the first and last day in the query, or nothing if it has no valid period."""
    try:
        first_day, last_day = (date.fromisoformat(context.request.query_params[name]) for name in ("from", "to"))
    except KeyError, ValueError:
        return ()
    return (first_day, last_day) if first_day <= last_day else ()
