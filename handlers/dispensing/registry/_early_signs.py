"""Find the dispensers that reported treatment of dependence before there was a drug table (rule 98).

Without a table, no record can be recognized as methadone. So the records from that time are read once, and the numbers that
may have a sign are left to ``treatment_marks.py``.
"""

from collections.abc import AsyncIterator, Sequence
from datetime import timedelta
from functools import partial
from typing import Final

from handlers.context import Context
from handlers.dispensing.registry.stored_marks import list_products
from handlers.dispensing.registry.treatment_programs import is_for_dependence
from handlers.drugs.derived_fields import is_methadone
from handlers.sweeps import change
from store.contract import Row, Transaction
from store.dispensing import drugs, number_holders, pharmacy_numbers, program_numbers, sign_search
from store.dispensing.treatment_statuses import TREATMENT_MARK
from store.reviews.spans import Position

_PAGES_PER_RUN: Final = 1000
"""This is about a million records. More would delay the checks that administrators' decisions wait for."""
_LOAD_MARGIN: Final = timedelta(days=1)
"""A long load ends later than the time that its entries have."""


async def search_early_records(context: Context) -> AsyncIterator[None]:
    """Continue the search, if there is a drug table and the search is not finished."""
    search = await sign_search.find_search(context.tx)
    if search is None:
        return
    last_day = context.policy.local_date(search.loaded_at + _LOAD_MARGIN).isoformat()
    position = search.position
    for _ in range(_PAGES_PER_RUN):
        page = await sign_search.load_page(context.tx, position)
        is_past_load = bool(page.rows) and all(row["received_on"] > last_day for row in page.rows)
        end = None if is_past_load else page.end
        senders = await _identify_senders(context.tx, await _select_possible_signs(context.tx, page.rows))
        await change(context, partial(_store_result, senders=senders, end=end, is_repair=search.is_repair))
        yield
        if end is None:
            return
        position = end


async def _select_possible_signs(tx: Transaction, rows: Sequence[Row]) -> list[Row]:
    """Return the active records for dependence that are or may be methadone, or were presumed to be treatment."""
    table = await drugs.load_by_ndc(tx, {product for row in rows for product in list_products(row)}) or {}
    other_drugs = {product for product, drug in table.items() if not is_methadone(drug)}
    candidates = (
        row for row in rows if TREATMENT_MARK in row["marks"] or not other_drugs.issuperset(list_products(row))
    )
    return [row for row in candidates if row["state"] == "active" and is_for_dependence(row["original"])]


async def _identify_senders(tx: Transaction, rows: Sequence[Row]) -> list[tuple[str, str]]:
    """Return pairs of a dispenser's key, which may be empty, and a number."""
    if not rows:
        return []
    entries = await pharmacy_numbers.load_entries(tx, {row["dispenser"] for row in rows})
    holders = {number: entry.dispenser for number, entry in entries.items() if number in entry.shared_numbers}
    owner_numbers = await number_holders.find_owner_numbers(tx, rows, holders)
    owners = await pharmacy_numbers.load_entries(tx, set(owner_numbers))
    keys = {number: owner.dispenser for number, owner in owners.items()}
    return sorted({(keys.get(owner, ""), row["dispenser"]) for row, owner in zip(rows, owner_numbers, strict=True)})


async def _store_result(
    context: Context, senders: Sequence[tuple[str, str]], end: Position | None, is_repair: bool
) -> None:
    for dispenser, number in senders:
        await program_numbers.request_check(context.tx, dispenser, [number], is_repair=is_repair)
    await sign_search.advance(context.tx, end)
