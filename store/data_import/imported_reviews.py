"""Read and write what a batch of imported reviews needs, with one statement for all of its rows (rule 130)."""

from collections.abc import Collection, Mapping
from typing import NamedTuple

from store.contract import Transaction, Value
from store.reviews.reviews import Numbers, read_numbers


class Reviewer(NamedTuple):
    """An account in any state."""

    role: str
    numbers: Numbers


class ReviewKey(NamedTuple):
    """The values that identify a review. A row with the same values repeats it."""

    patient_key: str
    part: str
    """The suffix that tells the patient from a namesake with the same key."""
    reviewer_id: str
    prescriber_id: str
    reviewed_on: str
    reviewed_at: str


async def load_reviewers(tx: Transaction, account_ids: Collection[str]) -> dict[str, Reviewer]:
    """Return each of these accounts that exists."""
    rows = await tx.rows("reviews.of_accounts", ids=sorted(account_ids))
    return {row["account_id"]: Reviewer(row["role"], read_numbers(row)) for row in rows}


async def load_keys(tx: Transaction, days: Collection[tuple[str, str]]) -> set[ReviewKey]:
    """Return the stored reviews for these pairs of a patient key and a day."""
    return {ReviewKey._make(row) for row in await tx.rows("imports.reviews", pairs=sorted(days))}


async def insert(
    tx: Transaction, also_keys: Mapping[ReviewKey, str], accounts: Mapping[str, Reviewer], *, seq: int
) -> None:
    """Store the reviews that are the keys of ``also_keys``.

    Each value is the same person's patient key in records with, or without, a known sex. The review counts for that key too.
    """
    rows = [
        _build_row(review, also_key, accounts[review.prescriber_id].numbers, seq)
        for review, also_key in also_keys.items()
    ]
    await tx.insert_all("reviews.insert", rows)


def _build_row(review: ReviewKey, also_key: str, prescriber_numbers: Numbers, seq: int) -> tuple[Value, ...]:
    return (
        review.patient_key,
        also_key,
        review.part,
        review.reviewer_id,
        review.prescriber_id,
        prescriber_numbers.dea,
        prescriber_numbers.npi,
        " ".join(prescriber_numbers.others),
        review.reviewed_on,
        review.reviewed_at,
        seq,
    )
