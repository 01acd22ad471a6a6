"""Let the user correct the patient in one row of a pasted schedule."""

from pydantic import ValidationError
from starlette.responses import Response

from frontends.portal.fields import Mistake
from frontends.portal.forms import Form
from frontends.portal.pages.clinicians.schedule_reading import save_for_form
from frontends.portal.pages.clinicians.search import PATIENT_DETAIL_FIELDS, PATIENT_FIELDS
from frontends.portal.pasted_dates import check_birth_date
from frontends.portal.pasted_patients import PastedRow
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.saved_schedule import load_schedule
from messages.history import Criteria


@page("/schedule/row", "search")
async def _correct_row(context: RequestContext) -> Response:
    """Correct the patient of the row that the URL names. The other rows keep their outcomes."""
    parameters = context.request.query_params
    schedule = await load_schedule(context)
    row = schedule.find_current_row(parameters.get("list"), parameters.get("line")) if schedule else None
    if schedule is None or row is None:
        return context.redirect("/schedule", "That list has expired or was replaced.")
    initial = {f"patient.{name}": value for name, value in row.patient or ()}
    form = Form(context, *PATIENT_FIELDS, *PATIENT_DETAIL_FIELDS, button="Save", initial=initial)
    if form.is_valid and (corrected := _read_correction(context, form, row)):
        schedule.correct(corrected)
        if await save_for_form(context, form, schedule):
            return context.redirect("/schedule", f"Line {row.line} has been corrected.")
    lead = f"This line was pasted as “{row.text}”. By saving, you confirm that this is a current patient."
    return context.render("form.html", f"Correct line {row.line}", form=form, lead=lead, back=("Schedule", "/schedule"))


def _read_correction(context: RequestContext, form: Form, row: PastedRow) -> PastedRow | None:
    """Return the row with the patient in the form, or None if the form now shows an error."""
    try:
        patient = Criteria(**form.message_fields()["patient"])
        check_birth_date(patient.date_of_birth, context.today)
    except ValidationError as error:
        form.fail("The name is too long, or contains hidden characters.", f"patient.{error.errors()[0]['loc'][0]}")
        return None
    except Mistake as mistake:
        form.fail(str(mistake), "patient.date_of_birth")
        return None
    return row.with_patient(patient)
