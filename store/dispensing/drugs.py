"""Store which drugs are monitored, and how. The programme loads this table (rule 44)."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Literal, NamedTuple

from store.contract import Row, Transaction, as_text
from store.fields import read
from store.paging import paged
from store.reviews.treatments import request_recount

Monitoring = Literal["over_48_hours", "any_supply"]
PACKAGE_DIGITS = 2
"""The last digits of an NDC are the package. The others identify the product."""


class Composition(NamedTuple):
    """What a drug contains: ``hydrocodone/acetaminophen``, ``10/325 mg``, ``ER tablet``. Each is empty if it is unknown."""

    ingredient: str = ""
    strength: str = ""
    form: str = ""


UNKNOWN = Composition()


class Amount(NamedTuple):
    """The milligrams of one ingredient in one ``per``: ``each``, ``mL``, ``g``, or ``h`` for an hour of a patch."""

    ingredient: str
    mg: Decimal
    per: str


@dataclass(frozen=True, slots=True)
class Drug:
    """One monitored drug. ``ndc`` is a package (11 digits, or 12 by policy), or a product without the last 2 digits.

    Args:
        schedule: ``II`` to ``V``. Empty for a drug that is monitored but not scheduled, such as gabapentin.
        drug_class: A class that the programme uses, such as ``opioid``, ``benzodiazepine`` or ``stimulant``. May be empty.
        monitoring: Whether every supply is reported, or only one for more than 48 hours.
        for_animals: Whether it is also reported for animals.
        amounts: The strength as numbers. Empty if it is not understood. None if nobody has read ``composition`` yet; the
            fields that follow then say nothing.
        route: ``oral``, ``transmucosal``, ``nasal``, ``rectal``, ``transdermal``, ``injection`` or ``other``. Empty if unknown.
        release: ``extended`` or ``immediate``. Empty if unknown.
        is_sedative: Whether it is a benzodiazepine, a sleep aid, a barbiturate or the like.
        is_hidden: Whether it is collected, but shown to administrators only (rule 88).
    """

    ndc: str
    name: str
    schedule: str
    drug_class: str
    monitoring: Monitoring
    for_animals: bool
    composition: Composition = UNKNOWN
    amounts: tuple[Amount, ...] | None = None
    route: str = ""
    release: str = ""
    is_sedative: bool = False
    is_hidden: bool = False


async def put_all(tx: Transaction, drugs: Sequence[Drug], *, now: datetime) -> int:
    """Store drugs and replace those with the same number. Return how many there were. All patients are then counted again."""
    loaded_at = as_text(now)
    rows = [
        (d.ndc, d.name, d.schedule, d.drug_class, d.monitoring, int(d.for_animals), *d.composition, loaded_at,
         _as_json(d.amounts), d.route, d.release, int(d.is_sedative), int(d.is_hidden))
        for d in drugs
    ]  # fmt: skip
    await tx.insert_all("drugs.put", rows)
    await request_recount(tx)
    return len(rows)


async def by_ndc(tx: Transaction, ndcs: Collection[str]) -> Mapping[str, Drug] | None:
    """Return the monitored drugs among these NDCs. A package goes before its product. Return None if the table is empty."""
    numbers = sorted({number for ndc in ndcs for number in (ndc, ndc[:-PACKAGE_DIGITS]) if number})
    rows = await tx.rows("drugs.among", numbers=json.dumps(numbers)) if numbers else ()
    if not rows and await tx.row("drugs.any") is None:
        return None
    known = {row["ndc"]: _drug(row) for row in rows}
    found = {ndc: known.get(ndc) or known.get(ndc[:-PACKAGE_DIGITS]) for ndc in ndcs}
    return {ndc: drug for ndc, drug in found.items() if drug is not None}


async def listed(tx: Transaction, *, schedule: str = "", page: int = 1000) -> AsyncIterator[Sequence[Drug]]:
    """Yield all drugs by number, page by page."""
    async for rows in paged(tx, "drugs.listed", page=page, after={"after": ("ndc", "")}, schedule=schedule):
        yield [_drug(row) for row in rows]


def _drug(row: Row) -> Drug:
    composition = Composition(row["ingredient"], row["strength"], row["form"])
    return read(Drug, row, drug_class=row["class"], composition=composition, amounts=_amounts(row["amounts"]))


def _as_json(amounts: tuple[Amount, ...] | None) -> str:
    return "" if amounts is None else json.dumps([(name, str(mg), per) for name, mg, per in amounts])


def _amounts(text: str) -> tuple[Amount, ...] | None:
    return tuple(Amount(name, Decimal(mg), per) for name, mg, per in json.loads(text)) if text else None
