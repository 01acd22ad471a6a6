"""Import past reviews from a state's previous system (rules 51, 56 and 130)."""

from __future__ import annotations

from collections.abc import Sequence

from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Outcome
from handlers.patients.lookup import build_person, resolve_patient
from handlers.registry import handles
from handlers.reviews.reviews import find_alternate_key
from handlers.reviews.similar_names import record_searched_names
from handlers.switching.accounts import load_account_role
from handlers.switching.tally import RowRefused, store_row_by_row
from messages.import_ import ImportedReview, ImportReviews
from messages.patient import NamedPatient
from store.reviews import reviews
from store.switching import imports


@handles(ImportReviews, bulk=True)
async def import_reviews(contexts: Sequence[HandlerContext[ImportReviews]]) -> list[Outcome]:
    """Store each review for its prescriber, whatever has become of the account or the link since."""
    return await store_row_by_row(contexts, store=_store_review)


async def _store_review(context: AnyContext, row: ImportedReview) -> bool:
    """Validate and store one review. Return False if it is already stored."""
    tx = context.tx
    prescriber_id = await _find_prescriber_id(context, row)
    if row.reviewed_at > context.now:
        raise RowRefused("reviewed_at", "is in the future")
    # ``row.patient`` has the name, birth date and sex, from which the key is computed.
    # ``facts`` are the patient's identifying details, such as the name and birth date.
    patient = await resolve_patient(tx, NamedPatient(facts=row.patient))
    reviewed_on = context.policy.local_date(row.reviewed_at)
    is_stored = await imports.has_review(
        tx,
        patient.key,
        part=patient.part,
        reviewer_id=row.reviewer,
        prescriber_id=prescriber_id,
        on=reviewed_on,
        at=row.reviewed_at,
    )
    if is_stored:
        return False
    # These are the prescriber's DEA numbers and NPI, by which pharmacies identify them.
    prescriber_numbers = await reviews.load_prescriber_numbers(tx, prescriber_id)
    # The same person may have fills under a second key, with or without a known sex. The review counts for those too.
    alternate_key = await find_alternate_key(tx, build_person(row.patient))
    await reviews.insert(
        tx,
        patient.key,
        part=patient.part,
        reviewer_id=row.reviewer,
        prescriber_id=prescriber_id,
        numbers=prescriber_numbers,
        reviewed_on=reviewed_on,
        reviewed_at=row.reviewed_at,
        seq=context.seq,
        also_key=alternate_key,
    )
    await record_searched_names(context, [build_person(row.patient)])
    return True


async def _find_prescriber_id(context: AnyContext, row: ImportedReview) -> str:
    """Return the account for which a review counts: the reviewer's own, or the supervisor's if the reviewer is a delegate."""
    role = await load_account_role(context, row.reviewer, field="reviewer")
    if not role.is_delegate:
        # "yes" means that the role looks up patients in its own right, and not only for a supervisor, a case or the registry.
        if role.queries != "yes":
            raise RowRefused("reviewer", "has a role that does not perform PMP reviews")
        if row.on_behalf_of not in (None, row.reviewer):
            raise RowRefused("on_behalf_of", "applies only to reviews by delegates")
        return row.reviewer
    if row.on_behalf_of is None:
        raise RowRefused("on_behalf_of", "is required for a review by a delegate")
    supervisor_role = await load_account_role(context, row.on_behalf_of, field="on_behalf_of")
    if not supervisor_role.delegates:
        raise RowRefused("on_behalf_of", "has a role that cannot have delegates")
    return row.on_behalf_of
