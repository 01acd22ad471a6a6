"""Let a practice paste a list of patients, and search for them one at a time. Each step is an ordinary search."""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256
from typing import Any, Final

from starlette.responses import Response

from messages.history import HistoryRequested
from messages.results import SealedResult
from messages.values.date_display import format_time
from workers.patient_report.wording import readable
from workers.portal.fields import Checkbox, Choice, Field, Hidden
from workers.portal.forms import Form
from workers.portal.pages.clinicians import schedule_reading
from workers.portal.pages.clinicians.delegates import load_supervisor_names, render_no_supervisor
from workers.portal.pages.clinicians.history_replies import SEARCH_REFUSALS, read_queue_outcome, show_answer
from workers.portal.pages.clinicians.queues import continue_schedule, explain_lost_click, find_schedule_step
from workers.portal.pages.clinicians.requests import REQUEST_STATE_TAGS
from workers.portal.pasted_patients import PastedRow
from workers.portal.pasted_providers import UNNAMED_BELOW
from workers.portal.request_context import RequestContext, parse_result
from workers.portal.routing import page
from workers.portal.saved_schedule import (
    NOT_MY_SUPERVISOR,
    SKIPPED,
    WARNED,
    Schedule,
    delete_schedule,
    load_schedule,
    save_schedule,
)

_GONE: Final = "That list has expired or was replaced, so no search was run."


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
    return await _continue_list(context, schedule, paste, supervisors)


async def _continue_list(
    context: RequestContext, schedule: Schedule, paste: Form, supervisors: Mapping[str, str]
) -> Response:
    if context.posted.get("_form") == "reselect":
        schedule.stage = "columns"
        await save_schedule(context, schedule)
        return context.redirect("/schedule")
    question = await schedule_reading.ask_about_list(context, schedule, paste, is_delegate=bool(supervisors))
    return question or await _work_through(context, schedule, paste, supervisors)


async def _work_through(
    context: RequestContext, schedule: Schedule, paste: Form, supervisors: Mapping[str, str]
) -> Response:
    """Show the patients of a list that has no open question, or take the step that was posted."""
    start = _build_start_form(context, schedule, supervisors)
    reassign = _build_reassign_form(context, schedule, supervisors)
    step = Form(context, name="open", errors=SEARCH_REFUSALS)
    explain_lost_click(step)
    row = schedule.find_row(context.posted.get("line"))

    if reassign.is_valid:
        await _take_supervisors(context, schedule, reassign)
        return context.redirect("/schedule")
    if step.is_posted and row and context.posted.get("skip"):
        return await _skip(context, schedule, row)
    if start.is_valid:
        schedule.is_confirmed = True
        await _take_supervisors(context, schedule, start)
        row = _find_first_searchable_row(schedule, start)
    if row and schedule.is_confirmed:
        for form in (start, step):
            if form.is_valid and (response := await _search(context, form, schedule, row)):
                return response

    return context.render(
        "history/schedule.html",
        "Check a schedule",
        schedule=schedule,
        paste=paste,
        start=start,
        reassign=reassign if supervisors else None,
        next_step=find_schedule_step(schedule, after_line=schedule.last_line),
        continue_at=_describe_pause_end(context, schedule),
        supervisors=supervisors,
        states=REQUEST_STATE_TAGS | {SKIPPED: ("Skipped", ""), WARNED: ("Current warning", "act")},
        readable=readable,
    )


def _find_first_searchable_row(schedule: Schedule, start: Form) -> PastedRow | None:
    """Return the first row of the start form that can be searched for."""
    # The form names the rows that were left, so that both clicks of a double click search for the same one.
    offered = [schedule.find_row(line) for line in start.values["lines"].split()]
    return next((row for row in offered if row and schedule.can_search(row)), None)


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
    unsearched = [row.line for row in schedule.rows if row.patient and row.line not in schedule.outcomes]
    return Form(
        context,
        Hidden("list", is_sent=False),
        Hidden("lines", is_sent=False),
        *_build_supervisor_fields(schedule, supervisors),
        Checkbox("is_current_patient", "Each of these people is a current patient", errors=errors),
        name="start",
        button="Search for the next patient" if schedule.last_line else "Search for the first patient",
        initial=_get_initial_values(schedule, supervisors) | {"lines": " ".join(map(str, unsearched or [0]))},
        errors=SEARCH_REFUSALS,
    )


def _build_reassign_form(context: RequestContext, schedule: Schedule, supervisors: Mapping[str, str]) -> Form:
    return Form(
        context,
        Hidden("list"),
        *_build_supervisor_fields(schedule, supervisors),
        name="reassign",
        button="Change",
        initial=_get_initial_values(schedule, supervisors),
    )


def _build_supervisor_fields(schedule: Schedule, supervisors: Mapping[str, str]) -> list[Field]:
    """Return a delegate's question about each provider of the list, or else about the whole list."""
    if not supervisors:
        return []
    errors = {"missing": "Select the supervisor you are searching on behalf of."}
    if providers := schedule.list_providers():
        options = {**supervisors, NOT_MY_SUPERVISOR: "Not my supervisor (skip these rows)"}
        return [
            Choice(
                _name_provider_field(provider),
                _label_provider_field(provider),
                options=options,
                errors=errors,
                is_sent=False,
            )
            for provider in providers
        ]
    hint = (
        "Every search counts as this supervisor's review. To check several supervisors' patients, paste a provider "
        "column too, or point it out with “Select other columns”."
    )
    hint = hint if len(supervisors) > 1 else ""
    return [Choice("supervisor", "Supervisor", hint=hint, options=supervisors, errors=errors, is_sent=False)]


def _label_provider_field(provider: str) -> str:
    if provider.startswith(UNNAMED_BELOW):
        return f"Supervisor for rows without a provider below {provider.removeprefix(UNNAMED_BELOW)}"
    return f"Supervisor for the patients of “{provider}”" if provider else "Supervisor for rows without a provider"


def _name_provider_field(provider: str) -> str:
    return f"provider_{sha256(provider.encode()).hexdigest()[:16]}"


def _get_initial_values(schedule: Schedule, supervisors: Mapping[str, str]) -> dict[str, Any]:
    """Return the user's earlier choices. A provider's name never selects a supervisor, however similar it is."""
    only_supervisor = next(iter(supervisors)) if len(supervisors) == 1 else None
    chosen = {_name_provider_field(provider): choice for provider, choice in schedule.supervisors_by_provider.items()}
    return {"list": schedule.list_id, "supervisor": schedule.supervisor or only_supervisor, **chosen}


async def _take_supervisors(context: RequestContext, schedule: Schedule, form: Form) -> None:
    choices = {provider: form.values.get(_name_provider_field(provider)) for provider in schedule.list_providers()}
    by_provider = {provider: choice for provider, choice in choices.items() if choice}
    schedule.choose_supervisors(form.values.get("supervisor"), by_provider)
    await save_schedule(context, schedule)


async def _skip(context: RequestContext, schedule: Schedule, row: PastedRow) -> Response:
    """Pass over a patient who was not searched yet, or take that back."""
    is_undone = context.posted.get("skip") == "undo"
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
        other_names=[name.model_dump(exclude_none=True) for name in row.other_names] or None,
        pause_at_limit=True,
    )
    if answer is None:
        if form.refusal and form.refusal.code in ("no_name", "not_a_birth_date"):  # Trying this row again is of no use.
            await continue_schedule(context, schedule, row.line, "error")
        return None
    outcome = read_queue_outcome(answer)
    if outcome == "deferred":
        schedule.paused_until = parse_result(answer, SealedResult).retry_at
        await save_schedule(context, schedule)
        return context.redirect("/schedule")
    next_step = await continue_schedule(context, schedule, row.line, outcome)
    return show_answer(context, answer, next_step=next_step, other_names=row.other_names)
