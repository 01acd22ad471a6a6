"""Mark the fills in a prescriber's activity report for which no matching search was found (rules 51, 102)."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import permutations, product
from typing import NamedTuple

from handlers.history.contents.supplies import Dispensed
from handlers.patients.lookup import load_patient_lookup
from handlers.program.dates import earliest_days
from handlers.program.policy import Policy
from handlers.program.roles import Roles, standard_roles
from handlers.reviews.projection import read_patient_record
from handlers.reviews.renamed import load_renamed_ids
from handlers.reviews.schedules import load_scheduled_fills
from handlers.reviews.shared_courses import load_namesakes, split_shared_courses
from handlers.reviews.treatments import build_course
from handlers.rights.review_duty import find_exempt_numbers
from messages.history_report import HistoryReport
from store.contract import Transaction
from store.patients import proposals
from store.reviews import treatments
from store.reviews.treatments import PatientRecord, RecordKey

type _CourseId = tuple[str, str]
"""The first day and the person of a course, which identify it among those of one patient ID and prescriber."""


class _Prescribing(NamedTuple):
    """What one review must precede: all that a prescriber wrote for a patient on one day."""

    patient_id: str
    prescriber: str
    written_on: str


class _Fill(NamedTuple):
    patient_id: str
    record: PatientRecord

    @property
    def prescribing(self) -> _Prescribing:
        return _Prescribing(self.patient_id, self.record.prescriber, self.record.written_on)


async def mark_unmatched_prescriptions(
    tx: Transaction, report: HistoryReport, fills: Sequence[Dispensed], policy: Policy, roles: Roles | None = None
) -> HistoryReport:
    """Return the report with the mark ``no_matching_search``. ``fills`` are the report's fills, in the same order.

    ``roles`` says which prescribers are exempt from reviews. A site that has changed the standard roles must pass its own.
    """
    current_fills = [fill for line, fill in zip(report.fills, fills, strict=True) if "superseded" not in line.marks]
    unmatched = await _find_unmatched_fills(tx, current_fills, policy, roles or standard_roles())
    lines = tuple(
        line.model_copy(update={"marks": (*line.marks, "no_matching_search")}) if fill.record.key in unmatched else line
        for line, fill in zip(report.fills, fills, strict=True)
    )
    return report.model_copy(update={"fills": lines})


async def _find_unmatched_fills(
    tx: Transaction, fills: Sequence[Dispensed], policy: Policy, roles: Roles
) -> set[RecordKey]:
    """Read the missed reviews from the stored treatments, so that the report agrees with the administrators' count."""
    records = [read_patient_record(fill.row) for fill in fills]
    if not records:
        return set()
    needing_review = await _select_needing_review(tx, records, policy)
    missed = await _load_missed_reviews(tx, needing_review, roles)
    suspects = [fill for fill in needing_review if fill.prescribing in missed]
    others_courses = await _find_namesakes_courses(tx, {fill.patient_id for fill in suspects}, policy)
    return {fill.record.key for fill in suspects if missed[fill.prescribing] - others_courses[fill.record.key]}


async def _find_namesakes_courses(
    tx: Transaction, patient_ids: set[str], policy: Policy
) -> dict[RecordKey, set[_CourseId]]:
    """Return for each record its prescriber's other courses, if namesakes share its patient's ID."""
    others: dict[RecordKey, set[_CourseId]] = defaultdict(set)
    for shared_id in await proposals.select_mixed_up(tx, patient_ids):
        rows = [entry.row for person in await load_namesakes(tx, shared_id) for entry in person.entries]
        fills = await load_scheduled_fills(tx, [(shared_id, read_patient_record(row)) for row in rows])
        for course, other in permutations(await split_shared_courses(tx, shared_id, fills, (), policy), 2):
            if course.prescriber == other.prescriber:
                for _, record, _, _ in course.fills:
                    others[record.key].add((other.began_on, other.person))
    return others


async def _select_needing_review(tx: Transaction, records: Sequence[PatientRecord], policy: Policy) -> list[_Fill]:
    """Return the fills that required a review. A short supply or an unscheduled drug from the same day did not."""
    lookup = await load_patient_lookup(tx, {record.patient_key for record in records})
    patient_records = [(patient_id, record) for record in records if (patient_id := lookup.owner_of(record))]
    needing_review = []
    for patient_id, record, schedule, _ in await load_scheduled_fills(tx, patient_records):
        # A new course has no reviews yet, so it has missed each one that its fill requires.
        if build_course(patient_id, record, schedule, policy).missed:
            needing_review.append(_Fill(patient_id, record))
    return needing_review


async def _load_missed_reviews(
    tx: Transaction, fills: Sequence[_Fill], roles: Roles
) -> dict[_Prescribing, set[_CourseId]]:
    """Return the missed reviews of these fills' patients, each with its courses. Exempt prescribers have none."""
    group_by_id = await load_renamed_ids(tx, {fill.patient_id for fill in fills})
    first_days = [((fill.patient_id, fill.record.prescriber), fill.record.filled_on) for fill in fills]
    # After a change of name, only the earlier name's treatment has the missed review, and it may have ended since.
    first_days += [
        ((patient_id, fill.record.prescriber), fill.record.written_on)
        for fill in fills
        for patient_id in group_by_id.get(fill.patient_id, ())
    ]
    exempt_numbers = await find_exempt_numbers(tx, roles, {fill.record.prescriber for fill in fills})
    missed = defaultdict(set)
    for treatment in await treatments.load_by_pairs(tx, since=earliest_days(first_days)):
        if treatment.prescriber not in exempt_numbers:
            same_ids = group_by_id.get(treatment.patient_id, [treatment.patient_id])
            for patient_id, written_on in product(same_ids, treatment.missed.split()):
                missed[_Prescribing(patient_id, treatment.prescriber, written_on)].add(
                    (treatment.began_on, treatment.person)
                )
    return missed
