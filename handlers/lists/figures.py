"""Define the administrators' list of quarterly statistics. It only reads what a scheduled job has stored (rule 128)."""

from collections.abc import Sequence

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import computed_list
from handlers.measures.publishing import LISTED_MEASURES, shown_quarters
from messages.lists.figures import ListedFigures
from store.contract import Row
from store.measures.figures import load_quarter


@computed_list(owners.administrator)
async def figures(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedFigures]:
    """Statistics for the last eight quarters, with small counts suppressed."""
    is_on = context.policy.figures_page
    quarter_names = map(str, reversed(shown_quarters(context.today))) if is_on else ()
    quarters = tuple([await load_quarter(context.tx, name) for name in quarter_names])
    return [ListedFigures(is_on=is_on, measures=LISTED_MEASURES, quarters=quarters)]
