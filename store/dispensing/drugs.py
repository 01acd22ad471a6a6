"""Store which drugs are monitored, and how. The programme loads this table (rule 44)."""

from __future__ import annotations

import json
import tomllib
from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, datetime
from decimal import Decimal
from functools import cache, lru_cache
from importlib import resources
from typing import Literal, NamedTuple, cast, get_args

from messages.values.identifiers import NDC_DIGITS, is_digits
from store.contract import Row, Transaction, Value, as_moment, as_text
from store.fields import read
from store.paging import paged
from store.reviews.treatments import request_recount

Monitoring = Literal["over_48_hours", "any_supply"]
PACKAGE_DIGITS = 2
"""The last digits of an NDC are the package. The others identify the product."""
_AFTER_LABELER_DIGITS = 4 + PACKAGE_DIGITS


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

    For diabetes supplies it may be a labeler, without the last 6 digits.

    Args:
        schedule: ``II`` to ``V``. Empty for a drug that is monitored but not scheduled, such as gabapentin.
        drug_class: Such as ``opioid``, ``benzodiazepine``, ``stimulant`` or ``device``. May be empty.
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

    @property
    def is_device(self) -> bool:
        """Whether it is a diabetes supply, such as test strips. It is reported and shown, but counts for no indicator."""
        return self.drug_class == "device" and not self.schedule


Source = Literal["directory", "operator", "example", "earlier", "bulk"]
"""The FDA's directory, a correction, the made-up drugs, a load that did not note its source, or the FDA's unfinished drugs."""


class Entry(NamedTuple):
    """A row of the table. ``loaded_at`` is a time as the store keeps it."""

    drug: Drug
    source: Source
    loaded_at: str


class OtherProduct(NamedTuple):
    """A ``bulk`` ingredient without a monitored substance, or a product of the directory that may have one (``unjudged``)."""

    name: str
    kind: Literal["bulk", "unjudged"]


@dataclass(frozen=True, slots=True)
class Knowledge:
    """What the table says about some NDCs. An NDC in neither mapping is unknown.

    ``unmonitored`` has the names of products that the FDA lists without a monitored substance.
    """

    monitored: Mapping[str, Drug]
    unmonitored: Mapping[str, str]

    def __contains__(self, ndc: str) -> bool:
        """Return whether an NDC is known."""
        return ndc in self.monitored or ndc in self.unmonitored


@dataclass(frozen=True, slots=True)
class Contents:
    """The whole table by NDC, and the entries that corrections have replaced."""

    entries: dict[str, Entry]
    covered: dict[str, Entry]
    changed_at: str = ""
    others: dict[str, OtherProduct] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Changes:
    """The rows for each statement that turn the table, as it was after the change at ``seen``, into another."""

    seen: str
    rows: Mapping[str, Sequence[Sequence[Value]]]
    has_other_drugs: bool


class Dispensed(NamedTuple):
    """How often a product, or a compound with these ingredients, was dispensed."""

    products: tuple[str, ...]
    fills: int
    last_filled_on: str


async def by_ndc(tx: Transaction, ndcs: Collection[str]) -> Mapping[str, Drug] | None:
    """Return the monitored drugs and devices among these NDCs, or None if the table is empty.

    A package goes before its product, and a product before its labeler.
    """
    numbers = sorted({number for ndc in ndcs for number in (ndc, ndc[:-PACKAGE_DIGITS], labeler_of(ndc)) if number})
    rows = await tx.rows("drugs.among", numbers=json.dumps(numbers)) if numbers else ()
    if not rows and await tx.row("drugs.any") is None:
        return None
    known = {row["ndc"]: _familiar(cast("Hashable", row)) for row in rows}
    found = {ndc: drug for ndc in ndcs if (drug := in_force(known, ndc)) is not None}
    candidates = [ndc for ndc in ndcs if ndc not in found and is_device_labeler(known, labeler_of(ndc))]
    return found | await _devices_among(tx, candidates) if candidates else found


async def _devices_among(tx: Transaction, ndcs: Collection[str]) -> dict[str, Drug]:
    """Return the devices among these NDCs of device labelers. What the FDA lists is a drug, so it is no device."""
    if (await last_loads(tx)).keys() <= {"example"}:
        return {}  # nothing could tell yet whether a labeler also sells monitored drugs
    devices: dict[str, Drug] = {}
    for labeler in sorted(set(map(labeler_of, ndcs))):
        rows = await tx.rows("drugs.of_labeler", labeler=labeler, last=labeler + "9" * _AFTER_LABELER_DIGITS)
        if not any(rules_out_devices(row["source"], row["schedule"]) for row in rows):
            listed, device = {row["ndc"] for row in rows}, device_of(labeler)
            devices |= {
                ndc: device for ndc in ndcs if labeler_of(ndc) == labeler and ndc[:-PACKAGE_DIGITS] not in listed
            }
    return devices


def labeler_of(ndc: str) -> str:
    """Return the labeler's digits in the NDC of a package, or an empty text if it is none."""
    return ndc[:-_AFTER_LABELER_DIGITS] if len(ndc) >= NDC_DIGITS and is_digits(ndc) else ""


def is_device_labeler(entries: Mapping[str, Entry], labeler: str) -> bool:
    """Tell whether this release or an operator's entry names a labeler as one of diabetes supplies."""
    return labeler in entries or labeler.lstrip("0") in _released_labelers()


@cache
def _released_labelers() -> frozenset[str]:
    """Return the codes without leading zeros, because an NDC of 12 digits has one more."""
    text = resources.files("store.dispensing").joinpath("device_labelers.toml").read_text("utf-8")
    return frozenset(labeler.lstrip("0") for labeler in tomllib.loads(text)["labelers"])


def rules_out_devices(source: str, schedule: str) -> bool:
    """Tell whether an entry shows that its labeler sells monitored drugs. A correction without a schedule may be a device."""
    return bool(schedule) or source in ("directory", "earlier", "bulk")


def device_of(labeler: str) -> Drug:
    """Return the entry for all diabetes supplies of a labeler. They are reported at any supply, but not for animals."""
    return Drug(labeler, "Diabetes supply", "", "device", "any_supply", for_animals=False, amounts=())


async def knowledge_of(tx: Transaction, ndcs: Collection[str]) -> Knowledge:
    """Return which of these NDCs are monitored, and which are known to have no monitored substance."""
    monitored = await by_ndc(tx, ndcs) or {}
    products = {ndc: ndc[:-PACKAGE_DIGITS] for ndc in ndcs if ndc not in monitored and ndc.isdigit()}
    names = await unmonitored_among(tx, set(products.values()))
    return Knowledge(monitored, {ndc: names[product] for ndc, product in products.items() if product in names})


def in_force(entries: Mapping[str, Entry], ndc: str) -> Drug | None:
    """Return the drug of an NDC. A package of the directory has no facts of its own, so its product's apply."""
    own, product = entries.get(ndc), entries.get(ndc[:-PACKAGE_DIGITS])
    if own is None:
        return product.drug if product else None
    if product is None or own.source == "operator" or own.source == product.source == "example":
        return own.drug
    return _as_package(product.drug, ndc)


@lru_cache(maxsize=4096)
def _as_package(product: Drug, ndc: str) -> Drug:
    return replace(product, ndc=ndc)


async def contents(tx: Transaction) -> Contents:
    """Return the whole table."""
    pages = paged(tx, "drugs.listed", page=10_000, after={"after": ("ndc", "")}, schedule="")
    entries = _by_number([row async for rows in pages for row in rows])
    last = await tx.row("drugs.last_change")
    others = {row["ndc"]: OtherProduct(row["name"], row["kind"]) for row in await tx.rows("drugs.others")}
    return Contents(entries, _by_number(await tx.rows("drugs.covered")), last["changed_at"] if last else "", others)


def changes_between(before: Contents, after: Contents) -> Changes:
    """Return the differences. This takes seconds, so it is done before the transaction that writes them."""
    rows: dict[str, Sequence[Sequence[Value]]] = {
        "drugs.remove": [(ndc,) for ndc in before.entries.keys() - after.entries.keys()],
        "drugs.put": [_values(entry) for ndc, entry in after.entries.items() if entry != before.entries.get(ndc)],
        "drugs.uncover": [(ndc,) for ndc, entry in before.covered.items() if entry != after.covered.get(ndc)],
        "drugs.cover": [_values(entry) for ndc, entry in after.covered.items() if entry != before.covered.get(ndc)],
        "drugs.remove_other": [(ndc,) for ndc in before.others.keys() - after.others.keys()],
        "drugs.put_other": [(ndc, *other) for ndc, other in after.others.items() if other != before.others.get(ndc)],
    }
    numbers = before.entries.keys() | after.entries.keys()
    has_other_drugs = any(in_force(before.entries, ndc) != in_force(after.entries, ndc) for ndc in numbers)
    return Changes(before.changed_at, rows, has_other_drugs)


async def write_changes(tx: Transaction, changes: Changes, *, now: datetime) -> bool:
    """Store the differences. Return False, and store nothing, if another change came first.

    All patients are counted again only if a drug has changed.
    """
    if not await tx.run("drugs.take_turn", changed_at=as_text(now), seen=changes.seen):
        return False
    for statement, rows in changes.rows.items():
        await tx.insert_all(statement, rows)
    if changes.has_other_drugs:
        await request_recount(tx)
    return True


async def unmonitored_among(tx: Transaction, products: Collection[str]) -> dict[str, str]:
    """Return the names of those products that the FDA lists without a monitored substance."""
    rows = await tx.rows("drugs.unmonitored", numbers=json.dumps(sorted(products))) if products else ()
    return {row["ndc"]: row["name"] for row in rows}


async def all_unmonitored(tx: Transaction) -> dict[str, str]:
    """Return the names of all products of the directory without a monitored substance."""
    return {row["ndc"]: row["name"] for row in await tx.rows("drugs.all_unmonitored")}


async def change_unmonitored(tx: Transaction, names: Mapping[str, str], *, no_longer: Iterable[str]) -> None:
    """Store products without a monitored substance, and remove others from them."""
    await tx.insert_all("drugs.put_unmonitored", sorted(names.items()))
    await tx.insert_all("drugs.remove_unmonitored", [(ndc,) for ndc in no_longer])


async def last_loads(tx: Transaction) -> dict[Source, datetime]:
    """Return when each source that has finished drugs in the table was last loaded."""
    (row,) = await tx.rows("drugs.last_loads")
    return {source: as_moment(row[source]) for source in get_args(Source) if source != "bulk" and row[source]}


async def has_bulk(tx: Transaction) -> bool:
    """Return whether the table has any of the FDA's unfinished drugs."""
    return await tx.row("drugs.any_bulk") is not None


async def dispensed(tx: Transaction, *, received_from: date, received_to: date) -> list[Dispensed]:
    """Return what the active records name that were received on these days."""
    rows = await tx.rows(
        "drugs.dispensed", received_from=received_from.isoformat(), received_to=received_to.isoformat()
    )
    return [Dispensed(tuple(row["products"].split()), row["fills"], row["last_filled_on"]) for row in rows]


def _by_number(rows: Iterable[Row]) -> dict[str, Entry]:
    return {row["ndc"]: _entry(row) for row in rows}


def _entry(row: Row) -> Entry:
    return Entry(_drug(row), row["source"], row["loaded_at"])


_familiar = lru_cache(maxsize=4096)(_entry)
"""Most fills are of the same few drugs. The whole row is the key, so a changed one is read again."""


def _values(entry: Entry) -> tuple[Value, ...]:
    d = entry.drug
    return (
        d.ndc, d.name, d.schedule, d.drug_class, d.monitoring, int(d.for_animals), *d.composition, entry.loaded_at,
        _as_json(d.amounts), d.route, d.release, int(d.is_sedative), int(d.is_hidden), entry.source,
    )  # fmt: skip


def _drug(row: Row) -> Drug:
    composition = Composition(row["ingredient"], row["strength"], row["form"])
    return read(Drug, row, drug_class=row["class"], composition=composition, amounts=_amounts(row["amounts"]))


def _as_json(amounts: tuple[Amount, ...] | None) -> str:
    return "" if amounts is None else json.dumps([(name, str(mg), per) for name, mg, per in amounts])


def _amounts(text: str) -> tuple[Amount, ...] | None:
    return tuple(Amount(name, Decimal(mg), per) for name, mg, per in json.loads(text)) if text else None
