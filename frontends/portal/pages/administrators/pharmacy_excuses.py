"""Let administrators excuse a dispenser from reporting, by an exemption or a closing."""

from datetime import timedelta
from typing import Final

from starlette.responses import Response

from frontends.portal import wording
from frontends.portal.fields import Checkbox, Choice, Date
from frontends.portal.forms import Form
from frontends.portal.pages.administrators._pharmacy_forms import (
    EXEMPTIONS,
    load_pharmacy,
    redirect_to_pharmacy,
    render_action_form,
    send_or_ask,
)
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.dispenser import (
    DispenserClosed,
    DispenserExemptionDeclared,
    DispenserExemptionEnded,
)
from messages.lists.dispensers import ListedDispenser

_USUAL_CLOSURE_MAX: Final = timedelta(days=184)
"""A longer temporary closure is more likely to have a mistyped year."""


@page("/admin/pharmacies/{number}/exempt", "administer")
async def exempt_pharmacy(context: RequestContext) -> Response:
    """Declare an exemption. It begins with the first missing day, unless the administrator says otherwise."""
    pharmacy = await load_pharmacy(context)
    form = _build_exemption_form(context, pharmacy)
    is_closure = form.is_valid and form.values["exemption"] == "temporarily_closed"
    is_long = is_closure and form.values["to_on"] - form.values["from_on"] > _USUAL_CLOSURE_MAX
    doubt = "This closure would last more than six months." if is_long else ""
    if await send_or_ask(context, form, DispenserExemptionDeclared, doubt, dispenser=pharmacy.number):
        return redirect_to_pharmacy(context, pharmacy, "The exemption has been saved.")
    advice = (
        "During an exemption, the pharmacy is not required to report and will not receive reminders. It can still "
        "submit data."
    )
    return render_action_form(context, pharmacy, form, "Add exemption or temporary closure", advice)


def _build_exemption_form(context: RequestContext, pharmacy: ListedDispenser) -> Form:
    form = Form(
        context,
        Choice("exemption", "Reason", options=EXEMPTIONS, errors={"missing": "Select the reason for the exemption."}),
        # An empty hint turns off the example that a date field shows by default.
        Date("from_on", "Start date", hint="", errors={"missing": "Enter the start date of the exemption."}),
        Date(
            "to_on",
            "End date",
            hint="Required for a temporary closure. Leave blank for an ongoing exemption.",
            is_optional=True,
        ),
        button="Save exemption",
        suggested={"from_on": pharmacy.missing_from or context.today},
        depends_on={"the exemptions": pharmacy.exemptions},
    )
    if form.is_valid and form.values["to_on"] and form.values["to_on"] < form.values["from_on"]:
        form.fail("The end date cannot be before the start date.", "to_on")
    if form.is_valid and not form.values["to_on"] and form.values["exemption"] == "temporarily_closed":
        form.fail("Enter the end date of the temporary closure.", "to_on")
    return form


@page("/admin/pharmacies/{number}/end-exemption", "administer")
async def end_exemption(context: RequestContext) -> Response:
    """End the exemptions of a dispenser."""
    pharmacy = await load_pharmacy(context)
    errors = {
        "missing": "Enter the last day of the exemption.",
        "no_exemption": "This pharmacy has no exemption that extends past this date.",
    }
    last_day_field = Date("ended_on", "Last day of the exemption", hint="", errors=errors)
    depends_on = {"the exemptions": pharmacy.exemptions}
    form = Form(
        context, last_day_field, button="End exemption", suggested={"ended_on": context.today}, depends_on=depends_on
    )
    if await form.send(DispenserExemptionEnded, dispenser=pharmacy.number):
        return redirect_to_pharmacy(
            context,
            pharmacy,
            f"The pharmacy must resume reporting after {wording.format_date(form.values['ended_on'])}.",
        )
    advice = (
        "This ends all of the pharmacy's exemptions and temporary closures, and it must resume reporting the next day. If one "
        "of them still applies, add it again."
    )
    return render_action_form(context, pharmacy, form, "End exemption", advice)


@page("/admin/pharmacies/{number}/close", "administer")
async def close_pharmacy(context: RequestContext) -> Response:
    """Record or correct the day on which a dispenser closes."""
    pharmacy = await load_pharmacy(context)
    errors = {
        "missing": "Enter the last day of dispensing.",
        "in_the_future": "To stop reminders, enter today’s date or an earlier date.",
    }
    stop_reminders_field = Checkbox(
        "stops_reminders",
        "Stop sending reminders for missing submissions",
        hint="Check this box if no one at the pharmacy is available to submit the overdue data. Unreported "
        "prescriptions will not appear in patient reports.",
        is_optional=True,
    )
    last_day_field = Date("closed_on", "Last day of dispensing", hint="", errors=errors)
    has_missing_reports = pharmacy.days_overdue is not None or pharmacy.stops_reminders
    form = Form(
        context,
        last_day_field,
        *([stop_reminders_field] if has_missing_reports else []),
        button="Close pharmacy",
        initial=dict(pharmacy),
        depends_on={"the DEA number": pharmacy.dea},
        is_dangerous=True,  # The button and the advice are styled as a warning.
    )
    if await send_or_ask(context, form, DispenserClosed, dispenser=pharmacy.number):
        return redirect_to_pharmacy(context, pharmacy, "The closure has been recorded.")
    advice = (
        "Use this form only if the pharmacy is closing permanently. For a temporary closure, go back and select “Add "
        "exemption or temporary closure”. The pharmacy must report through its last day of dispensing. Its records "
        "will be retained, and its contacts will still be able to submit data."
    )
    return render_action_form(context, pharmacy, form, "Close pharmacy", advice)
