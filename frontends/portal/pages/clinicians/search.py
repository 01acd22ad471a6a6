"""Search for a patient's prescription history, or for the fills (dispensed prescriptions) under a prescriber's numbers.

The form depends on ``user.history``, the role's type of access: "treating" (clinicians), "animals" (veterinarians),
"investigator", "examiner" (medical examiners) or "administrator".
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import date
from typing import Any, Final

from jellyfish import damerau_levenshtein_distance
from starlette.responses import Response

from frontends.portal.fields import Checkbox, Choice, Date, Field, Group, Text
from frontends.portal.forms import Form
from frontends.portal.pages.clinicians.delegates import load_supervisor_names, render_no_supervisor
from frontends.portal.pages.clinicians.history_replies import SEARCH_REFUSALS, SEARCH_RIGHTS, show_answer
from frontends.portal.pages.clinicians.requests import read_request
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.errors import Invalid
from messages.history import HistoryActivityRequested, HistoryRequested
from messages.history_report import ListedRequest
from messages.lists.investigators import ListedCase
from messages.values.typed import normalize_identifier

_NO_NAME: Final = {
    "no_name": "Enter the name using letters. If the patient has only one name, enter FNU as the first name."
}
PATIENT_FIELDS: Final[tuple[Field, ...]] = (
    Text("patient.first_name", "First name", errors=_NO_NAME),
    Text("patient.last_name", "Last name", errors=_NO_NAME),
    Date("patient.date_of_birth", "Date of birth"),
)
PATIENT_DETAIL_FIELDS: Final[tuple[Field, ...]] = (
    Text("patient.middle_name", "Middle name", is_optional=True),
    Choice("patient.gender", "Sex", options={"F": "Female", "M": "Male", "U": "Unknown"}, is_optional=True),
    Text("patient.zip", "ZIP code", is_optional=True, is_short=True),
)
_REASON: Final = Text("reason", "Reason", hint="Your reason will be logged with the request.", rows=3)
_NO_OPEN_CASE: Final = (
    "You do not have an open case with this number. Check the number, or open the case under “Cases” first."
)
_CASE_NUMBER: Final = Text("case_number", "Case number", is_short=True, errors={"no_active_case": _NO_OPEN_CASE})
_CURRENT_PATIENT: Final = Checkbox(
    "is_current_patient",
    "This is a current patient",
    errors={
        "missing": "Confirm that this is a current patient. You are authorized to search only for current patients."
    },
)
_OWNER_FIELDS: Final = tuple(replace(field, label=f"Owner's {field.label.lower()}") for field in PATIENT_FIELDS)
_ANIMAL_NAME: Final = Text(
    "animal.name", "Animal's name", hint="Leave blank to include all of the owner's animals.", is_optional=True
)
_ANIMAL_NAME_OPTION: Final = replace(
    _ANIMAL_NAME, hint="For veterinary patients only. Enter the owner's name and date of birth in the fields above."
)
_ANIMAL_BIRTH_DATE: Final = Date("animal.date_of_birth", "Animal's date of birth", is_optional=True)
# ``read_period`` combines these two into the message's period. A refusal of the whole period is shown at its start date.
PERIOD_FIELDS: Final = (
    Date(
        "period",
        "Report start date",
        is_optional=True,
        is_sent=False,
        hint="Leave blank to use the program's standard lookback period.",
    ),
    Date("period.to_on", "Report end date", is_optional=True, is_sent=False, hint="Leave blank to use today's date."),
)


@page("/search", *SEARCH_RIGHTS)
async def search(context: RequestContext) -> Response:
    """Answer the form with the report. ``?again=ID`` in the URL fills it in from that earlier request.

    With ``?animals``, a clinician gets the form of a veterinarian.
    """
    supervisors = await load_supervisor_names(context)
    if "delegate" in context.user.rights and not supervisors:
        return render_no_supervisor(context)
    initial: dict[str, Any] = {"on_behalf_of": next(iter(supervisors))} if len(supervisors) == 1 else {}
    if earlier_request_id := context.request.query_params.get("again"):
        earlier = await read_request(context, earlier_request_id)
        if earlier.is_copy:  # The request was for a patient's own copy, which has its own page.
            return context.redirect(f"/admin/copy?again={earlier.request_id}")
        initial |= get_search_values(earlier)
    needs_approval = context.user.history == "investigator"
    is_for_animals = context.user.history == "treating" and "animals" in context.request.query_params
    form = Form(
        context,
        *_build_search_fields("animals" if is_for_animals else context.user.history, supervisors),
        button="Submit request" if needs_approval else "Search",
        initial=initial,
        errors=SEARCH_REFUSALS,
    )
    period = read_period(context, form, last_day=form.values.get("date_of_death"))
    await _check_case_number(context, form)
    animals = {"animal": form.message_fields().get("animal") or {}} if is_for_animals and form.is_valid else {}
    request_id = _derive_request_id(context, form)
    if answer := await form.send(HistoryRequested, request_id=request_id, period=period, **animals):
        return show_answer(context, answer)
    return context.render("history/search.html", "Patient search", form=form, is_for_animals=is_for_animals)


async def _check_case_number(context: RequestContext, form: Form) -> None:
    """Catch a case number that is one typing error away from one of the user's open cases.

    The back end logs a search with any other wrong number as rejected, and three rejections open a misconduct case.
    """
    if not (number := form.values.get("case_number")):
        return
    with suppress(Invalid):  # The lookup accepts only short ASCII numbers.
        if (await context.read_list("cases", only=number)).items:
            return  # The user has a case with exactly this number.
        cases = (await context.read_list("cases", state="open")).items
        open_numbers = [normalize_identifier(case.case_number) for case in cases if isinstance(case, ListedCase)]
        if any(
            damerau_levenshtein_distance(normalize_identifier(number), open_number) <= 1 for open_number in open_numbers
        ):
            form.fail(_NO_OPEN_CASE, "case_number")


def _build_search_fields(access_type: str, supervisors: Mapping[str, str]) -> Iterator[Field | Group]:
    """Yield the search form's fields for this type of access. ``supervisors`` maps a delegate's supervisors' IDs to names."""
    if supervisors:
        supervisor_errors = {"missing": "Select the supervisor you are searching on behalf of."}
        yield Choice("on_behalf_of", "Supervisor", options=supervisors, errors=supervisor_errors)
    animal_options = (_ANIMAL_BIRTH_DATE,) if access_type == "animals" else (_ANIMAL_NAME_OPTION, _ANIMAL_BIRTH_DATE)
    options = Group(
        "Additional search options", *PATIENT_DETAIL_FIELDS, *animal_options, *PERIOD_FIELDS, is_folded=True
    )
    fields_by_access_type: dict[str, tuple[Field | Group, ...]] = {
        "treating": (*PATIENT_FIELDS, options, _CURRENT_PATIENT),
        "animals": (*_OWNER_FIELDS, _ANIMAL_NAME, options, _CURRENT_PATIENT),
        "investigator": (_CASE_NUMBER, *PATIENT_FIELDS, options),
        "examiner": (_CASE_NUMBER, *PATIENT_FIELDS, Date("date_of_death", "Date of death"), options),
        "administrator": (*PATIENT_FIELDS, options, _REASON),
    }
    yield from fields_by_access_type.get(access_type, (*PATIENT_FIELDS, options))


def get_search_values(request: ListedRequest) -> dict[str, Any]:
    """Return the values of the form that made a request. A new search gets the usual period."""
    values: dict[str, Any] = {}
    for prefix, criteria in (("patient", request.patient), ("animal", request.animal)):
        if criteria:
            values |= {f"{prefix}.{name}": value for name, value in criteria}
    return values | {"on_behalf_of": request.on_behalf_of or None, "case_number": request.case_number or None}


@page("/activity", "search", "administer")
async def activity(context: RequestContext) -> Response:
    """List the fills under the user's own numbers. An administrator names a prescriber or a pharmacy."""
    is_own = context.user.history != "administrator"
    subject_fields = (
        Text("prescriber", "Prescriber's DEA number or NPI", is_optional=True, is_short=True),
        Text("pharmacy", "Pharmacy's DEA number", is_optional=True, is_short=True),
        _REASON,
    )
    no_numbers = "Your account does not have a DEA number or NPI, so we cannot identify your prescriptions."
    form = Form(
        context,
        *(() if is_own else subject_fields),
        Group("Change the date range", *PERIOD_FIELDS, is_folded=True),
        button="View prescriptions",
        initial={"prescriber": context.request.query_params.get("prescriber")},  # A task on the dashboard links here.
        errors=SEARCH_REFUSALS | {"no_numbers": no_numbers, "supervisor_missing": no_numbers},
    )
    period = read_period(context, form)
    if answer := await form.send(HistoryActivityRequested, request_id=_derive_request_id(context, form), period=period):
        return show_answer(context, answer)
    if is_own:
        title = "My prescribing history"
        lead = "View the prescriptions that pharmacies have reported under your DEA number or NPI, across all patients."
    else:
        title = "Prescriber or pharmacy activity"
        lead = "Search by prescriber or by pharmacy to view their reported prescriptions. Enter only one of the two numbers."
    return context.render("form.html", title, form=form, back=("Patient search", "/search"), lead=lead)


def read_period(context: RequestContext, form: Form, last_day: date | None = None) -> dict[str, Any] | None:
    """Return the period that the user entered, or None for the default. Without an end, it ends on ``last_day`` or today."""
    first = form.values.get("period")
    last = form.values.get("period.to_on")
    if first is None:
        if last is not None:
            form.fail("Enter a start date, or leave both dates blank.", "period")
        return None
    last = last or last_day or context.today
    if last < first:
        form.fail("The start date cannot be after the end date.", "period")
    return {"from_on": first, "to_on": last}


def _derive_request_id(context: RequestContext, form: Form) -> str:
    """Return the same ID for a double click, and another one if the user went back and changed the form."""
    return context.new_id(repr(form.values))
