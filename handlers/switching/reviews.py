"""Import past reviews from a state's previous system (rules 51, 56 and 130).

A state has about as many reviews as fills, so a batch is read and written with a few statements, and not row by row.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Outcome
from handlers.patients.keys import Person, hash_id_suffix, patient_key
from handlers.patients.lookup import build_person
from handlers.program.roles import Role
from handlers.registry import handles
from handlers.reviews.reviews import find_alternate_keys, find_future_keys
from handlers.reviews.similar_names import build_searched_names
from handlers.switching.accounts import UNKNOWN_ACCOUNT
from handlers.switching.tally import RowRefused, store_row_by_row
from messages.import_ import ImportedReview, ImportReviews
from store.contract import format_db_timestamp
from store.patients import similar_names
from store.switching import imported_reviews
from store.switching.imported_reviews import Reviewer, ReviewKey


@handles(ImportReviews, bulk=True)
async def import_reviews(contexts: Sequence[HandlerContext[ImportReviews]]) -> list[Outcome]:
    """Store each review for its prescriber, whatever has become of the account or the link since."""
    return [await _store_batch(context) for context in contexts]


async def _store_batch(context: HandlerContext[ImportReviews]) -> Outcome:
    tx, rows = context.tx, context.message.rows
    account_ids = {account_id for row in rows for account_id in (row.reviewer, row.on_behalf_of) if account_id}
    accounts = await imported_reviews.load_reviewers(tx, account_ids)
    # Computing a patient key takes longer than storing a review, so each row's is computed once.
    key_by_person = {person: patient_key(person) for person in {build_person(row.patient) for row in rows}}
    past_rows = (row for row in rows if row.reviewed_at <= context.now)
    stored = await imported_reviews.load_keys(
        tx, {(key_by_person[build_person(row.patient)], _read_day(context, row)) for row in past_rows}
    )
    new_reviews: dict[ReviewKey, Person] = {}

    async def add_review(_: AnyContext, row: ImportedReview) -> bool:
        """Validate one review, and return whether it is new."""
        person = build_person(row.patient)
        review = _build_key(context, row, key_by_person[person], accounts)
        if review in stored or review in new_reviews:
            return False
        new_reviews[review] = person
        return True

    (outcome,) = await store_row_by_row([context], store=add_review)
    people = set(new_reviews.values())
    alternate_keys = await find_alternate_keys(tx, people)
    also_keys = {review: alternate_keys[person] for review, person in new_reviews.items()}
    future_keys = await find_future_keys(tx, (person for person in people if not alternate_keys[person]))
    in_advance = {
        review._replace(patient_key=key, part=""): ""
        for review, person in new_reviews.items()
        for key in future_keys.get(person, ())
    }
    await imported_reviews.insert(tx, in_advance | also_keys, accounts, seq=context.seq)
    await similar_names.add_imported_names(tx, build_searched_names(people), seq=context.seq)
    return outcome


def _read_day(context: AnyContext, row: ImportedReview) -> str:
    return context.policy.local_date(row.reviewed_at).isoformat()


def _build_key(context: AnyContext, row: ImportedReview, key: str, accounts: Mapping[str, Reviewer]) -> ReviewKey:
    """Return what identifies a review of the patient with this key, or reject its row."""
    prescriber_id = _find_prescriber_id(context, row, accounts)
    if row.reviewed_at > context.now:
        raise RowRefused("reviewed_at", "is in the future")
    reviewed_on = _read_day(context, row)
    part = hash_id_suffix(key, row.patient.zip)
    return ReviewKey(key, part, row.reviewer, prescriber_id, reviewed_on, format_db_timestamp(row.reviewed_at))


def _find_prescriber_id(context: AnyContext, row: ImportedReview, accounts: Mapping[str, Reviewer]) -> str:
    """Return the account for which a review counts: the reviewer's own, or the supervisor's if the reviewer is a delegate."""
    role = _find_role(context, accounts.get(row.reviewer), field="reviewer")
    if not role.is_delegate:
        # "yes" means that the role looks up patients in its own right, and not only for a supervisor, a case or the registry.
        if role.queries != "yes":
            raise RowRefused("reviewer", "has a role that does not perform PMP reviews")
        if row.on_behalf_of not in (None, row.reviewer):
            raise RowRefused("on_behalf_of", "applies only to reviews by delegates")
        return row.reviewer
    if row.on_behalf_of is None:
        raise RowRefused("on_behalf_of", "is required for a review by a delegate")
    supervisor_role = _find_role(context, accounts.get(row.on_behalf_of), field="on_behalf_of")
    if not supervisor_role.delegates:
        raise RowRefused("on_behalf_of", "has a role that cannot have delegates")
    return row.on_behalf_of


def _find_role(context: AnyContext, account: Reviewer | None, *, field: str) -> Role:
    if account is None:
        raise RowRefused(field, UNKNOWN_ACCOUNT)
    return context.programme.roles.named_or_removed(account.role)
