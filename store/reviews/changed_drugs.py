"""Store which drugs have changed, until the catch-up has queued their patients.

No index finds a drug's records, because it would slow down intake. So the catch-up reads the patient index once, in pages.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from typing import NamedTuple

from store.contract import Transaction


class DrugRecount(NamedTuple):
    """Where the search for the changed drugs' patients resumes."""

    requests: int
    """How often it was requested. It shows whether another drug changed during a step."""
    month: int
    after_key: str


async def add(tx: Transaction, numbers: Collection[str]) -> None:
    """Have the patients of these packages, products and labelers recounted. A running search begins again."""
    await tx.run("changed_drugs.restart")  # This locks the row, so that ``finish`` cannot delete the new numbers.
    await tx.insert_all("changed_drugs.add", [(number,) for number in sorted(numbers)])


async def find_recount(tx: Transaction) -> DrugRecount | None:
    """Return where the search resumes, or None if no drug has changed."""
    row = await tx.row("changed_drugs.position")
    return None if row is None else DrugRecount(row["turn"], *json.loads(row["resumes_at"]))


async def select_changed(tx: Transaction, numbers: Collection[str]) -> set[str]:
    """Return those of these numbers that have changed."""
    return {row["ndc"] for row in await tx.rows("changed_drugs.among", numbers=json.dumps(sorted(numbers)))}


async def advance(tx: Transaction, recount: DrugRecount) -> bool:
    """Store where the search resumes. Return False instead if another drug has changed in the meantime."""
    resumes_at = json.dumps([recount.month, recount.after_key])
    return await tx.run("changed_drugs.advance", resumes_at=resumes_at, requests=recount.requests) == 1


async def finish(tx: Transaction, recount: DrugRecount) -> None:
    """End the search, unless another drug has changed in the meantime."""
    if await advance(tx, recount):
        await tx.run("changed_drugs.clear")
