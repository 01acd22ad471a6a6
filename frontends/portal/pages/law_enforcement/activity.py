"""Let an investigator request the fills of one prescriber or pharmacy, and retrieve the report's later pages."""

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal.fields import Choice, Date, Field, Group, Hidden, Text
from frontends.portal.forms import Form
from frontends.portal.pages.clinicians.history_replies import SEARCH_REFUSALS, show_answer
from frontends.portal.pages.clinicians.search import read_period
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.history import HistoryActivityRequested, HistoryReportCollected
from messages.lists.investigators import ListedCase


@page("/cases/activity", "cases")
async def request_activity(context: RequestContext) -> Response:
    """Submit a request for an administrator's approval."""
    _require_investigator(context)
    case_field = await _build_case_field(context)
    if case_field is None:
        return context.redirect("/cases", "You have no open case. Open a case before you request a report.")
    form = Form(
        context,
        case_field,
        Group(
            "Enter one prescriber or one pharmacy",
            Text("prescriber", "Prescriber's DEA number or NPI", is_optional=True, is_short=True),
            Text("pharmacy", "Pharmacy's DEA number, NPI or NCPDP number", is_optional=True, is_short=True),
        ),
        Date("period", "Start date", is_sent=False, hint=""),
        Date("period.to_on", "End date", is_optional=True, is_sent=False, hint="Leave blank to use today's date."),
        Text("reason", "Reason", rows=3, is_optional=True, hint="The administrator will see this."),
        button="Submit request",
        errors=SEARCH_REFUSALS,
    )
    period = read_period(context, form)
    request_id = context.new_id(repr(form.values))
    if answer := await form.send(HistoryActivityRequested, request_id=request_id, period=period):
        return show_answer(context, answer)
    return context.render(
        "form.html",
        "Request a prescriber or pharmacy report",
        form=form,
        lead="The report lists the prescriptions that one prescriber wrote or one pharmacy filled. An administrator must "
        "approve your request, and we will email you the decision.",
        back=("Cases", "/cases"),
    )


def _require_investigator(context: RequestContext) -> None:
    """Turn away medical examiners, who have cases too."""
    if context.user.history != "investigator":
        raise HTTPException(403)


async def _build_case_field(context: RequestContext) -> Field | None:
    """Offer the open cases, because a mistyped number would count as a request without a case. Return None if there are none."""
    cases = await context.read_list("cases", state="open")
    if cases.next:  # There are too many to offer.
        return Text("case_number", "Case number", is_short=True)
    numbers = {case.case_number: case.case_number for case in cases.items if isinstance(case, ListedCase)}
    return Choice("case_number", "Case", options=numbers) if numbers else None


@page("/cases/activity/{id}", "cases")
async def collect_page(context: RequestContext) -> Response:
    """Show the page that the button "Retrieve page" has posted. Asking for it twice skips no page."""
    _require_investigator(context)
    request_id = context.path["id"]
    form = Form(context, Hidden("page", is_sent=False), name="collect", button="Try again")
    number = str(form.values.get("page"))
    if not number.isdecimal() or len(number) > 6:
        return context.redirect(f"/requests/{request_id}")
    if answer := await form.send(HistoryReportCollected, request_id=request_id, page=int(number)):
        return show_answer(context, answer)
    back = ("Back to the request", f"/requests/{request_id}")
    return context.render("form.html", "This page could not be retrieved", form=form, back=back)
