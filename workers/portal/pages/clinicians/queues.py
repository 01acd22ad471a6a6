"""Find the next patient of a queue: the due reviews, the clinical alerts, or a pasted schedule.

A search can lead to further pages, such as a choice of patients. Their URLs name the queue, but never a patient, so the
place in a list is encrypted. Only the next patient's name is loaded, because loading a report would count as a
review.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final
from urllib.parse import urlencode

from pydantic import BaseModel, ValidationError

from messages.errors import Invalid, Transient
from messages.history_report import ListedPerson, ListedRequest
from messages.list import DueReview, ListedPatient, ListPage, ListRequested, RaisedAlert
from workers.patient_report.wording import patient_name, readable
from workers.portal.forms import Form
from workers.portal.request_context import RequestContext
from workers.portal.saved_schedule import SKIPPED, WARNED, Schedule, load_schedule, save_schedule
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
    note: str = ""
    """Why this patient is next, if that is not obvious."""


class Place(BaseModel):
    """The row of a list at which the user is. A list of alerts can have several rows for one patient."""

    patient_id: str = ""
    cursor: str | None = None
    viewed: frozenset[int] = frozenset()
    """The numbers, in the choice of patients, of the row's namesakes whose reports the user has seen."""


def read_posted_place(context: RequestContext) -> Place:
    """Return the place of the row whose button was posted."""
    viewed = [int(text) for text in context.posted.get("viewed").split() if text.isdecimal() and len(text) < 4]
    cursor = context.posted.get("cursor") or None
    return Place(patient_id=context.posted.get("patient_id"), cursor=cursor, viewed=frozenset(viewed))


def read_place(context: RequestContext) -> Place:
    """Return the place in the URL, or the start of the list if the URL is from another session."""
    try:
        return Place.model_validate_json(context.secret.unlock(context.request.query_params.get("place", "")))
    except ValidationError:
        return Place()


def explain_lost_click(form: Form) -> None:
    """Replace the advice to review one's entries for a queue's button that was clicked after the session had ended."""
    if form.errors and not form.is_posted:
        form.errors = {"": "Your session had ended, so your last click had no effect. You can continue below."}


def build_row_values(patient: ListedPatient, cursor: str | None = None) -> dict[str, object]:
    """Return the hidden inputs of a button that opens a listed patient's report."""
    return {
        "patient_id": patient.patient_id,
        # A search needs both names, but an imported fill may lack one. FNU and LNU mean that the name is unknown.
        "patient.first_name": patient.first_name or "FNU",
        "patient.last_name": patient.last_name or "LNU",
        "patient.date_of_birth": patient.date_of_birth,
        "cursor": cursor,
    }


async def continue_queue(context: RequestContext, outcome: str) -> NextStep | None:
    """Return the next step of the queue that the URL names, if any. ``outcome`` is that of the current search."""
    parameters = context.request.query_params
    queue = parameters.get("queue", "")
    if queue in LIST_NAMES and "reviews" in context.user.rights:
        return await continue_list(context, queue, parameters.get("for") or None, outcome, read_place(context))
    if queue == "schedule" and (schedule := await load_schedule(context)):
        row = schedule.find_row(parameters.get("line"))
        is_current = schedule.list_id == parameters.get("list") and schedule.stage == "patients"
        if row is not None and is_current and schedule.is_confirmed:
            # A row has no outcome if it was corrected or given another supervisor after this search.
            if schedule.outcomes.get(row.line, SKIPPED) == SKIPPED:
                return find_schedule_step(schedule, after_line=row.line, query=context.request.url.query)
            return await continue_schedule(context, schedule, row.line, outcome)
    return None


async def continue_list(
    context: RequestContext, queue: str, supervisor: str | None, outcome: str, place: Place | None = None
) -> NextStep:
    """Return the patient after a place in the due reviews, or in the alerts that have not been viewed.

    At the end of the list, a search leads back to the patients who were passed over. Skipping does not, so a run ends.
    """
    place = place or Place()
    step = _start_list_step(context, queue, supervisor, place)
    cursors = dict.fromkeys([place.cursor] if outcome == SKIPPED else [place.cursor, None])
    with suppress(
        Transient, Refused, Invalid
    ):  # The review has been recorded, so the user must get the report in any case.
        for cursor in cursors:
            total, row = await _find_named_row(context, LIST_NAMES[queue], supervisor, cursor, place.patient_id)
            if row is not None:
                name = f"{readable(row.patient.first_name)} {readable(row.patient.last_name)}"
                return replace(step, left=total, name=name, values=build_row_values(row.patient, row.cursor))
        return replace(step, left=total)
    return step


def _start_list_step(context: RequestContext, queue: str, supervisor: str | None, place: Place) -> NextStep:
    for_whom = {"for": supervisor} if supervisor else {}
    path = f"/{queue}?{urlencode(for_whom)}".rstrip("?")
    query = urlencode({"queue": queue, "place": context.secret.lock(place.model_dump_json())} | for_whom)
    return NextStep(_TITLES[queue], path, query)


async def _find_named_row(
    context: RequestContext, list_name: str, supervisor: str | None, after: str | None, current_id: str
) -> tuple[int | None, DueReview | RaisedAlert | None]:
    """Return the number of patients left, and the first row after a cursor that shows another patient's name."""
    limit: int | None = 1  # Each patient on a page is logged as seen, and the first one usually is the one.
    while True:
        page = await context.read(
            ListRequested, ListPage, list=list_name, on_behalf_of=supervisor, state="open", after=after, limit=limit
        )
        rows = [item for item in page.items if isinstance(item, DueReview | RaisedAlert)]
        named = next((row for row in rows if row.patient.date_of_birth and row.patient.patient_id != current_id), None)
        if named or not page.next:
            return page.total, named
        after, limit = page.next, None


def list_unviewed_namesakes(
    context: RequestContext, request: ListedRequest, chosen: Collection[int] = ()
) -> list[ListedPerson]:
    """Return the prescriber's patients who share a list's row, and whose reports the user has not seen (rule 105)."""
    place = read_place(context)
    if not (place.patient_id and request.is_required and request.state == "choose"):
        return []
    return [person for person in request.persons or () if person.no not in {*place.viewed, *chosen}]


def offer_namesake(
    context: RequestContext, step: NextStep, request: ListedRequest, chosen: Collection[int]
) -> NextStep:
    """Return a step to the same row again if it has another namesake, because the first report has cleared the row."""
    namesakes = list_unviewed_namesakes(context, request, chosen)
    if not namesakes:
        return step
    place, person = read_place(context), namesakes[0]
    patient = ListedPatient(
        patient_id=place.patient_id,
        first_name=person.first_name,
        last_name=person.last_name,
        date_of_birth=person.date_of_birth,
    )
    viewed = " ".join(map(str, sorted({*place.viewed, *chosen})))
    return replace(
        step,
        left=(step.left or 0) + len(namesakes),
        name=patient_name(person),
        values=build_row_values(patient, place.cursor) | {"viewed": viewed},
        note="Another patient with this name and date of birth shares this reminder, which is now cleared.",
    )


async def continue_schedule(context: RequestContext, schedule: Schedule, line: int, outcome: str) -> NextStep:
    """Note the outcome of the search for one line, and return the patient after it."""
    # A request's page knows only that the report is complete, and not that it has a warning.
    if (schedule.outcomes.get(line), outcome) != (WARNED, "complete"):
        schedule.outcomes[line] = outcome
    schedule.last_line = line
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
