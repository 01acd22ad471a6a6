"""Count patients as ``projection.py`` does, and then withhold the missed reviews that would be unjust (rules 51 and 107).

Those are the ones from before a stricter rule's date, and the ones that a search under a similar name excuses. An excuse
depends on the records and reviews under both names, so a change under either has the patient recounted from the first record.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import date

from handlers.patients.keys import KEY_DIGITS
from handlers.program.policy import Policy
from handlers.reviews.excuses import load_excusing_days
from handlers.reviews.projection import CountResult, build_policy_fingerprint, count_new, recount_marked_patients
from handlers.reviews.rule_start import apply_rule_start, find_rule_start
from handlers.reviews.treatments import apply_reviews
from store.contract import Transaction
from store.patients import similar_names
from store.reviews.reviews import Review
from store.reviews.treatments import PatientRecord, RecountMark, Treatment


def build_current_fingerprint(policy: Policy, today: date) -> str:
    """Return the fingerprint of the policy that is in force today. It changes when a stricter rule's date arrives."""
    return build_policy_fingerprint(policy) + str(find_rule_start(policy, today) or "")


async def count_new_records(
    tx: Transaction, records: Sequence[PatientRecord], found: Sequence[Review], policy: Policy, today: date
) -> CountResult:
    """Count new records and reviews, and mark the patients whose excuses they may change."""
    counted = await count_new(tx, records, found, policy)
    changed_keys = {record.patient_key for record in records} | {review.patient_key for review in found}
    linked_keys = await similar_names.find_affected_keys(tx, changed_keys)
    marks = {**counted.marks, **dict.fromkeys(linked_keys, "")}
    return replace(counted, after=_start_rule(counted.after, policy, today), marks=marks)


async def recount_patients(tx: Transaction, marks: Sequence[RecountMark], policy: Policy, today: date) -> CountResult:
    """Recount the marked patients, together with those whose excuses depend on them."""
    linked_keys = await similar_names.find_affected_keys(tx, {mark.patient_key[:KEY_DIGITS] for mark in marks})
    linked_marks = [RecountMark(key, marks=0, since_on="") for key in sorted(linked_keys)]
    counted = await recount_marked_patients(tx, [*marks, *linked_marks], policy)
    excusing_days = await load_excusing_days(tx, {course.patient_id for course in counted.after if course.missed})
    courses = []
    for course in counted.after:
        days = excusing_days.get((course.patient_id, course.prescriber))
        courses.append(course._replace(missed=apply_reviews(course, days, policy).missed) if days else course)
    return replace(counted, after=_start_rule(courses, policy, today))


def _start_rule(courses: Iterable[Treatment], policy: Policy, today: date) -> list[Treatment]:
    starts_on = find_rule_start(policy, today)
    return [apply_rule_start(course, starts_on) for course in courses] if starts_on else list(courses)
