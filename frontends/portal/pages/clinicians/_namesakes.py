"""Lead a prescriber to each of the patients who share one row of the due reviews or clinical alerts (rule 105).

Suppose that a prescriber has two patients named Ana Rivera with the same date of birth. The list has one row for both,
and the first report may remove it. "Next patient" therefore leads to the other Ana Rivera before it moves on.
"""

from collections.abc import Collection
from dataclasses import replace

from frontends.patient_report.wording import patient_name
from frontends.portal.pages.clinicians._next_step import NextStep
from frontends.portal.pages.clinicians.queues import build_row_values, count_current_row, read_place
from frontends.portal.request_context import RequestContext
from messages.history_report import ListedPerson, ListedRequest
from messages.list import ListedPatient


def list_unviewed_namesakes(
    context: RequestContext, request: ListedRequest, chosen: Collection[int] = ()
) -> list[ListedPerson]:
    """Return the row's patients whose reports the user has neither seen before nor ``chosen`` now."""
    place = read_place(context)
    is_search_for_listed_row = bool(place.patient_id and request.is_required)
    if not is_search_for_listed_row or request.state != "choose":
        return []
    viewed = place.viewed.union(chosen)
    return [person for person in request.persons or () if person.no not in viewed]


async def offer_namesake(
    context: RequestContext, step: NextStep, request: ListedRequest, chosen: Collection[int]
) -> NextStep:
    """Return a step to the same row again if it has another namesake, or else the given step."""
    namesakes = list_unviewed_namesakes(context, request, chosen)
    if not namesakes:
        return step
    place = read_place(context)
    person = namesakes[0]
    patient = ListedPatient(
        patient_id=place.patient_id,
        first_name=person.first_name,
        last_name=person.last_name,
        date_of_birth=person.date_of_birth,
    )
    viewed = " ".join(str(number) for number in sorted(place.viewed.union(chosen)))
    return replace(
        step,
        left=len(namesakes) + (step.left - await count_current_row(context) if step.left else 0),
        name=patient_name(person),
        values=build_row_values(patient, place.cursor) | {"viewed": viewed},
        note="Another patient with this name and date of birth shares this reminder.",
    )
