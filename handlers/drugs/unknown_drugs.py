"""Count the fills whose drug is not in the drug table (rule 44). Patient reports cannot assess them."""

from collections import Counter
from dataclasses import dataclass
from datetime import date

from messages.asap.dispensing import NO_NDC
from store.contract import Transaction
from store.dispensing import drugs


@dataclass(frozen=True, slots=True)
class UnknownProduct:
    """An unknown product and its number of fills. ``ndc`` is as pharmacies sent it, or empty for products without a code."""

    ndc: str
    fills: int
    last_filled_on: str


@dataclass(frozen=True, slots=True)
class UnknownDrugs:
    """Unknown products, the most frequent first. In the total, ``fills``, a compound with several of them counts once."""

    fills: int
    products: list[UnknownProduct]


async def unknown_drugs(
    tx: Transaction,
    *,
    received_from: date,
    received_to: date,
    includes_imports: bool = True,
    includes_codeless: bool = True,
) -> UnknownDrugs:
    """Return the unknown products among the active records that were received on these days.

    A *codeless* record has neither a product ID nor ingredients, which is allowed for cannabis. No drug table can identify it.
    """
    count = drugs.count_dispensed if includes_imports else drugs.count_submitted
    # Each group counts the fills of one product, or of one combination of ingredients.
    groups = await count(tx, received_from=received_from, received_to=received_to)
    groups = [group for group in groups if group.products or includes_codeless]
    dispensed_ndcs = {ndc for group in groups for ndc in group.products}
    known_ndcs = await drugs.look_up_drugs(tx, dispensed_ndcs)

    total_fills = 0
    fills_by_ndc = Counter[str]()
    last_filled_by_ndc: dict[str, str] = {}
    for group in groups:
        ndcs = group.products or (NO_NDC,)  # NO_NDC is the placeholder for a product without a code
        unknown_ndcs = {"" if ndc == NO_NDC else ndc for ndc in ndcs if ndc not in known_ndcs}
        if unknown_ndcs:
            total_fills += group.fills
        for ndc in unknown_ndcs:
            fills_by_ndc[ndc] += group.fills
            last_filled_by_ndc[ndc] = max(last_filled_by_ndc.get(ndc, ""), group.last_filled_on)

    most_frequent_first = sorted(fills_by_ndc, key=lambda ndc: (-fills_by_ndc[ndc], ndc))
    products = [UnknownProduct(ndc, fills_by_ndc[ndc], last_filled_by_ndc[ndc]) for ndc in most_frequent_first]
    return UnknownDrugs(total_fills, products)
