"""Store that a report or a search counts as a prescriber's review, and choose the keys for which it counts (rules 105, 106)."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from handlers.context import HandlerContext
from handlers.history.disclosure.permission import Asker
from handlers.history.disclosure.review_status import is_current_period, is_for_prescriber
from handlers.patients.keys import Person, patient_key, split_patient_id
from handlers.reviews.reviews import key_without_sex
from messages.history import Criteria
from messages.history_report import ListedPerson, ReportedPatient
from store.reviews import reviews


async def record_review(
    context: HandlerContext[Any], asker: Asker, patient_ids: Iterable[str], *, also_key: str = ""
) -> None:
    """Store that the prescriber, or a delegate for the prescriber, reviewed these patients (rules 105, 106).

    ``also_key`` is another patient key for which the review counts. Nothing is stored for a period in the past.
    """
    if not is_current_period(asker.period, context.today):
        return
    numbers = await asker.load_numbers(context.tx)
    # The "treating" audience is prescribers, pharmacists and their delegates.
    if asker.audience != "treating" or not (any(numbers) or await is_for_prescriber(context, asker)):
        return
    for patient_id in patient_ids:
        key, suffix = split_patient_id(patient_id)
        await reviews.insert(
            context.tx,
            key,
            part=suffix,
            reviewer_id=asker.actor.account_id,
            prescriber_id=asker.actor.acts_for,
            numbers=numbers,
            reviewed_on=context.today,
            reviewed_at=context.now,
            seq=context.seq,
            also_key=also_key,
        )


def choose_additional_review_key(patient: ReportedPatient | None, similar: Sequence[ListedPerson]) -> str:
    """Return the key of the records that lack the patient's sex, or an empty text if they may be another person's."""
    # A person's ``likeness`` says how sure the match is: "weak", "probable" or "same".
    has_close_match = any(person.likeness != "weak" for person in similar)
    if patient is None or patient.animal_name is not None or has_close_match:
        return ""
    key = key_without_sex(_build_person(patient, patient.zip))
    # The key may be that of a weak match, for example one that an administrator has declined.
    is_another_persons = any(patient_key(_build_person(person, patient.zip)) == key for person in similar)
    return "" if is_another_persons else key


def _build_person(person: ReportedPatient | ListedPerson, zip_code: str) -> Person:
    return Person(person.last_name, person.first_name, person.date_of_birth.isoformat(), person.gender, zip_code)


def keys_without_fills(patient: Criteria) -> list[str]:
    """Return the keys under which this person's first fill may be reported, so that a review counts in advance (rule 106)."""
    sexes: list[str]
    if patient.gender in ("F", "M"):
        sexes = [patient.gender]
    elif patient.zip:  # In the key of a patient of unknown sex, the ZIP code replaces the sex.
        sexes = ["F", "M", "U"]
    else:
        sexes = ["F", "M"]
    born_on = patient.date_of_birth.isoformat()
    return [
        patient_key(Person(patient.last_name, patient.first_name, born_on, sex, patient.zip or "")) for sex in sexes
    ]
