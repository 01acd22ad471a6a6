"""Let anyone file a complaint about misuse, even anonymously, and let administrators work on it.

A complaint opens a *conduct case*.
"""

from typing import Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal.fields import Checkbox, Choice, Group, Text
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from frontends.portal.steps import Step, Steps
from messages.conduct import WHAT_NAMES as COMPLAINT_TYPES
from messages.conduct import ConductNoted, ConductOutcomeRecorded, ConductReferred, ConductReported
from messages.list import ConductCase
from messages.results import NewConductCase

_COMPLAINT_TYPE_HINTS: Final = {
    "unauthorised_use": "Someone used another person's account, or there was a security breach.",
    "suspected_misuse": "Someone viewed or shared a patient's records without a legitimate reason.",
    "policy_violation": "Someone violated another program rule.",
}
_OUTCOMES: Final = {"substantiated": "Substantiated", "unsubstantiated": "Unsubstantiated", "unfounded": "Unfounded"}
_OUTCOME_HINTS: Final = {
    "substantiated": "The evidence supports the complaint.",
    "unsubstantiated": "There is not enough evidence to determine what happened.",
    "unfounded": "The reported conduct did not occur.",
}
_STEPS: Final = {
    "noted": Step(
        ConductNoted,
        "Add a note",
        (
            Text(
                "note", "Your note", rows=4, hint="Notes are visible only to administrators and cannot be edited later."
            ),
        ),
        button="Save note",
        notice="Your note has been saved.",
    ),
    "referred": Step(
        ConductReferred,
        "Refer to an agency",
        (
            Text("agency", "Agency name"),
            Text(
                "agency_email",
                "Agency email address",
                type="email",
                hint="The email will include only the reference number, and will ask the agency to call the program "
                "office for details.",
            ),
            Text("reason", "Reason for referral", rows=3, is_optional=True),
        ),
        button="Send referral",
        notice="The reference number will be emailed to the agency. The complaint will remain open until you record an outcome.",
    ),
    "outcome_recorded": Step(
        ConductOutcomeRecorded,
        "Record the outcome",
        (
            Choice("outcome", "Finding", options=_OUTCOMES, hints=_OUTCOME_HINTS),
            Text("text", "Explanation", rows=3, is_optional=True),
            Checkbox("is_final", "I understand that the outcome cannot be changed", is_sent=False),
        ),
        button="Close complaint",
        notice="The complaint has been closed. Recording an outcome does not change anyone's access.",
    ),
}


@page("/misuse", "anyone")
async def report_misuse(context: RequestContext) -> Response:
    """Accept a complaint. It names its reporter only if they fill that in, even if they are signed in."""
    form = Form(
        context,
        Choice("what", "What do you want to report?", options=COMPLAINT_TYPES, hints=_COMPLAINT_TYPE_HINTS),
        Text(
            "text",
            "What happened?",
            rows=6,
            hint="Describe who was involved, what happened and when. Do not include any passwords.",
        ),
        Text(
            "account_email",
            "Email address of the person involved",
            type="email",
            is_optional=True,
            hint="If this person is an administrator, entering their email address prevents them from seeing your complaint.",
        ),
        Group(
            "Your contact information",
            Text("reporter_name", "Your name", autocomplete="name", is_optional=True),
            Text("reporter_email", "Your email address", type="email", autocomplete="email", is_optional=True),
        ),
        button="Submit complaint",
    )
    if answer := await form.send(ConductReported, case_id=context.new_id()):
        return context.redirect(
            "/misuse/sent", f"Your reference number is {parse_result(answer, NewConductCase).reference}."
        )
    lead = (
        "Use this form to report suspected misuse of the PMP. Your complaint will be sent directly to the program "
        "administrators. You may remain anonymous."
    )
    return context.render("form.html", "File a complaint", form=form, lead=lead)


@page("/misuse/sent", "anyone")
async def report_sent(context: RequestContext) -> Response:
    """Say what happens to a report."""
    paragraphs = [
        "An administrator will review your complaint and may contact you if you provided an email address.",
        "You will not receive a confirmation email. Please save your reference number in case you need to add information later.",
        "If you think your own password has been compromised, change it now.",
    ]
    return context.render("message.html", "Complaint received", paragraphs=paragraphs)


@page("/admin/conduct", "administer")
async def list_complaints(context: RequestContext) -> Response:
    """List the cases without an outcome, or the closed ones."""
    is_closed = context.request.query_params.get("state") == "closed"
    cases = await context.read_list("conduct_cases", state="closed" if is_closed else None)
    return context.render("help_desk/cases.html", "Complaints", cases=cases, is_closed=is_closed, kinds=COMPLAINT_TYPES)


@page("/admin/conduct/{reference}", "administer")
async def work_on_case(context: RequestContext) -> Response:
    """Show a case with all its steps, and offer those that can follow."""
    try:
        case = await context.read_one(
            "conduct_cases", ConductCase, context.path["reference"], earlier_steps=context.earlier_steps
        )
    except HTTPException:
        context.status = 404
        paragraphs = [
            "Either no complaint has this reference number, or the complaint is about you and must be handled by "
            "another administrator."
        ]
        back = ("Complaints", "/admin/conduct")
        return context.render("message.html", "You cannot view this complaint", paragraphs=paragraphs, back=back)
    referrals = [step for step in case.steps if step.act == "referred"]
    depends_on: dict[str, dict[str, object]] = {
        "referred": {"the referrals": referrals},
        "outcome_recorded": {"the notes and referrals": case.steps},
    }
    steps = Steps(context, _STEPS, case.next_acts, depends_on)
    # This sends the form of the step that was posted, if any, and returns the step's confirmation text if it took effect.
    if notice := await steps.send(case_id=case.case_id):
        return context.redirect(f"/admin/conduct/{case.reference}", notice)
    return context.render(
        "help_desk/case.html",
        f"Complaint {case.reference}",
        case=case,
        steps=steps,
        kinds=COMPLAINT_TYPES,
        back=("Complaints", "/admin/conduct"),
    )
