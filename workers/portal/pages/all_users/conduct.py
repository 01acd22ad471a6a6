"""Let anyone file a complaint about misuse, even anonymously, and let administrators work on it.

A complaint opens a *conduct case*. A ``Step`` is one action on a case, with its message class and form, and a case's
``next_acts`` names the steps that its state allows.
"""

from __future__ import annotations

from typing import Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.conduct import WHAT_NAMES as COMPLAINT_TYPES
from messages.conduct import ConductNoted, ConductOutcomeRecorded, ConductReferred, ConductReported
from messages.list import ConductCase
from messages.results import NewConductCase
from workers.portal.fields import Checkbox, Choice, Group, Text
from workers.portal.forms import Form
from workers.portal.request_context import RequestContext, parse_result
from workers.portal.routing import page
from workers.portal.steps import Step, Steps

_COMPLAINT_TYPE_HINTS: Final = {
    "unauthorised_use": "Someone used an account that is not theirs, or security was breached.",
    "suspected_misuse": "Someone looked up or shared a patient's records without a proper reason.",
    "policy_violation": "Someone broke another rule of the program.",
}
_OUTCOMES: Final = {"substantiated": "Substantiated", "unsubstantiated": "Unsubstantiated", "unfounded": "Unfounded"}
_OUTCOME_HINTS: Final = {
    "substantiated": "It happened.",
    "unsubstantiated": "The evidence is not enough to tell.",
    "unfounded": "It did not happen.",
}
_STEPS: Final = {
    "noted": Step(
        ConductNoted,
        "Add a note",
        (Text("note", "Your note", rows=4, hint="Only administrators can read it. It cannot be changed later."),),
        button="Save note",
        notice="Your note is saved.",
    ),
    "referred": Step(
        ConductReferred,
        "Refer to an agency",
        (
            Text("agency", "Name of the agency"),
            Text(
                "agency_email",
                "Email address of the agency",
                type="email",
                hint="The email names only the case's reference, and asks the agency to call the program for the details.",
            ),
            Text("reason", "Why is it referred?", rows=3, is_optional=True),
        ),
        button="Send referral",
        notice="The agency gets an email with the reference. The case stays here until you record its outcome.",
    ),
    "outcome_recorded": Step(
        ConductOutcomeRecorded,
        "Record the outcome",
        (
            Choice("outcome", "What did you find?", options=_OUTCOMES, hints=_OUTCOME_HINTS),
            Text("text", "Explanation", rows=3, is_optional=True),
            Checkbox("is_final", "I understand that the outcome cannot be changed", is_sent=False),
        ),
        button="Close case",
        notice="The case is closed. The outcome does not change anyone's access.",
    ),
}


@page("/misuse", "anyone")
async def report_misuse(context: RequestContext) -> Response:
    """Accept a complaint. It names its reporter only if they fill that in, even if they are signed in."""
    form = Form(
        context,
        Choice("what", "What do you want to report?", options=COMPLAINT_TYPES, hints=_COMPLAINT_TYPE_HINTS),
        Text("text", "What happened?", rows=6, hint="Say who, what and when. Do not include a password."),
        Text(
            "account_email",
            "Email address of the person involved",
            type="email",
            is_optional=True,
            hint="If that is an administrator, giving the address keeps your report from them.",
        ),
        Group(
            "If we may contact you",
            Text("reporter_name", "Your name", autocomplete="name", is_optional=True),
            Text("reporter_email", "Your email address", type="email", autocomplete="email", is_optional=True),
        ),
        button="Send report",
    )
    if answer := await form.send(ConductReported, case_id=context.new_id()):
        return context.redirect("/misuse/sent", f"Your reference is {parse_result(answer, NewConductCase).reference}.")
    lead = "Your report goes to the program's administrators at once. You need not give your name."
    return context.render("form.html", "Report misuse", form=form, lead=lead)


@page("/misuse/sent", "anyone")
async def report_sent(context: RequestContext) -> Response:
    """Say what happens to a report."""
    paragraphs = [
        "An administrator will look into your report, and may contact you if you gave your address.",
        "You get no email about it. Write down the reference in case you want to add something.",
        "If someone else may know your password, change it now.",
    ]
    return context.render("message.html", "What happens to your report", paragraphs=paragraphs)


@page("/admin/conduct", "administer")
async def list_complaints(context: RequestContext) -> Response:
    """List the cases without an outcome, or the closed ones."""
    is_closed = context.request.query_params.get("state") == "closed"
    cases = await context.read_list("conduct_cases", state="closed" if is_closed else None)
    return context.render(
        "help_desk/cases.html", "Reports of misuse", cases=cases, is_closed=is_closed, kinds=COMPLAINT_TYPES
    )


@page("/admin/conduct/{reference}", "administer")
async def work_on_case(context: RequestContext) -> Response:
    """Show a case with all its steps, and offer those that can follow."""
    try:
        case = await context.read_one("conduct_cases", ConductCase, context.path["reference"])
    except HTTPException:
        context.status = 404
        paragraphs = ["No report has this reference, or it is about you. Then another administrator must handle it."]
        back = ("Reports of misuse", "/admin/conduct")
        return context.render("message.html", "You cannot open this report", paragraphs=paragraphs, back=back)
    steps = Steps(context, _STEPS, case.next_acts)
    if notice := await steps.send(case_id=case.case_id):
        return context.redirect(f"/admin/conduct/{case.reference}", notice)
    return context.render(
        "help_desk/case.html",
        f"Report {case.reference}",
        case=case,
        steps=steps,
        kinds=COMPLAINT_TYPES,
        back=("Reports of misuse", "/admin/conduct"),
    )
