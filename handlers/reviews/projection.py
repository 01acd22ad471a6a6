"""Keep treatments, missed reviews and clinical alerts up to date with the records and reviews (rules 29, 51–56).

A new record is added to the courses of treatment that it touches. A review is added to those that it falls into. Nothing older
is read. If a record was changed, its patient is marked and counted again since that day. If patients were merged or told apart,
or if the policy or the drugs changed, they are counted again from all their records. Each way gives the same rows.

Counting only reads. ``Counted`` has the result, and ``write`` stores it. So nobody waits while a patient with thousands of
records is counted.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date

from handlers.patients.keys import Person, is_animal, patient_key
from handlers.patients.lookup import PatientLookup, concerned_by
from handlers.program.dates import earliest_days
from handlers.program.policy import Policy
from handlers.reviews.clinical_alerts import switched_on
from handlers.reviews.schedules import Supplied, with_schedules
from handlers.reviews.threshold_crossings import crossings_with_bases, find_recount_days, rules_of
from handlers.reviews.treatments import course_of, join, plus, with_reviews
from store.contract import Row, Transaction
from store.patients import alerts, patients, proposals
from store.patients.alerts import Basis, Crossing
from store.reviews import projection_progress, reviews, treatments
from store.reviews.reviews import Review
from store.reviews.treatments import Mark, PatientRecord, RecordKey, Treatment, duty_of, month_of

Pair = tuple[str, str]
"""A patient and a prescriber."""
Reviewed = dict[Pair, set[str]]
"""The days on which a prescriber, or a delegate for that prescriber, reviewed a patient (rule 56)."""


def numbers_of(policy: Policy) -> str:
    """Return the policy's numbers that the rows depend on, as text. If it changes, every patient is counted again."""
    return rules_of(policy) + str(policy.begins_on or "") + policy.model_dump_json(
        include={
            "review_supply_days_max", "review_window_days", "review_days", "review_days_schedule_v", "review_reminder_days",
            "treatment_gap_days", "treatment_prolonged_days", "alert_window_days", "alert_prescribers", "alert_dispensers",
            "alert_opioid_with_benzodiazepine", "alert_daily_mme",
        }
    )  # fmt: skip


@dataclass(frozen=True, slots=True)
class Counted:
    """The result of counting some patients."""

    before: Collection[Treatment]
    after: Collection[Treatment]
    marks: Mapping[str, str] = field(default_factory=dict)
    """Patients who must be counted again, each since a day."""
    alerts_since: Mapping[str, str] = field(default_factory=dict)
    """The day from which each patient's alerts are replaced."""
    alerts: Sequence[Crossing] = ()
    bases: Mapping[Crossing, Basis] = field(default_factory=dict)


async def write(tx: Transaction, counted: Counted, *, today: date) -> None:
    """Store the result. Only the differences are written."""
    await treatments.replace(tx, counted.before, counted.after)
    await treatments.mark_since(tx, counted.marks)
    if counted.alerts_since:
        await alerts.replace_crossings(tx, counted.alerts_since, counted.alerts, noticed_on=today, bases=counted.bases)


def record_in(row: Row) -> PatientRecord:
    """Return a stored record under its patient. The row begins with the columns of the query ``stream.changed``."""
    (
        dispenser, number, filled_on, fill_number, quantity, partial_fill, last_name, first_name, born_on, gender, zip_code,
        species, dea, npi, written_on, days_supply, product_id, ingredients, marks,
    ) = row[:19]  # fmt: skip
    return PatientRecord(
        month_of(filled_on),
        patient_key(Person(last_name, first_name, born_on, gender, zip_code, species)),
        filled_on,
        dispenser,
        number,
        fill_number,
        quantity,
        partial_fill,
        zip_code,
        dea.strip().upper() or npi.strip(),
        min(written_on, filled_on),  # a date behind that of the fill is a mistake
        days_supply,
        ingredients or product_id,
        duty_of(marks, is_animal=is_animal(species)),
    )


async def count_new(
    tx: Transaction, records: Sequence[PatientRecord], found: Sequence[Review], policy: Policy
) -> Counted:
    """Add new records and reviews to the courses that they touch.

    A patient whose other records are needed is only marked: after a merge, if persons share the key, and for clinical alerts.
    """
    marks: dict[str, str] = {}
    reviewed_keys = {one.patient_key for one in found}
    shared = await patients.merged_or_told_apart(tx, reviewed_keys | {one.patient_key for one in records})
    has_alerts = any(switched_on(policy))
    if shared or has_alerts:
        marks = _first_days(one for one in records if has_alerts or one.patient_key in shared)
        marks |= dict.fromkeys(reviewed_keys & shared, "")
    supplied = await with_schedules(tx, ((one.patient_key, one) for one in records if one.patient_key not in marks))
    new = [one for one in found if one.patient_key not in shared]
    since = earliest_days(
        [((patient, record.prescriber), record.filled_on) for patient, record, _ in supplied]
        + [((one.patient_key, number), one.reviewed_on) for one in new for number in one.numbers]
    )
    stored = await reviews.since(tx, _reviews_count_from(supplied, policy))
    reviewed = _by_pair((one.patient_key, one) for one in (*new, *stored))
    before = await treatments.of_pairs(tx, since)
    return Counted(before, _courses(before, supplied, reviewed, policy), marks)


async def write_new(
    tx: Transaction,
    records: Sequence[PatientRecord],
    found: Iterable[Review],
    counted: Counted,
    *,
    today: date,
    may_exist: bool,
) -> None:
    """Store new records, and what was counted with them."""
    if await treatments.add_records(tx, records, may_exist=may_exist):
        await write(tx, counted, today=today)
    else:  # a process died after it had stored some of them
        await treatments.mark(tx, {*(one.patient_key for one in records), *(one.patient_key for one in found)})


async def write_changed(tx: Transaction, changed: Mapping[RecordKey, PatientRecord | None]) -> None:
    """Replace records that were revised or voided, and mark their patients since the first day that changed."""
    earlier = [record_in(row) for row in await projection_progress.versions(tx, changed)]
    present = [record for record in changed.values() if record is not None]
    await treatments.drop_records(tx, [*earlier, *present])
    await treatments.add_records(tx, present)
    await treatments.mark_since(tx, _first_days([*earlier, *present]))


def _first_days(records: Iterable[PatientRecord]) -> dict[str, str]:
    """Return the first date written of each patient key."""
    return earliest_days((record.patient_key, record.written_on) for record in records)


async def count_marked(tx: Transaction, marks: Iterable[Mark], policy: Policy) -> Counted:
    """Count patients again, each since the day of the mark. Courses that ended before that day stay."""
    whose, days, linked = await _concerned(tx, {one.patient_key: one.since_on for one in marks}, policy)
    before = await treatments.of_patients(tx, days)
    begins: dict[Pair, str] = {}
    earliest = dict(days)
    for course in before:
        if course.ends_on >= days[course.patient_id]:
            begins[course[:2]] = min(begins.get(course[:2], days[course.patient_id]), course.began_on)
            earliest[course.patient_id] = min(earliest[course.patient_id], course.began_on)
    months = {key: month_of(day) for key, day in whose.by_key(earliest).items()}
    records = await treatments.records_since(tx, months) if months else ()
    owned = ((patient, one) for one in records if (patient := whose.owner_of(one)) is not None)
    supplied = await with_schedules(tx, owned)
    counted = [one for one in supplied if one[1].filled_on >= begins.get((one[0], one[1].prescriber), days[one[0]])]
    found = await reviews.since(tx, whose.by_key(_reviews_count_from(counted, policy)))
    reviewed = _by_pair((patient, review) for review in found for patient in whose.reviewed_patients(review))
    after = _courses((), counted, reviewed, policy)
    after += [one for one in before if one.ends_on < days[one.patient_id]]
    alerts_since = await find_recount_days(tx, days, policy, linked)
    bases = await crossings_with_bases(tx, whose, alerts_since, before, policy, linked)
    return Counted(before, after, alerts_since=alerts_since, alerts=[*bases], bases=bases)


async def _concerned(
    tx: Transaction, marked: dict[str, str], policy: Policy
) -> tuple[PatientLookup, Mapping[str, str], set[str]]:
    """Return the patients to count, the day of each, and those who may be one person with another of them.

    A fill under one key may change the alerts under another. So patients whose merging is proposed are counted together.
    """
    while True:
        whose = await concerned_by(tx, marked)
        days = whose.since(marked)
        pairs = await proposals.open_pairs(tx, days) if any(switched_on(policy)) else set()
        shared = earliest_days(
            (patient, days[other]) for pair in pairs for patient in pair for other in pair if other in days
        )
        wider = earliest_days([*marked.items(), *shared.items()])
        if wider == marked or shared.items() <= days.items():
            return whose, days, shared.keys() & days.keys()
        marked = wider


def _courses(
    before: Iterable[Treatment], supplied: Iterable[Supplied], reviewed: Reviewed, policy: Policy
) -> list[Treatment]:
    """Join the courses and the new supplies of each patient and prescriber."""
    by_pair: dict[Pair, list[Treatment]] = defaultdict(list)
    for course in before:
        by_pair[course[:2]].append(course)
    for patient, record, schedule in supplied:
        by_pair[patient, record.prescriber].append(course_of(patient, record, schedule, policy))
    return [
        with_reviews(course, reviewed.get(pair, ()), policy) for pair, some in by_pair.items() for course in join(some)
    ]


def _reviews_count_from(supplied: Iterable[Supplied], policy: Policy) -> dict[str, str]:
    """Return for each patient the first day on which a review may count for these records."""
    window = -policy.review_window_days
    return earliest_days([(patient, plus(record.written_on, window)) for patient, record, _ in supplied])


def _by_pair(found: Iterable[tuple[str, Review]]) -> Reviewed:
    days: Reviewed = defaultdict(set)
    for patient, review in found:
        for number in review.numbers:
            days[patient, number].add(review.reviewed_on)
    return days
