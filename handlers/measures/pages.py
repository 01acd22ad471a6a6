"""Read whole patients for a quarter, a page at a time: their records, their drugs, and the reviews that they needed."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from handlers.measures.fills import Duty
from handlers.measures.patients import NEW_AFTER_DAYS
from handlers.measures.quarters import Quarter
from handlers.patients.lookup import PatientLookup, concerned_by
from handlers.program.policy import Policy
from handlers.reviews.attribution import attribute_by_npi
from handlers.reviews.schedules import with_schedules
from handlers.reviews.supply import REACH_DAYS
from handlers.reviews.treatments import DAY, course_of, plus, with_reviews
from store.contract import Transaction
from store.dispensing import drugs
from store.dispensing.drugs import Knowledge
from store.measures import reading
from store.measures.reading import Stored, Window
from store.patients import patients
from store.reviews import reviews, treatments
from store.reviews.treatments import RecordKey, month_of

_MONTH_RECORDS: Final = 300
"""A page has so many records of each month, and so about 2,000 that count."""

_ByPatient = Mapping[str, Sequence[Stored]]


@dataclass(frozen=True, slots=True)
class Page:
    """The records of some patients. ``end`` is the first patient key of the next page."""

    patients: Sequence[Sequence[Stored]]
    known: Knowledge
    duties: Mapping[RecordKey, Duty]
    end: str


def reach_of(quarter: Quarter) -> date:
    """Return the first day of a fill that is read for a quarter."""
    return quarter.first_on - DAY * REACH_DAYS


async def window_of(tx: Transaction, quarter: Quarter) -> Window:
    """Return what is read: all fills of this quarter and the one before, and older ones that may reach the days that count."""
    looks_back_to = quarter.first_on - DAY * NEW_AFTER_DAYS
    days_by_month = {}
    for month in await treatments.months(tx):
        if month >= month_of(quarter.previous.first_on.isoformat()):
            days_by_month[month] = 0
        elif month >= month_of(reach_of(quarter).isoformat()):
            year, number = divmod(month, 100)
            days_by_month[month] = (looks_back_to - date(year + number // 12, number % 12 + 1, 1)).days
    return Window(quarter.first_on, quarter.last_on, days_by_month)


async def read_page(tx: Transaction, window: Window, first: str, policy: Policy) -> Page:
    """Return the patients from a key on. One who has several keys is on the page of the first that has records."""
    end = await reading.page_end(tx, window, first, limit=_MONTH_RECORDS)
    records = await _read_records(tx, window, {first: end})
    keys = {stored.record.patient_key for stored in records}
    shared = await patients.merged_or_told_apart(tx, keys)
    alone = PatientLookup.each_alone(keys - shared)
    groups = [(alone, _by_patient(alone, records))]
    if shared:
        whose = await concerned_by(tx, shared)
        found = _by_patient(whose, await _read_records(tx, window, {key: f"{key}0" for key in whose.keys}))
        first_keys = {patient: min(stored.record.patient_key for stored in own) for patient, own in found.items()}
        groups.append((whose, {patient: own for patient, own in found.items() if first_keys[patient] in shared}))
    duties: dict[RecordKey, Duty] = {}
    for lookup, by_patient in groups:
        duties |= await _duties(tx, lookup, by_patient, window, policy)
    everyone = [own for _, by_patient in groups for own in by_patient.values()]
    products = {product for own in everyone for stored in own for product in stored.record.products}
    return Page(everyone, await drugs.knowledge_of(tx, products), duties, end)


async def _read_records(tx: Transaction, window: Window, ranges: Mapping[str, str]) -> list[Stored]:
    """Return the records in ranges of patient keys. One that is an account's by NPI has that account's number (rule 21)."""
    stored_records = await reading.records(tx, window, ranges)
    records = await attribute_by_npi(tx, [stored.record for stored in stored_records])
    return [stored._replace(record=record) for stored, record in zip(stored_records, records, strict=True)]


def _by_patient(whose: PatientLookup, records: Iterable[Stored]) -> _ByPatient:
    by_patient = defaultdict(list)
    for stored in records:
        if patient := whose.owner_of(stored.record):
            by_patient[patient].append(stored)
    return by_patient


async def _duties(
    tx: Transaction, whose: PatientLookup, by_patient: _ByPatient, window: Window, policy: Policy
) -> dict[RecordKey, Duty]:
    """Judge the scheduled records as the projection does, but on the reviews as they are now, which it may not have read."""
    first_on, last_on = window.first_on.isoformat(), window.last_on.isoformat()
    records = ((patient, stored.record) for patient, own in by_patient.items() for stored in own)
    scheduled = await with_schedules(tx, (owned for owned in records if owned[1].filled_on >= first_on))
    since = {patient: plus(first_on, -policy.review_window_days) for patient, _, _ in scheduled}
    reviewed = defaultdict(set)
    for review in await reviews.since(tx, whose.by_key(since)):
        for patient in whose.reviewed_patients(review):
            for number in review.numbers:
                reviewed[patient, number].add(review.reviewed_on)
    duties = {}
    for patient, record, schedule in scheduled:
        course, days = course_of(patient, record, schedule, policy), reviewed.get((patient, record.prescriber))
        duties[record.key] = Duty(
            needs_review=bool(record.prescriber) and first_on <= course.missed <= last_on,
            is_reviewed=days is not None and not with_reviews(course, days, policy).missed,
        )
    return duties
