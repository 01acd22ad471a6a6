"""Decide how much of a file a pharmacy's contact may see (rules 47, 61).

For example, a vendor reports for two pharmacies, and then loses one. The other's contact now sees the vendor's unreadable
files, which name no pharmacy, but nothing that the vendor has ever sent for its former customer.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from handlers.context import AnyContext
from handlers.lists import owners
from store.contract import Row, Transaction
from store.dispensing import dispensers, submissions


async def pair_with_visible_pharmacies(context: AnyContext, rows: Sequence[Row]) -> list[tuple[Row, set[str] | None]]:
    """Pair each submission with the numbers of the reader's pharmacies in it, or with None if the reader may see all of it."""
    owner_keys = await owners.reporter(context)
    senders = {owner for owner in owner_keys if isinstance(owner, str)}  # The other owners are pharmacies.
    pharmacy_keys = [owner.key for owner in owner_keys if not isinstance(owner, str)]
    borrowed_senders, own_numbers = await _load_borrowed(context)
    pairs: list[tuple[Row, set[str] | None]] = []
    for row in rows:
        # A sender may see all of its own files, except those that it only passed on for a user of the portal.
        is_whole = row["sender"] in senders and not row["contact"]
        if is_whole and row["sender"] in borrowed_senders:
            is_whole = not await _has_other_pharmacy(context.tx, row["seq"], json.loads(row["report"]), own_numbers)
        if is_whole or row["is_alone"]:
            pairs.append((row, None))
        elif numbers := await submissions.load_pharmacy_numbers(context.tx, row["mark"], pharmacy_keys):
            pairs.append((row, numbers))
    return pairs


async def select_visible_submissions(context: AnyContext, rows: Sequence[Row]) -> list[Row]:
    """Return the submissions of which the reader may see anything."""
    return [row for row, _ in await pair_with_visible_pharmacies(context, rows)]


async def select_visible_errors(context: AnyContext, errors: Sequence[Row]) -> list[Row]:
    """Return the open errors without those that are, or may be, another pharmacy's."""
    borrowed_senders, own_numbers = await _load_borrowed(context)
    doubtful = [
        error for error in errors if error["sender"] in borrowed_senders and error["dispenser"] not in own_numbers
    ]
    if not doubtful:
        return list(errors)
    reports = await submissions.load_reports(context.tx, {error["seq"] for error in doubtful})
    foreign_seqs = {seq for seq in reports if await _has_other_pharmacy(context.tx, seq, reports[seq], own_numbers)}
    other_pharmacies = await dispensers.load_by_number(context.tx, {error["dispenser"] for error in doubtful}) or {}
    hidden = {
        error["mark"] for error in doubtful if error["seq"] in foreign_seqs or error["dispenser"] in other_pharmacies
    }
    return [error for error in errors if error["mark"] not in hidden]


async def _load_borrowed(context: AnyContext) -> tuple[set[str], set[str]]:
    """Return the reader's borrowed senders and, if there are any, the numbers of the reader's pharmacies."""
    senders = await owners.list_borrowed_senders(context)
    if not senders:
        return set(), set()
    (address,) = await owners.contact(context)
    pharmacies = await dispensers.load_by_contact(context.tx, address)
    return senders, {number for pharmacy in pharmacies for number in pharmacy.numbers}


async def _has_other_pharmacy(tx: Transaction, seq: int, report: Mapping[str, Any], own_numbers: set[str]) -> bool:
    """Return whether a file names a registered pharmacy that is not the reader's. An unknown number may be a typo."""
    pharmacies = [{pharmacy[name] for name in ("dea", "npi", "ncpdp")} for pharmacy in report["pharmacies"]]
    if only_pharmacy := await submissions.find_only_pharmacy(tx, seq):  # The report of a failed file lists none.
        pharmacies.append({only_pharmacy[0]})
    other_numbers = {
        number for numbers in pharmacies if numbers.isdisjoint(own_numbers) for number in numbers if number
    }
    return bool(other_numbers and await dispensers.load_by_number(tx, other_numbers))
