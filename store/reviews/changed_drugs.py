"""Store which drugs have changed, until a search has queued their patients for a recount.

No index finds a drug's records, because it would slow down intake. So the search reads the patient index once, in pages, by month
and patient key. ``numbers`` are NDCs, or the leading parts that identify a product or a labeler.
"""

import json
from collections.abc import Collection
from typing import NamedTuple

from store.contract import Transaction


class DrugRecount(NamedTuple):
    """Where the search for the changed drugs' patients resumes."""

    requests: int
    """How often the search was started (the column ``turn``). It shows whether another drug changed during a step."""
    month: int
    """The month that is being read, such as 202612, or 0 at the start."""
    after_key: str
    """The last patient key that was read in that month."""


async def add(tx: Transaction, numbers: Collection[str]) -> None:
    """Have the patients of these packages, products and labelers recounted. A running search begins again."""
    await tx.run("changed_drugs.restart")  # This locks the row, so that ``finish`` cannot delete the new numbers.
    await tx.insert_all("changed_drugs.add", [(number,) for number in sorted(numbers)])


async def find_recount(tx: Transaction) -> DrugRecount | None:
    """Return where the search resumes, or None if no drug has changed."""
    row = await tx.row("changed_drugs.position")
    if row is None:
        return None
    month, after_key = json.loads(row["resumes_at"])
    return DrugRecount(requests=row["turn"], month=month, after_key=after_key)


async def select_changed(tx: Transaction, numbers: Collection[str]) -> set[str]:
    """Return those of these numbers that have changed."""
    return {row["ndc"] for row in await tx.rows("changed_drugs.among", numbers=sorted(numbers))}


async def advance(tx: Transaction, recount: DrugRecount) -> bool:
    """Store where the search resumes. Return False instead if another drug has changed in the meantime."""
    resumes_at = json.dumps([recount.month, recount.after_key])
    return await tx.run("changed_drugs.advance", resumes_at=resumes_at, requests=recount.requests) == 1


async def finish(tx: Transaction, recount: DrugRecount) -> None:
    """End the search, unless another drug has changed in the meantime."""
    is_still_current = await advance(tx, recount)  # This also locks the row, so that ``add`` must wait.
    if is_still_current:
        await tx.run("changed_drugs.clear")
