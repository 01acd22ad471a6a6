"""Find a prescriber's running treatments, and which of several namesakes a treatment or an alert concerns (rules 29, 105).

Namesakes are different people with the same name and birth date. Until an administrator separates them, they share the ID
under which treatments and alerts are stored. So their fills must show who is meant.
"""

from collections.abc import Iterable
from typing import Any

from handlers.context import HandlerContext
from handlers.patients.alerted_persons import find_alerted_person
from handlers.patients.persons import LoadedPatient
from handlers.patients.search import Search
from handlers.reviews.attribution import attribute_rows
from handlers.reviews.projection import read_patient_record
from store.reviews import treatments
from store.reviews.reviews import Numbers
from store.reviews.treatments import Treatment
from store.reviews.work_lists import Alert


async def load_running_treatments(
    context: HandlerContext[Any], patient_ids: Iterable[str], numbers: Numbers
) -> list[Treatment]:
    """Return this prescriber's treatments of these patients that have not ended."""
    today = context.today.isoformat()
    pairs = {(patient_id, number): today for patient_id in patient_ids for number in numbers}
    return await treatments.load_by_pairs(context.tx, since=pairs) if pairs else []


async def find_own_namesakes(
    context: HandlerContext[Any], search: Search, shared_id: str, numbers: Numbers
) -> set[str]:
    """Return which of the namesakes under one ID have this prescriber's fills. If a treatment is running, only its fills count.

    The result is empty if the fills single out nobody, because there are no namesakes or none of them has any.
    """
    namesakes = list_namesakes(search, shared_id)
    running = await load_running_treatments(context, [shared_id], numbers) if namesakes else ()
    since = min((treatment.began_on for treatment in running), default="")
    selected = set()
    for person in namesakes:
        rows = [entry.row for entry in person.entries]
        fills = await attribute_rows(context.tx, [read_patient_record(row) for row in rows], rows)
        if any(fill.prescriber in numbers and fill.filled_on >= since for fill in fills):
            selected.add(person.patient_id)
    return selected


def find_alerted_namesake(search: Search, alert: Alert) -> set[str]:
    """Return which of the namesakes under an alert's ID it concerns, or nothing if there are none or that is unknown."""
    person = find_alerted_person(list_namesakes(search, alert.patient_id), alert.fill)
    return {person.patient_id} if person else set()


def list_namesakes(search: Search, shared_id: str) -> list[LoadedPatient]:
    """Return the people who share an ID, or nothing if it is one person's."""
    people = [person for person in search.known.values() if person.decided_id == shared_id and not person.is_animal]
    return people if len(people) > 1 else []
