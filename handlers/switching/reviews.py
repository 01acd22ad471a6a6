"""Import past reviews of patients' records (rules 51, 56, 130)."""

from __future__ import annotations

from collections.abc import Sequence

from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Outcome
from handlers.patients.lookup import build_person, resolve_patient
from handlers.registry import handles
from handlers.reviews.reviews import find_alternate_key
from handlers.switching.accounts import role_of
from handlers.switching.tally import RowRefused, row_by_row
from messages.import_ import ImportedReview, ImportReviews
from messages.patient import NamedPatient
from store.reviews import reviews
from store.switching import imports


@handles(ImportReviews, bulk=True)
async def import_reviews(contexts: Sequence[HandlerContext[ImportReviews]]) -> list[Outcome]:
    """Store each review for its prescriber, whatever has become of the account or the link since."""
    return await row_by_row(contexts, _store_review)


async def _store_review(context: AnyContext, row: ImportedReview) -> bool:
    tx, prescriber_id = context.tx, await _prescriber_of(context, row)
    if row.reviewed_at > context.now:
        raise RowRefused("reviewed_at", "is in the future")
    patient, day = (
        await resolve_patient(tx, NamedPatient(facts=row.patient)),
        context.policy.local_date(row.reviewed_at),
    )
    who = {"part": patient.part, "reviewer_id": row.reviewer, "prescriber_id": prescriber_id}
    if await imports.has_review(tx, patient.key, **who, on=day, at=row.reviewed_at):
        return False
    await reviews.insert(
        tx, patient.key, **who, numbers=await reviews.numbers_of(tx, prescriber_id), reviewed_on=day,
        reviewed_at=row.reviewed_at, seq=context.seq, also_key=await find_alternate_key(tx, build_person(row.patient)),
    )  # fmt: skip
    return True


async def _prescriber_of(context: AnyContext, row: ImportedReview) -> str:
    role = await role_of(context, row.reviewer, field="reviewer")
    if not role.is_delegate:
        if role.queries != "yes":
            raise RowRefused("reviewer", "has a role that reviews no patients")
        if row.on_behalf_of not in (None, row.reviewer):
            raise RowRefused("on_behalf_of", "is only for the reviews of delegates")
        return row.reviewer
    if row.on_behalf_of is None:
        raise RowRefused("on_behalf_of", "is required for the review of a delegate")
    if not (await role_of(context, row.on_behalf_of, field="on_behalf_of")).delegates:
        raise RowRefused("on_behalf_of", "has a role without delegates")
    return row.on_behalf_of
