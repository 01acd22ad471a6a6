"""Read and write what a batch of imported reviews needs, with one statement for all of its rows (rule 130)."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from typing import NamedTuple

from store.contract import Transaction
from store.reviews.reviews import Numbers, read_numbers


class Reviewer(NamedTuple):
    """An account in any state."""

    role: str
    numbers: Numbers


class ReviewKey(NamedTuple):
    """The values that identify a review. A row with the same values repeats it."""

    patient_key: str
    part: str
    reviewer_id: str
    prescriber_id: str
    reviewed_on: str
    reviewed_at: str


async def load_reviewers(tx: Transaction, account_ids: Collection[str]) -> dict[str, Reviewer]:
    """Return each of these accounts that exists."""
    rows = await tx.rows("reviews.of_accounts", ids=json.dumps(sorted(account_ids)))
    return {row["account_id"]: Reviewer(row["role"], read_numbers(row)) for row in rows}


async def load_keys(tx: Transaction, days: Collection[tuple[str, str]]) -> set[ReviewKey]:
    """Return the stored reviews for these pairs of a patient key and a day."""
    return {ReviewKey._make(row) for row in await tx.rows("imports.reviews", pairs=json.dumps(sorted(days)))}


async def insert(
    tx: Transaction, also_keys: Mapping[ReviewKey, str], accounts: Mapping[str, Reviewer], *, seq: int
) -> None:
    """Store reviews, each with its ``also_key`` as in ``reviews.insert``, and with the numbers of its prescriber."""
    rows = []
    for (key, part, reviewer_id, prescriber_id, reviewed_on, reviewed_at), also_key in also_keys.items():
        numbers = accounts[prescriber_id].numbers
        prescriber = (prescriber_id, numbers.dea, numbers.npi, " ".join(numbers.others))
        rows.append((key, also_key, part, reviewer_id, *prescriber, reviewed_on, reviewed_at, seq))
    await tx.insert_all("reviews.insert", rows)
