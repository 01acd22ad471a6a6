"""Store which possible matches the system must check, if the site has turned on automatic merges (rule 119).

One flag serves two checks: whether a pending match satisfies the merge rule, and whether an automatic merge still does (a
recheck). For example, a new fill flags a pending match, the check merges its patients, and a later void flags it for a recheck.
"""

import json
from collections.abc import Collection, Iterable

from store.contract import Transaction
from store.patients.proposals import Proposal, load_matches, read_proposal


async def load_newest_unchecked(tx: Transaction, *, limit: int) -> list[Proposal]:
    """Return the newest pending matches that must still be checked for an automatic merge."""
    return [read_proposal(row) for row in await tx.rows("proposals.newest_unchecked", limit=limit)]


async def mark_checked(tx: Transaction, numbers: Collection[int], *, is_checked: bool = True) -> None:
    """Store whether the matches with these numbers were checked."""
    if numbers:
        await tx.run("proposals.set_all_checked", numbers=sorted(numbers), is_checked=int(is_checked))


async def request_check(tx: Transaction, patient_ids: Iterable[str]) -> None:
    """Have the pending matches of these patients checked again, because an obstacle to their merge may be gone."""
    await mark_unchecked(tx, await load_matches(tx, set(patient_ids), "open"))


async def mark_unchecked(tx: Transaction, matches: Iterable[Proposal]) -> None:
    """Have these matches checked again for an automatic merge."""
    await mark_checked(tx, {match.no for match in matches}, is_checked=False)


async def request_recheck(tx: Transaction, patient_ids: Collection[str]) -> None:
    """Have the automatic merges of these patients checked again, because their evidence may have changed."""
    merged = await load_matches(tx, patient_ids, "merged")
    await mark_unchecked(tx, (match for match in merged if match.has_automatic_merge))


async def load_unchecked_merges(tx: Transaction, *, limit: int) -> list[Proposal]:
    """Return the oldest matches whose automatic merges must be checked again."""
    return [read_proposal(row) for row in await tx.rows("proposals.unchecked_merges", limit=limit)]


async def mark_merge_checked(tx: Transaction, no: int, rare_homes: Iterable[str]) -> None:
    """Store that an automatic merge was checked, with the hashes of the addresses and phone numbers that support it."""
    await tx.run("proposals.set_merge_checked", no=no, rare_homes=sorted(rare_homes))


async def load_rare_homes(tx: Transaction, numbers: Iterable[int]) -> dict[int, set[str]]:
    """Return what ``mark_merge_checked`` stored for these matches. Those for which it was never called are left out."""
    rows = await tx.rows("proposals.rare_homes", numbers=sorted(numbers))
    return {row["no"]: set(json.loads(row["rare_homes"])) for row in rows}
