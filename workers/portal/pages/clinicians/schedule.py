"""Let a practice paste a list of patients, and search for them one at a time. Each step is an ordinary search."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from starlette.responses import Response

from messages.history import HistoryRequested
from messages.results import SealedResult
from messages.values.date_display import format_time
from workers.patient_report.wording import readable
from workers.portal.fields import Checkbox, Choice, Field, Mistake, Text
from workers.portal.form_data import FormData
from workers.portal.forms import Form
from workers.portal.pages.clinicians.delegates import load_supervisor_names, render_no_supervisor
from workers.portal.pages.clinicians.history_replies import SEARCH_REFUSALS, read_outcome, show_answer
from workers.portal.pages.clinicians.queues import continue_schedule, find_schedule_step
from workers.portal.pages.clinicians.requests import REQUEST_STATE_TAGS
from workers.portal.pasted_patients import PATIENTS_MAX, PastedRow, read_pasted_patients
from workers.portal.request_context import RequestContext, parse_result
from workers.portal.routing import page
from workers.portal.saved_schedule import Schedule, delete_schedule, load_schedule, save_schedule

_GONE: Final = "That list has expired or was replaced, so no search was run."
_NOT_SAVED: Final = "Your list could not be saved. Please try again later, or use Patient search."


@page("/schedule", "search")
async def schedule_page(context: RequestContext) -> Response:
    """Take a pasted list, show what was understood, and search for one of its patients."""
    supervisors = await load_supervisor_names(context)
    if "delegate" in context.user.rights and not supervisors:
        return render_no_supervisor(context)
    if context.posted.get("_form") == "discard":
        await delete_schedule(context)
        return context.redirect("/schedule", "The list has been removed.")
    schedule = await load_schedule(context)
    paste = _build_paste_form(context, schedule)
    if paste.is_valid and await _save_pasted_list(context, paste):
        return context.redirect("/schedule")
    start = _build_start_form(context, supervisors)
    step = Form(context, name="open", errors=SEARCH_REFUSALS)
    if start.is_posted or step.is_posted:
        if schedule is None or schedule.list_id != context.posted.get("list"):
            return context.redirect("/schedule", _GONE)
        if start.is_valid:
            schedule.is_confirmed = True
            schedule.supervisor = start.values.get("on_behalf_of")
        row = next((row for row in schedule.rows if str(row.line) == context.posted.get("line")), None)
        form = start if start.is_posted else step
        if row and schedule.is_confirmed and (response := await _search(context, form, schedule, row)):
            return response
    return context.render(
        "history/schedule.html",
        "Check a schedule",
        schedule=schedule,
        paste=paste,
        start=start,
        next_step=find_schedule_step(schedule) if schedule else None,
        continue_at=_describe_pause_end(context, schedule),
        supervisors=supervisors,
        states=REQUEST_STATE_TAGS,
        readable=readable,
    )


def _describe_pause_end(context: RequestContext, schedule: Schedule | None) -> str:
    """Return the time at which the user can continue, or an empty string if the list is not paused."""
    if schedule is None or schedule.paused_until is None or schedule.paused_until <= context.site.clock():
        return ""
    return format_time(schedule.paused_until.astimezone(context.site.settings.zone))


def _build_paste_form(context: RequestContext, schedule: Schedule | None) -> Form:
    hint = (
        f"Paste up to {PATIENTS_MAX} rows from a spreadsheet or schedule, with one patient on each line, such as "
        "“Rivera, Ana, 3/9/1971”. Include the header row if there is one. Other columns are ignored."
    )
    errors = {"missing": "Paste the patients' names and dates of birth."}
    field = _PastedText("patients", "Patients", hint=hint, rows=10, errors=errors)
    return Form(
        context, field, name="paste", button="Read list", initial={"patients": schedule.text if schedule else None}
    )


class _PastedText(Text):
    """A text whose leading tabs are kept, because they are empty cells."""

    def read(self, posted: FormData) -> str | None:
        text = posted.get(self.name)
        return text if text.strip() else None


async def _save_pasted_list(context: RequestContext, paste: Form) -> bool:
    """Read the list, and keep it in the session. If that fails, show why in the form."""
    text = paste.values["patients"]
    try:
        rows = read_pasted_patients(text, context.today)
    except Mistake as mistake:
        paste.fail(str(mistake), "patients")
        return False
    if not await save_schedule(context, Schedule(list_id=context.new_id(text), text=text, rows=rows)):
        paste.fail(_NOT_SAVED)
    return paste.is_valid


def _build_start_form(context: RequestContext, supervisors: Mapping[str, str]) -> Form:
    fields: list[Field] = []
    if supervisors:
        errors = {"missing": "Select the supervisor you are searching on behalf of."}
        fields.append(Choice("on_behalf_of", "Supervisor", options=supervisors, errors=errors))
    errors = {
        "missing": "Confirm that these are current patients. You are authorized to search only for current patients."
    }
    fields.append(Checkbox("is_current_patient", "Each of these people is a current patient", errors=errors))
    initial = {"on_behalf_of": next(iter(supervisors))} if len(supervisors) == 1 else {}
    return Form(
        context, *fields, name="start", button="Search for the first patient", initial=initial, errors=SEARCH_REFUSALS
    )


async def _search(context: RequestContext, form: Form, schedule: Schedule, row: PastedRow) -> Response | None:
    """Search for the patient of a row. Return None if that failed, and the form shows why."""
    if row.patient is None:
        return None
    answer = await form.send(
        HistoryRequested,
        request_id=context.new_id(f"{schedule.list_id} {row.line}"),
        on_behalf_of=schedule.supervisor,
        is_current_patient=True,
        patient=row.patient.model_dump(exclude_none=True),
        pause_at_limit=True,
    )
    if answer is None:
        if form.refusal and form.refusal.code in ("no_name", "not_a_birth_date"):  # Trying this row again is of no use.
            await continue_schedule(context, schedule, row.line, "error")
        return None
    outcome = read_outcome(answer)
    if outcome == "deferred":
        schedule.paused_until = parse_result(answer, SealedResult).retry_at
        await save_schedule(context, schedule)
        return context.redirect("/schedule")
    return show_answer(context, answer, next_step=await continue_schedule(context, schedule, row.line, outcome))
