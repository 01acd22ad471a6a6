"""The list of the terms of use, which everybody may read (rule 26)."""

from collections.abc import Sequence

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import newest_first, row_to_model
from messages.lists.terms import ListedTerms
from store.accounts import terms as stored
from store.contract import Row


@newest_first(
    owners.anyone,
    page=5,
    by_day=True,
    states=("in_force",),
    query=lambda request: "lists_terms.in_force" if request.state else "lists_terms.every",
)
async def terms(context: AnyContext, rows: Sequence[Row]) -> Sequence[ListedTerms]:
    """All versions of the terms of use, with their full text."""
    current_terms = await stored.get_current(context.tx, context.today)
    return [
        row_to_model(ListedTerms, row, in_force=current_terms is not None and current_terms.version == row["version"])
        for row in rows
    ]
