"""Record the outcome of a search from a pasted schedule, and find the schedule's next patient."""

from dataclasses import replace
from urllib.parse import urlencode

from frontends.patient_report.wording import readable
from frontends.portal.pages.clinicians._next_step import NextStep
from frontends.portal.request_context import RequestContext
from frontends.portal.saved_schedule import REQUEST_STATES, SKIPPED, Schedule, load_schedule, save_schedule


async def continue_schedule_in_url(context: RequestContext, outcome: str, *, is_request_state: bool) -> NextStep | None:
    """Return the step after the row that the URL names, or None if its list is no longer being worked through."""
    parameters = context.request.query_params
    schedule = await load_schedule(context)
    if schedule is None or not schedule.is_confirmed:
        return None
    row = schedule.find_current_row(parameters.get("list"), parameters.get("line"))
    if row is None:
        return None
    # A row has no outcome if it was corrected or given another supervisor after this search.
    recorded = schedule.outcomes.get(row.line)
    if recorded is None or recorded == SKIPPED:
        return find_schedule_step(schedule, after_line=row.line, query=context.request.url.query)
    # A request's page knows only its state, and not whether the reply had a warning or a caution.
    is_unchanged = is_request_state and REQUEST_STATES.get(recorded) == outcome
    return await continue_schedule(context, schedule, row.line, recorded if is_unchanged else outcome)


async def continue_schedule(context: RequestContext, schedule: Schedule, line: int, outcome: str) -> NextStep:
    """Record the outcome of the search for one line, and return the patient after it."""
    schedule.outcomes[line] = outcome
    schedule.last_line = line
    await save_schedule(context, schedule)
    query = urlencode({"queue": "schedule", "list": schedule.list_id, "line": line})
    return find_schedule_step(schedule, after_line=line, query=query)


def find_schedule_step(schedule: Schedule, *, after_line: int = 0, query: str = "") -> NextStep:
    """Return the first patient of a pasted list who was not searched yet."""
    remaining = schedule.list_remaining(after_line)
    step = NextStep(title="Schedule", path="/schedule", query=query, left=len(remaining))
    patient = remaining[0].patient if remaining else None
    if patient is None:
        return step
    return replace(
        step,
        name=f"{readable(patient.first_name)} {readable(patient.last_name)}",
        values={"list": schedule.list_id, "line": remaining[0].line},
    )
