"""Mark the fills in a prescriber's activity report for which no matching search was found (rules 51, 102)."""

from __future__ import annotations

from collections.abc import Sequence

from handlers.history.supplies import Dispensed
from handlers.patients.lookup import load_patient_lookup
from handlers.program.dates import earliest_days
from handlers.program.policy import Policy
from handlers.program.roles import Roles, standard_roles
from handlers.reviews.projection import read_patient_record
from handlers.reviews.schedules import load_scheduled_fills
from handlers.reviews.treatments import build_course
from handlers.rights.review_duty import find_exempt_numbers
from messages.history_report import HistoryReport
from store.contract import Transaction
from store.reviews import treatments
from store.reviews.treatments import RecordKey


async def mark_unmatched_prescriptions(
    tx: Transaction, report: HistoryReport, fills: Sequence[Dispensed], policy: Policy, roles: Roles | None = None
) -> HistoryReport:
    """Return the report with the mark ``no_matching_search``. ``fills`` are the report's fills, in the same order."""
    unmatched = await _find_unmatched_fills(tx, fills, policy, roles or standard_roles())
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
    lookup = await load_patient_lookup(tx, {record.patient_key for record in records})
    owned = [(patient_id, record) for record in records if (patient_id := lookup.owner_of(record))]
    # A missed review names only a day. A short supply or an unscheduled drug from that day needed no review.
    needing_review = [
        (patient_id, record)
        for patient_id, record, schedule in await load_scheduled_fills(tx, owned)
        if build_course(patient_id, record, schedule, policy).missed
    ]
    first_days = earliest_days(
        ((patient_id, record.prescriber), record.filled_on) for patient_id, record in needing_review
    )
    exempt_numbers = await find_exempt_numbers(tx, roles, {prescriber for _, prescriber in first_days})
    missed = {
        (course.patient_id, course.prescriber, written_on)
        for course in await treatments.load_by_pairs(tx, first_days)
        if course.prescriber not in exempt_numbers
        for written_on in course.missed.split()
    }
    return {
        record.key
        for patient_id, record in needing_review
        if (patient_id, record.prescriber, record.written_on) in missed
    }
