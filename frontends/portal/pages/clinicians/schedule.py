"""Let a practice paste a list of patients, and search for them one at a time. Each step is an ordinary search.

Once ``schedule_reading`` has no more questions, the page shows the patients. The form "start" confirms that they are current
patients and searches for the first one, "open" searches for one row or skips it, and "reassign" changes a delegate's supervisors.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from starlette.responses import Response

from frontends.patient_report.wording import readable
from frontends.portal.fields import Checkbox, Hidden
from frontends.portal.forms import Form
from frontends.portal.pages.clinicians import schedule_reading
from frontends.portal.pages.clinicians._next_step import explain_lost_click
from frontends.portal.pages.clinicians._schedule_queue import continue_schedule, find_schedule_step
from frontends.portal.pages.clinicians._schedule_supervisors import (
    apply_supervisor_choices,
    build_supervisor_fields,
    get_earlier_choices,
)
from frontends.portal.pages.clinicians.delegates import load_supervisor_names, render_no_supervisor
from frontends.portal.pages.clinicians.history_replies import SEARCH_REFUSALS, read_queue_outcome, show_answer
from frontends.portal.pages.clinicians.requests import REQUEST_STATE_TAGS
from frontends.portal.pasted_patients import PastedRow
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from frontends.portal.saved_schedule import (
    CAUTIONED,
    MAY_HAVE_FILLS,
    SKIPPED,
    WARNED,
    Schedule,
    delete_schedule,
    load_schedule,
    save_schedule,
)
from messages.history import HistoryRequested
from messages.results import SealedResult
from messages.values.date_display import format_time

_GONE: Final = "That list has expired or was replaced, so no search was run."
_NO_LINES: Final = "0"
"""What the start form offers if every row was searched. The field must have a value, and lines count from 1."""
_ROW_REFUSALS: Final = ("no_name", "not_a_birth_date")
"""The refusals after which trying the same row again is of no use."""
_OUTCOME_TAGS: Final = REQUEST_STATE_TAGS | {
    SKIPPED: ("Skipped", ""),
    WARNED: ("Current warning", "act"),
    CAUTIONED: ("Report has a caution", "look"),
    MAY_HAVE_FILLS: ("Not found, but may have fills", "look"),
}


@dataclass(frozen=True, slots=True)
class _PatientForms:
    """The forms of a list that has no open question, each under the name that it posts."""

    start: Form
    reassign: Form
    open: Form


@page("/schedule", "search")
async def schedule_page(context: RequestContext) -> Response:
    """Take a pasted list, show what was understood, and search for one of its patients."""
    supervisors = await load_supervisor_names(context)
    if "delegate" in context.user.rights and not supervisors:
        return render_no_supervisor(context)
    posted_form = context.posted.get("_form")
    if posted_form == "discard":
        await delete_schedule(context)
        return context.redirect("/schedule", "The list has been removed.")
    schedule = await load_schedule(context)
    paste = schedule_reading.build_paste_form(context, schedule)
    if paste.is_valid and await schedule_reading.save_pasted_list(context, paste, schedule):
        return context.redirect("/schedule")
    is_for_other_list = schedule is None or schedule.list_id != context.posted.get("list")
    if posted_form and not paste.is_posted and is_for_other_list:
        return context.redirect("/schedule", _GONE)
    if schedule is None:
        return context.render("history/schedule.html", "Check a schedule", schedule=None, paste=paste)
    return await _serve_list(context, schedule, paste, supervisors)


async def _serve_list(
    context: RequestContext, schedule: Schedule, paste: Form, supervisors: Mapping[str, str]
) -> Response:
    """Ask the list's open question if it has one, and otherwise go on to its patients."""
    if context.posted.get("_form") == "reselect":  # The button "Select other columns" reopens that question.
        schedule.stage = "columns"
        await save_schedule(context, schedule)
        return context.redirect("/schedule")
    question = await schedule_reading.ask_about_list(context, schedule, paste, is_delegate=bool(supervisors))
    return question or await _serve_patients(context, schedule, paste, supervisors)


async def _serve_patients(
    context: RequestContext, schedule: Schedule, paste: Form, supervisors: Mapping[str, str]
) -> Response:
    """Handle the posted form of a list that has no open question. Unless that leads elsewhere, show the patients."""
    forms = _PatientForms(
        start=_build_start_form(context, schedule, supervisors),
        reassign=_build_reassign_form(context, schedule, supervisors),
        open=Form(context, name="open", errors=SEARCH_REFUSALS),
    )
    explain_lost_click(forms.open)
    response = None
    if forms.start.is_valid:
        response = await _start(context, schedule, forms.start)
    elif forms.reassign.is_valid:
        response = await _reassign(context, schedule, forms.reassign)
    elif forms.open.is_valid:
        response = await _open_row(context, schedule, forms.open)
    return response or _render_patients(context, schedule, paste, forms, supervisors)


async def _start(context: RequestContext, schedule: Schedule, form: Form) -> Response | None:
    """Confirm the list, and search for the first of the offered rows that can be searched for."""
    schedule.is_confirmed = True
    apply_supervisor_choices(schedule, form)
    await save_schedule(context, schedule)
    # The form names the rows that were left, so that both clicks of a double click search for the same one.
    for line in form.values["lines"].split():
        row = schedule.find_row(line)
        if row and schedule.can_search(row):
            return await _search(context, form, schedule, row)
    return None


async def _reassign(context: RequestContext, schedule: Schedule, form: Form) -> Response:
    apply_supervisor_choices(schedule, form)
    await save_schedule(context, schedule)
    return context.redirect("/schedule")


async def _open_row(context: RequestContext, schedule: Schedule, form: Form) -> Response | None:
    """Skip the posted row, or search for its patient."""
    row = schedule.find_row(context.posted.get("line"))
    if row is None:
        return None
    if skip := context.posted.get("skip"):
        return await _skip(context, schedule, row, is_undone=skip == "undo")
    return await _search(context, form, schedule, row) if schedule.is_confirmed else None


async def _skip(context: RequestContext, schedule: Schedule, row: PastedRow, *, is_undone: bool) -> Response:
    """Pass over a patient who was not searched yet, or take that back."""
    if is_undone and schedule.outcomes.get(row.line) == SKIPPED:
        del schedule.outcomes[row.line]
    elif not is_undone:
        schedule.outcomes.setdefault(row.line, SKIPPED)
    await save_schedule(context, schedule)
    return context.redirect("/schedule")


async def _search(context: RequestContext, form: Form, schedule: Schedule, row: PastedRow) -> Response | None:
    """Search for the patient of a row. Return None if there is no search, or if it failed and the form shows why."""
    if row.patient is None or not schedule.can_search(row):
        return None
    supervisor = schedule.get_supervisor(row)
    answer = await form.send(
        HistoryRequested,
        request_id=context.new_id(repr((schedule.list_id, row, supervisor))),
        on_behalf_of=supervisor,
        is_current_patient=True,
        patient=row.patient.model_dump(exclude_none=True),
        pause_at_limit=True,
    )
    if answer is None:
        if form.refusal and form.refusal.code in _ROW_REFUSALS:
            await continue_schedule(context, schedule, row.line, "error")
        return None
    outcome = read_queue_outcome(answer)
    if outcome == "deferred":  # The user has reached the limit on searches, so the list pauses.
        schedule.paused_until = parse_result(answer, SealedResult).retry_at
        await save_schedule(context, schedule)
        return context.redirect("/schedule")
    next_step = await continue_schedule(context, schedule, row.line, outcome)
    return show_answer(context, answer, next_step=next_step)


def _render_patients(
    context: RequestContext, schedule: Schedule, paste: Form, forms: _PatientForms, supervisors: Mapping[str, str]
) -> Response:
    return context.render(
        "history/schedule.html",
        "Check a schedule",
        schedule=schedule,
        paste=paste,
        start=forms.start,
        reassign=forms.reassign if supervisors else None,
        next_step=find_schedule_step(schedule, after_line=schedule.last_line),
        continue_at=_describe_pause_end(context, schedule),
        supervisors=supervisors,
        states=_OUTCOME_TAGS,
        readable=readable,
    )


def _describe_pause_end(context: RequestContext, schedule: Schedule) -> str:
    """Return the time at which the user can continue, or an empty string if the list is not paused."""
    if schedule.paused_until is None or schedule.paused_until <= context.site.clock():
        return ""
    return format_time(schedule.paused_until.astimezone(context.site.settings.zone))


def _build_start_form(context: RequestContext, schedule: Schedule, supervisors: Mapping[str, str]) -> Form:
    errors = {
        "missing": "Confirm that these are current patients. You are authorized to search only for current patients."
    }
    # A provider whom the user ruled out before may be chosen now, so the rows of all providers are named.
    unsearched = [str(row.line) for row in schedule.rows if row.patient and row.line not in schedule.outcomes]
    lines = " ".join(unsearched) or _NO_LINES
    return Form(
        context,
        Hidden("list", is_sent=False),
        Hidden("lines", is_sent=False),
        *build_supervisor_fields(schedule, supervisors),
        Checkbox("is_current_patient", "Each of these people is a current patient", errors=errors),
        name="start",
        button="Search for the next patient" if schedule.last_line else "Search for the first patient",
        initial={"list": schedule.list_id, "lines": lines, **get_earlier_choices(schedule, supervisors)},
        errors=SEARCH_REFUSALS,
    )


def _build_reassign_form(context: RequestContext, schedule: Schedule, supervisors: Mapping[str, str]) -> Form:
    return Form(
        context,
        Hidden("list"),
        *build_supervisor_fields(schedule, supervisors),
        name="reassign",
        button="Change",
        initial={"list": schedule.list_id, **get_earlier_choices(schedule, supervisors)},
    )
