"""The list that tells administrators which medical marijuana cards are loaded (rule 101)."""

from collections.abc import Sequence
from dataclasses import asdict

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import computed_list
from messages.lists.patients import ListedCards
from store.contract import Row
from store.history import cards


@computed_list(owners.administrator, is_slow=True)
async def card_list(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedCards]:
    """Size and source of the most recent list of medical marijuana cards."""
    newest = await cards.newest_list(context.tx)
    if newest is None:
        return []
    return [ListedCards(**asdict(newest), unlisted=await cards.count_unlisted(context.tx, newest, today=context.today))]
