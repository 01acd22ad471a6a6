"""Find the next patient of a queue: the due reviews, the clinical alerts, or a pasted schedule (``_schedule_queue``).

A search can lead to further pages, such as a choice of patients. Their URLs name the queue, but never a patient, so the
place in a list is encrypted. Only the next patient's name is loaded, because loading a report would count as a
review. An ``outcome`` is that of a search, such as "complete", or else one from ``saved_schedule``.
"""

from dataclasses import replace
from typing import Any, Final, NamedTuple
from urllib.parse import urlencode

from pydantic import BaseModel, ValidationError

from frontends.patient_report.wording import readable
from frontends.portal.pages.clinicians._next_step import NextStep
from frontends.portal.pages.clinicians._schedule_queue import continue_schedule_in_url
from frontends.portal.request_context import RequestContext
from frontends.portal.saved_schedule import SKIPPED
from frontends.portal.sending import Refused
from messages.errors import Invalid, Transient
from messages.list import DueReview, ListedPatient, ListPage, ListRequested, RaisedAlert

LIST_NAMES: Final = {"reviews": "reviews_due", "alerts": "alerts"}
"""The back end's list behind each page."""
_TITLES: Final = {"reviews": "Reviews due", "alerts": "Clinical alerts"}


class Place(BaseModel):
    """The row of a list at which the user is. A list of alerts can have several rows for one patient."""

    patient_id: str = ""
    cursor: str | None = None
    """The list continues after this cursor, or else at its start."""
    viewed: frozenset[int] = frozenset()
    """The numbers, in the choice of patients, of the row's namesakes whose reports the user has seen."""


class _NextRow(NamedTuple):
    row: DueReview | RaisedAlert | None
    remaining_count: int | None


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


async def continue_queue(context: RequestContext, outcome: str, *, is_request_state: bool = False) -> NextStep | None:
    """Return the next step of the queue that the URL names, if any. ``outcome`` is the current search's, or its stored state."""
    parameters = context.request.query_params
    queue = parameters.get("queue", "")
    if queue in LIST_NAMES and "reviews" in context.user.rights:
        return await continue_list(context, queue, parameters.get("for") or None, outcome, read_place(context))
    if queue == "schedule":
        return await continue_schedule_in_url(context, outcome, is_request_state=is_request_state)
    return None


async def continue_list(
    context: RequestContext, queue: str, supervisor: str | None, outcome: str, place: Place | None = None
) -> NextStep:
    """Return the patient after a place in the due reviews, or in the alerts that have not been viewed."""
    place = place or Place()
    step = _start_list_step(context, queue, supervisor, place)
    # At the end of the list, a search leads back to the patients who were passed over. Skipping does not, so a run ends.
    may_wrap_around = outcome != SKIPPED and place.cursor is not None
    try:
        found = await _find_next_row(context, queue, supervisor, place)
        if found.row is None and may_wrap_around:
            found = await _find_next_row(context, queue, supervisor, Place(patient_id=place.patient_id))
    except Transient, Refused, Invalid:  # The review has been recorded, so the user must get the report in any case.
        return step
    if found.row is None:
        return replace(step, left=found.remaining_count)
    patient = found.row.patient
    return replace(
        step,
        left=found.remaining_count,
        name=f"{readable(patient.first_name)} {readable(patient.last_name)}",
        values=build_row_values(patient, found.row.cursor),
    )


async def count_current_row(context: RequestContext) -> int:
    """Return how many of the patients who are left belong to the row in the URL. Another namesake's report may not clear it."""
    parameters = context.request.query_params
    query: dict[str, Any] = {"list": LIST_NAMES.get(parameters["queue"]), "on_behalf_of": parameters.get("for") or None}
    try:
        page = await context.read(ListRequested, ListPage, **query, state="open", only=read_place(context).patient_id)
    except Transient, Refused, Invalid:  # The user must get the report in any case.
        return 0
    return page.total or 0


def _start_list_step(context: RequestContext, queue: str, supervisor: str | None, place: Place) -> NextStep:
    for_whom = {"for": supervisor} if supervisor else {}
    path = f"/{queue}?{urlencode(for_whom)}".rstrip("?")
    query = urlencode({"queue": queue, "place": context.secret.lock(place.model_dump_json())} | for_whom)
    return NextStep(title=_TITLES[queue], path=path, query=query)


async def _find_next_row(context: RequestContext, queue: str, supervisor: str | None, place: Place) -> _NextRow:
    """Return the first row after a place that shows another patient."""
    query: dict[str, Any] = {"list": LIST_NAMES[queue], "on_behalf_of": supervisor, "state": "open"}
    # Each patient on a page is logged as seen, and the first one usually is the one.
    page = await context.read(ListRequested, ListPage, **query, after=place.cursor, limit=1)
    while (row := _find_other_patient(page, place)) is None and page.next:
        page = await context.read(ListRequested, ListPage, **query, after=page.next, limit=None)
    return _NextRow(row, remaining_count=page.total)


def _find_other_patient(page: ListPage, place: Place) -> DueReview | RaisedAlert | None:
    for row in page.items:
        if isinstance(row, DueReview | RaisedAlert):
            is_hidden = not row.patient.date_of_birth
            if not is_hidden and row.patient.patient_id != place.patient_id:
                return row
    return None
