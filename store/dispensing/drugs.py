"""Read the drug table, which says which drugs are monitored and how. The program's staff loads it (rule 44).

In the NDC 00406-0123-01, the labeler (the company) is 00406, the product is 00406-0123, and the last two digits are the
package. NDCs are stored without dashes, and an entry can be for any of the three levels. Most entries come from the
FDA's NDC directory. A correction is an operator's entry that overrides one of those.

A device is a diabetes supply, such as test strips. The directory does not list devices, so they are recognized by their
labeler: a product is a device if its labeler is known to make them and sells no monitored drug, and the FDA does not list it.
A few products of other labelers are built in.

``drug_changes.py`` writes the entries.
"""

import json
import tomllib
from collections.abc import Collection, Hashable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import cache, lru_cache
from importlib import resources
from typing import Literal, NamedTuple, cast, get_args

from messages.values.identifiers import NDC_DIGITS, is_digits
from store.contract import Row, Transaction, Value, parse_timestamp
from store.fields import build_from_row
from store.paging import SortColumn, paged

Monitoring = Literal["over_48_hours", "any_supply"]
PACKAGE_DIGITS = 2
"""The last digits of an NDC are the package. The others identify the product."""
_PRODUCT_DIGITS = 4
_AFTER_LABELER_DIGITS = _PRODUCT_DIGITS + PACKAGE_DIGITS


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
        amounts: The strength as numbers. Empty if it is not understood. None if ``composition`` has not been parsed yet;
            the fields that follow are then meaningless.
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
"""The FDA's directory, a correction, the sample drugs, a load that did not record its source, or the FDA's bulk drugs."""


class DrugEntry(NamedTuple):
    """A row of the drug table. ``loaded_at`` is a stored timestamp."""

    drug: Drug
    source: Source
    loaded_at: str


class OtherProduct(NamedTuple):
    """A ``bulk`` ingredient without a monitored substance, or a product of the directory that may have one (``unjudged``)."""

    name: str
    kind: Literal["bulk", "unjudged"]


@dataclass(frozen=True, slots=True)
class DrugLookup:
    """What the table says about some NDCs. An NDC in neither mapping is unknown.

    ``unmonitored`` has the names of products that the FDA lists without a monitored substance.
    """

    monitored: Mapping[str, Drug]
    unmonitored: Mapping[str, str]

    def __contains__(self, ndc: str) -> bool:
        """Return whether an NDC is known."""
        return ndc in self.monitored or ndc in self.unmonitored


@dataclass(frozen=True, slots=True)
class DrugTableContents:
    """The whole drug table. All mappings are by NDC."""

    entries: dict[str, DrugEntry]
    covered: dict[str, DrugEntry]
    """The entries that corrections have replaced."""
    changed_at: str = ""
    """The time of the table's last change, which serves as its version."""
    others: dict[str, OtherProduct] = field(default_factory=dict)
    """The bulk ingredients without a monitored substance, and the products that could not be classified."""


class Dispensed(NamedTuple):
    """How often a product, or a compound with these ingredients, was dispensed."""

    products: tuple[str, ...]
    fills: int
    last_filled_on: str


async def load_by_ndc(tx: Transaction, ndcs: Collection[str]) -> Mapping[str, Drug] | None:
    """Return the monitored drug or device for each of these NDCs that has one, or None if the table is empty.

    An entry for a package takes precedence over its product, and a product over its labeler.
    """
    numbers = sorted(list_entry_numbers(ndcs))
    rows = await tx.rows("drugs.among", numbers=numbers) if numbers else ()
    if not rows and await tx.row("drugs.any") is None:
        return None
    entries = {row["ndc"]: _read_entry_cached(cast("Hashable", row)) for row in rows}
    drugs = {ndc: drug for ndc in ndcs if (drug := resolve_drug(entries, ndc)) is not None}
    unlisted = [ndc for ndc in ndcs if ndc not in drugs]
    possible_devices = [
        ndc for ndc in unlisted if _is_builtin_device(ndc) or is_device_labeler(entries, extract_labeler(ndc))
    ]
    if possible_devices:
        drugs |= await _find_devices(tx, possible_devices)
    return drugs


def list_entry_numbers(ndcs: Iterable[str]) -> set[str]:
    """Return the packages, products and labelers whose entries decide what these NDCs stand for."""
    return {number for ndc in ndcs for number in (ndc, ndc[:-PACKAGE_DIGITS], extract_labeler(ndc)) if number}


async def _find_devices(tx: Transaction, ndcs: Collection[str]) -> dict[str, Drug]:
    """Return the devices among these NDCs of device labelers. A product that the FDA lists is a drug, and so not a device."""
    if not _can_recognize_devices(await last_loads(tx)):
        return {}
    devices = {ndc: build_device(ndc[:-PACKAGE_DIGITS]) for ndc in ndcs if _is_builtin_device(ndc)}
    for labeler in sorted({extract_labeler(ndc) for ndc in ndcs if ndc not in devices}):
        highest_ndc = labeler + "9" * _AFTER_LABELER_DIGITS
        rows = await tx.rows("drugs.of_labeler", labeler=labeler, last=highest_ndc)
        if any(rules_out_devices(row["source"], row["schedule"]) for row in rows):
            continue
        listed_products = {row["ndc"] for row in rows}
        device = build_device(labeler)
        for ndc in ndcs:
            if extract_labeler(ndc) == labeler and ndc[:-PACKAGE_DIGITS] not in listed_products:
                devices[ndc] = device
    return devices


def list_device_labelers(table: DrugTableContents) -> set[str]:
    """Return all labelers whose unlisted products are devices. ``_find_devices`` asks the database the same about a few."""
    if not _can_recognize_devices(entry.source for entry in table.entries.values()):
        return set()
    labeler_lengths = [digits - _AFTER_LABELER_DIGITS for digits in (NDC_DIGITS, NDC_DIGITS + 1)]
    labelers = {labeler.zfill(length) for labeler in _load_builtin_codes("labelers") for length in labeler_lengths}
    labelers.update(ndc for ndc in table.entries if len(ndc) in labeler_lengths)
    for ndc, entry in (*table.entries.items(), *table.covered.items()):
        if rules_out_devices(entry.source, entry.drug.schedule):
            labelers -= {ndc[:length] for length in labeler_lengths}
    return labelers


def _can_recognize_devices(loaded_sources: Iterable[Source]) -> bool:
    """Return whether the table has real products. Sample and bulk drugs do not show which labelers sell monitored ones."""
    return any(source not in ("example", "bulk") for source in loaded_sources)


def extract_labeler(ndc: str) -> str:
    """Return the labeler's digits in the NDC of a package, or an empty text if it is not such an NDC."""
    return ndc[:-_AFTER_LABELER_DIGITS] if len(ndc) >= NDC_DIGITS and is_digits(ndc) else ""


def is_device_labeler(entries: Mapping[str, DrugEntry], labeler: str) -> bool:
    """Return whether an operator's entry or the built-in list names a labeler as a maker of diabetes supplies."""
    return labeler in entries or labeler.lstrip("0") in _load_builtin_codes("labelers")


def _is_builtin_device(ndc: str) -> bool:
    return bool(extract_labeler(ndc)) and ndc[:-PACKAGE_DIGITS].lstrip("0") in _load_builtin_codes("products")


@cache
def _load_builtin_codes(level: Literal["labelers", "products"]) -> frozenset[str]:
    """Return the built-in codes of devices without leading zeros, because an NDC of 12 digits has one more."""
    text = resources.files("store.dispensing").joinpath("device_labelers.toml").read_text("utf-8")
    return frozenset(code.replace("-", "").lstrip("0") for code in tomllib.loads(text)[level])


def rules_out_devices(source: str, schedule: str) -> bool:
    """Return whether an entry shows that its labeler sells monitored drugs. An unscheduled correction may be a device."""
    return bool(schedule) or source in ("directory", "earlier", "bulk")


def build_device(labeler: str) -> Drug:
    """Return the entry for all diabetes supplies of a labeler. They are reported at any supply, but not for animals."""
    return Drug(
        ndc=labeler,
        name="Diabetes supply",
        schedule="",
        drug_class="device",
        monitoring="any_supply",
        for_animals=False,
        amounts=(),
    )


async def look_up_drugs(tx: Transaction, ndcs: Collection[str]) -> DrugLookup:
    """Return which of these NDCs are monitored, and which are known to have no monitored substance."""
    monitored = await load_by_ndc(tx, ndcs) or {}
    products = {ndc: ndc[:-PACKAGE_DIGITS] for ndc in ndcs if ndc not in monitored and ndc.isdigit()}
    names = await load_unmonitored(tx, set(products.values()))
    return DrugLookup(monitored, {ndc: names[product] for ndc, product in products.items() if product in names})


def resolve_drug(entries: Mapping[str, DrugEntry], ndc: str) -> Drug | None:
    """Return the drug that an NDC stands for, or None if neither the package nor its product has an entry.

    A package from the directory has no details of its own, so those of its product apply.
    """
    package = entries.get(ndc)
    product = entries.get(ndc[:-PACKAGE_DIGITS])
    if package is None:
        return product.drug if product else None
    if product is None:
        return package.drug
    has_own_details = package.source == "operator" or package.source == product.source == "example"
    return package.drug if has_own_details else _as_package(product.drug, ndc)


@lru_cache(maxsize=4096)
def _as_package(product: Drug, ndc: str) -> Drug:
    return replace(product, ndc=ndc)


async def load_contents(tx: Transaction) -> DrugTableContents:
    """Return the whole table."""
    pages = paged(tx, "drugs.listed", page=10_000, after={"after": SortColumn("ndc", starts_after="")}, schedule="")
    entries = _by_number([row async for rows in pages for row in rows])
    last_change = await tx.row("drugs.last_change")
    others = {row["ndc"]: OtherProduct(row["name"], row["kind"]) for row in await tx.rows("drugs.others")}
    covered = _by_number(await tx.rows("drugs.covered"))
    return DrugTableContents(
        entries, covered, changed_at=last_change["changed_at"] if last_change else "", others=others
    )


async def load_unmonitored(tx: Transaction, products: Collection[str]) -> dict[str, str]:
    """Return the names of those products that the FDA lists without a monitored substance."""
    rows = await tx.rows("drugs.unmonitored", numbers=sorted(products)) if products else ()
    return {row["ndc"]: row["name"] for row in rows}


async def load_all_unmonitored(tx: Transaction) -> dict[str, str]:
    """Return the names of all products of the directory without a monitored substance."""
    return {row["ndc"]: row["name"] for row in await tx.rows("drugs.all_unmonitored")}


async def change_unmonitored(tx: Transaction, names: Mapping[str, str], *, no_longer: Iterable[str]) -> None:
    """Store the names of products without a monitored substance, and remove the NDCs in ``no_longer`` from that list."""
    await tx.insert_all("drugs.put_unmonitored", sorted(names.items()))
    await tx.insert_all("drugs.remove_unmonitored", [(ndc,) for ndc in no_longer])


async def last_loads(tx: Transaction) -> dict[Source, datetime]:
    """Return when each source of the table's entries was last loaded. Bulk drugs are left out."""
    (row,) = await tx.rows("drugs.last_loads")
    return {source: parse_timestamp(row[source]) for source in get_args(Source) if source != "bulk" and row[source]}


async def has_bulk(tx: Transaction) -> bool:
    """Return whether the table has any of the FDA's bulk (unfinished) drugs."""
    return await tx.row("drugs.any_bulk") is not None


async def count_dispensed(tx: Transaction, *, received_from: date, received_to: date) -> list[Dispensed]:
    """Count the active records that were received in a period, by product or list of ingredients."""
    rows = await tx.rows("drugs.dispensed", received_from=received_from, received_to=received_to)
    return list(map(_read_dispensed, rows))


async def count_submitted(tx: Transaction, *, received_from: date, received_to: date) -> list[Dispensed]:
    """Count like ``count_dispensed``, but without imported records, and for each day on its own."""
    days = [received_from + timedelta(days=offset) for offset in range((received_to - received_from).days + 1)]
    return [_read_dispensed(row) for day in days for row in await tx.rows("drugs.submitted", day=day)]


def _read_dispensed(row: Row) -> Dispensed:
    return Dispensed(tuple(row["products"].split()), row["fills"], row["last_filled_on"])


def _by_number(rows: Iterable[Row]) -> dict[str, DrugEntry]:
    """Return the entries in these rows, by NDC."""
    return {row["ndc"]: _read_entry(row) for row in rows}


def _read_entry(row: Row) -> DrugEntry:
    return DrugEntry(_read_drug(row), row["source"], row["loaded_at"])


_read_entry_cached = lru_cache(maxsize=4096)(_read_entry)
"""Most fills are of the same few drugs. The whole row is the key, so a changed one is read again."""


def encode_entry(entry: DrugEntry) -> tuple[Value, ...]:
    """Return an entry's columns in the order of the INSERT statements."""
    drug = entry.drug
    return (
        drug.ndc,
        drug.name,
        drug.schedule,
        drug.drug_class,
        drug.monitoring,
        int(drug.for_animals),
        *drug.composition,
        entry.loaded_at,
        _encode_amounts(drug.amounts),
        drug.route,
        drug.release,
        int(drug.is_sedative),
        int(drug.is_hidden),
        entry.source,
    )


def _read_drug(row: Row) -> Drug:
    composition = Composition(row["ingredient"], row["strength"], row["form"])
    return build_from_row(
        Drug, row, drug_class=row["class"], composition=composition, amounts=_decode_amounts(row["amounts"])
    )


def _encode_amounts(amounts: tuple[Amount, ...] | None) -> str:
    return "" if amounts is None else json.dumps([(name, str(mg), per) for name, mg, per in amounts])


def _decode_amounts(text: str) -> tuple[Amount, ...] | None:
    return tuple(Amount(name, Decimal(mg), per) for name, mg, per in json.loads(text)) if text else None
