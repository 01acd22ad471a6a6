"""Store which possible matches the system must check, if the site has turned on automatic merges (rule 119).

One flag serves two checks: whether a pending match satisfies the merge rule, and whether an automatic merge still does (a
recheck). For example, a new fill flags a pending match, the check merges its patients, and a later void flags it for a recheck.
"""

import json
from collections.abc import Collection, Iterable

from store.contract import Transaction
from store.patients.proposals import Proposal, load_matches, read_proposal


async def find_newest_unchecked(tx: Transaction) -> Proposal | None:
    """Return the newest pending match that must still be checked for an automatic merge, or None."""
    row = await tx.row("proposals.newest_unchecked")
    return None if row is None else read_proposal(row)


async def mark_checked(tx: Transaction, no: int) -> None:
    """Store that a match was checked for an automatic merge."""
    await tx.run("proposals.set_checked", no=no, is_checked=1)


async def request_check(tx: Transaction, patient_ids: Iterable[str]) -> None:
    """Have the pending matches of these patients checked again, because an obstacle to their merge may be gone."""
    await mark_unchecked(tx, await load_matches(tx, set(patient_ids), "open"))


async def mark_unchecked(tx: Transaction, matches: Iterable[Proposal]) -> None:
    """Have these matches checked again for an automatic merge."""
    for match in matches:
        await tx.run("proposals.set_checked", no=match.no, is_checked=0)


async def request_recheck(tx: Transaction, patient_ids: Collection[str]) -> None:
    """Have the automatic merges of these patients checked again, because their evidence may have changed."""
    if patient_ids:
        merged = await load_matches(tx, patient_ids, "merged")
        await mark_unchecked(tx, (match for match in merged if match.has_automatic_merge))


async def find_unchecked_merge(tx: Transaction) -> Proposal | None:
    """Return the oldest match whose automatic merge must be checked again, or None."""
    row = await tx.row("proposals.unchecked_merge")
    return None if row is None else read_proposal(row)


async def mark_merge_checked(tx: Transaction, no: int, rare_homes: Iterable[str]) -> None:
    """Store that an automatic merge was checked, with the hashes of the addresses and phone numbers that support it."""
    await tx.run("proposals.set_merge_checked", no=no, rare_homes=sorted(rare_homes))


async def load_rare_homes(tx: Transaction, numbers: Iterable[int]) -> set[str] | None:
    """Return what ``mark_merge_checked`` stored for these matches, or None if it was called for none of them."""
    rows = [row for number in numbers for row in await tx.rows("proposals.rare_homes", no=number)]
    return {hashed for row in rows for hashed in json.loads(row["rare_homes"])} if rows else None
