"""Find the next patient of a queue: the due reviews, the clinical alerts, or a pasted schedule.

A search can lead to further pages, such as a choice of patients. Their URLs name the queue, but never a patient. Only the
next patient's name is loaded, because loading a report would count as a review.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import urlencode

from messages.errors import Transient
from messages.list import DueReview, ListedPatient, ListPage, ListRequested, RaisedAlert
from workers.patient_report.wording import readable
from workers.portal.request_context import RequestContext
from workers.portal.saved_schedule import Schedule, load_schedule, save_schedule
from workers.portal.sending import Refused

LIST_NAMES: Final = {"reviews": "reviews_due", "alerts": "alerts"}
"""The back end's list behind each page."""
_TITLES: Final = {"reviews": "Reviews due", "alerts": "Clinical alerts", "schedule": "Schedule"}


@dataclass(frozen=True, slots=True)
class NextStep:
    """What a page offers after one patient of a queue."""

    title: str
    path: str
    """The queue's own page, to which the button is posted."""
    query: str = ""
    """The query that keeps the user in the queue on the pages of a request."""
    left: int | None = None
    """How many patients are left, or None if that is unknown."""
    name: str = ""
    values: Mapping[str, object] = field(default_factory=dict)
    """The hidden inputs of the button. They name the patient, so that a double click cannot skip anyone."""


def build_row_values(patient: ListedPatient) -> dict[str, object]:
    """Return the hidden inputs of a button that opens a listed patient's report."""
    return {
        "patient_id": patient.patient_id,
        "patient.first_name": patient.first_name,
        "patient.last_name": patient.last_name,
        "patient.date_of_birth": patient.date_of_birth,
    }


async def continue_queue(context: RequestContext, outcome: str) -> NextStep | None:
    """Return the next step of the queue that the URL names, if any. ``outcome`` is that of the current search."""
    parameters = context.request.query_params
    queue = parameters.get("queue", "")
    if queue in LIST_NAMES and "reviews" in context.user.rights:
        return await continue_list(context, queue, parameters.get("for") or None, outcome)
    if queue == "schedule" and (schedule := await load_schedule(context)):
        line = next((row.line for row in schedule.rows if str(row.line) == parameters.get("line")), None)
        if line is not None and schedule.list_id == parameters.get("list"):
            return await continue_schedule(context, schedule, line, outcome)
    return None


async def continue_list(context: RequestContext, queue: str, supervisor: str | None, outcome: str) -> NextStep:
    """Return the most urgent patient of the due reviews or of the alerts that have not been viewed."""
    for_whom = {"for": supervisor} if supervisor else {}
    title = _TITLES[queue]
    path = f"/{queue}?{urlencode(for_whom)}".rstrip("?")
    query = urlencode({"queue": queue} | for_whom)
    if outcome == "complete":  # Otherwise the current patient is still the next one.
        with suppress(Transient, Refused):  # The review has been recorded, so the user must get the report in any case.
            total, patient = await _find_first_named(context, LIST_NAMES[queue], supervisor)
            if patient is None:
                return NextStep(title, path, query, left=total)
            name = f"{readable(patient.first_name)} {readable(patient.last_name)}"
            return NextStep(title, path, query, total, name, build_row_values(patient))
    return NextStep(title, path, query)


async def _find_first_named(
    context: RequestContext, list_name: str, supervisor: str | None
) -> tuple[int | None, ListedPatient | None]:
    """Return the number of patients left, and the first one whose name is not hidden."""
    after = None
    while True:
        limit = None if after else 1  # Each patient on a page is logged as seen, and the first one usually has a name.
        page = await context.read(
            ListRequested, ListPage, list=list_name, on_behalf_of=supervisor, state="open", after=after, limit=limit
        )
        patients = [item.patient for item in page.items if isinstance(item, DueReview | RaisedAlert)]
        named = next((patient for patient in patients if patient.date_of_birth), None)
        if named or not page.next:
            return page.total, named
        after = page.next


async def continue_schedule(context: RequestContext, schedule: Schedule, line: int, outcome: str) -> NextStep:
    """Note the outcome of the search for one line, and return the patient after it."""
    schedule.outcomes[line] = outcome
    await save_schedule(context, schedule)
    query = urlencode({"queue": "schedule", "list": schedule.list_id, "line": line})
    return find_schedule_step(schedule, after_line=line, query=query)


def find_schedule_step(schedule: Schedule, *, after_line: int = 0, query: str = "") -> NextStep:
    """Return the first patient of a pasted list who was not searched yet."""
    remaining = schedule.list_remaining(after_line)
    patient = remaining[0].patient if remaining else None
    if patient is None:
        return NextStep(_TITLES["schedule"], "/schedule", query, left=0)
    name = f"{readable(patient.first_name)} {readable(patient.last_name)}"
    values = {"list": schedule.list_id, "line": remaining[0].line}
    return NextStep(_TITLES["schedule"], "/schedule", query, len(remaining), name, values)
