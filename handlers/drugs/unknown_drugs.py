"""Count the fills whose drug the table does not know (rule 44). Histories cannot assess them."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from datetime import date

from messages.asap.dispensing import NO_NDC
from store.contract import Transaction
from store.dispensing import drugs


@dataclass(frozen=True, slots=True)
class UnknownProduct:
    """A product code as pharmacies sent it. It is empty for products and ingredients without one."""

    ndc: str
    fills: int
    last_filled_on: str


@dataclass(frozen=True, slots=True)
class UnknownDrugs:
    """Unknown products, the most frequent first. A compound with several of them is one of the ``fills``."""

    fills: int
    products: list[UnknownProduct]


async def unknown_drugs(tx: Transaction, *, received_from: date, received_to: date) -> UnknownDrugs:
    """Return the unknown products among the active records that were received on these days."""
    dispensed = await drugs.dispensed(tx, received_from=received_from, received_to=received_to)
    known = await drugs.knowledge_of(tx, {code for one in dispensed for code in one.products})
    total, fills = 0, Counter[str]()
    last: dict[str, str] = {}
    for one in dispensed:
        codes = {"" if code == NO_NDC else code for code in one.products or (NO_NDC,) if code not in known}
        if codes:
            total += one.fills
        for code in codes:
            fills[code] += one.fills
            last[code] = max(last.get(code, ""), one.last_filled_on)
    by_count = sorted(fills, key=lambda code: (-fills[code], code))
    return UnknownDrugs(total, [UnknownProduct(code, fills[code], last[code]) for code in by_count])
