"""Import past reviews from a state's previous system (rules 51, 56 and 130).

A state has about as many reviews as fills, so a batch is read and written with a few statements, and not row by row.
"""

from collections.abc import Container, Mapping, Sequence

from handlers.context import AnyContext, HandlerContext
from handlers.data_import.accounts import UNKNOWN_ACCOUNT
from handlers.data_import.tally import RowRefused, store_row_by_row
from handlers.outcomes import Outcome
from handlers.patients.keys import Person, hash_id_suffix, patient_key
from handlers.patients.lookup import build_person
from handlers.program.roles import Role
from handlers.registry import handles
from handlers.reviews.coverage import find_other_keys
from handlers.reviews.similar_names import build_searched_names
from messages.import_ import ImportedReview, ImportReviews
from store.contract import format_db_timestamp
from store.data_import import imported_reviews
from store.data_import.imported_reviews import Reviewer, ReviewKey
from store.patients import similar_names


@handles(ImportReviews, bulk=True)
async def import_reviews(contexts: Sequence[HandlerContext[ImportReviews]]) -> list[Outcome]:
    """Store each review for its prescriber, whatever has become of the account or the link since."""
    return [await _store_batch(context) for context in contexts]


class _NewReviews:
    """Collects the valid reviews of a batch that are not stored yet."""

    def __init__(
        self, accounts: Mapping[str, Reviewer], patient_keys: Mapping[Person, str], stored: Container[ReviewKey]
    ) -> None:
        self._accounts = accounts
        self._patient_keys = patient_keys
        self._stored = stored
        self.patient_by_review: dict[ReviewKey, Person] = {}

    async def add(self, context: AnyContext, row: ImportedReview) -> bool:
        """Validate one row, and return whether its review is new."""
        person = build_person(row.patient)
        review = _build_review_key(context, row, self._patient_keys[person], self._accounts)
        if review in self._stored or review in self.patient_by_review:
            return False
        self.patient_by_review[review] = person
        return True


async def _store_batch(context: HandlerContext[ImportReviews]) -> Outcome:
    tx, rows = context.tx, context.message.rows
    account_ids = {account_id for row in rows for account_id in (row.reviewer, row.on_behalf_of) if account_id}
    accounts = await imported_reviews.load_reviewers(tx, account_ids)
    people = [build_person(row.patient) for row in rows]
    # Computing a patient key takes longer than storing a review, so each person's is computed once.
    patient_keys = {person: patient_key(person) for person in set(people)}
    patient_days = {
        (patient_keys[person], _read_day(context, row))
        for row, person in zip(rows, people, strict=True)
        if row.reviewed_at <= context.now
    }
    new_reviews = _NewReviews(accounts, patient_keys, stored=await imported_reviews.load_keys(tx, patient_days))
    (outcome,) = await store_row_by_row([context], store=new_reviews.add)  # This only validates and counts the rows.
    await _insert_reviews(context, new_reviews.patient_by_review, accounts)
    return outcome


async def _insert_reviews(
    context: AnyContext, patient_by_review: Mapping[ReviewKey, Person], accounts: Mapping[str, Reviewer]
) -> None:
    """Store each review with its patient's other key. If there are two, it gets a second row."""
    tx = context.tx
    people = set(patient_by_review.values())
    keys_by_person = await find_other_keys(tx, people, "elsewhere")
    keys_by_review = {review: keys_by_person[person] or [""] for review, person in patient_by_review.items()}
    for position in range(max(map(len, keys_by_review.values()), default=0)):
        also_keys = {review: keys[position] for review, keys in keys_by_review.items() if position < len(keys)}
        await imported_reviews.insert(tx, also_keys, accounts, seq=context.seq)
    await similar_names.add_imported_names(tx, build_searched_names(people), seq=context.seq)


def _read_day(context: AnyContext, row: ImportedReview) -> str:
    return context.policy.local_date(row.reviewed_at).isoformat()


def _build_review_key(
    context: AnyContext, row: ImportedReview, person_key: str, accounts: Mapping[str, Reviewer]
) -> ReviewKey:
    """Return what identifies a review of the patient with this key, or reject its row."""
    prescriber_id = _find_prescriber_id(context, row, accounts)
    if row.reviewed_at > context.now:
        raise RowRefused("reviewed_at", "is in the future")
    reviewed_on = _read_day(context, row)
    part = hash_id_suffix(person_key, row.patient.zip)
    return ReviewKey(person_key, part, row.reviewer, prescriber_id, reviewed_on, format_db_timestamp(row.reviewed_at))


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
