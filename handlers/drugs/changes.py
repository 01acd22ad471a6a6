"""Decide what a load does to the table of drugs (rule 44).

A correction goes before the directory, and the directory before the examples and the bulk ingredients. A product that leaves
the directory stays, because patients' histories still name it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from handlers.drugs.table import DrugFiles, Remark, described
from messages.values.identifiers import NDC_DIGITS
from store.contract import Store, Transaction, as_text
from store.dispensing import drugs
from store.dispensing.drugs import PACKAGE_DIGITS, Changes, Contents, Drug, Entry, OtherProduct, in_force


@dataclass(frozen=True, slots=True)
class Loaded:
    """How many products and packages a load stored, and what the operator should know about it."""

    number: int
    remarks: list[Remark]


async def load(store: Store, files: DrugFiles, *, now: datetime, dry_run: bool = False) -> Loaded:
    """Store what the files say in one short transaction. If another load comes in between, compare again."""
    while True:
        before, unmonitored = await store.read(drugs.contents), await store.read(drugs.all_unmonitored)
        table = _Table(before, as_text(now))
        table.add_examples([drug for drug in files.examples.values() if drug.ndc not in unmonitored])
        table.add_directory(files)
        if files.bulk:
            table.add_bulk(files.bulk, finished=unmonitored.keys() | files.unmonitored.keys())
        table.add_corrections(files.corrections.values())
        table.check_device_labelers()
        write = partial(
            _write,
            changes=drugs.changes_between(before, table.finished()),
            unmonitored={ndc: name for ndc, name in files.unmonitored.items() if unmonitored.get(ndc) != name},
            no_longer=[ndc for ndc in (*files.products, *files.unjudged) if ndc in unmonitored],
            now=now,
        )
        if dry_run or await store.write(write):
            return Loaded(
                len(table.loaded), [*files.remarks, *(files.bulk.remarks if files.bulk else ()), *table.remarks]
            )


async def _write(
    tx: Transaction, *, changes: Changes, unmonitored: Mapping[str, str], no_longer: Collection[str], now: datetime
) -> bool:
    if not await drugs.write_changes(tx, changes, now=now):
        return False
    await drugs.change_unmonitored(tx, unmonitored, no_longer=no_longer)
    return True


async def take_back(store: Store, ndc: str, *, now: datetime) -> bool:
    """Remove a correction, so that the entry before it applies again. Return whether there was one."""
    while True:
        before = await store.read(drugs.contents)
        table = _Table(before, as_text(now))
        if not table.is_corrected(ndc):
            return False
        table.remove_correction(ndc)
        changes = drugs.changes_between(before, table.finished())
        if await store.write(partial(drugs.write_changes, changes=changes, now=now)):
            return True


class _Table:
    """A copy of the table that is being changed."""

    def __init__(self, before: Contents, loaded_at: str) -> None:
        self._entries, self._covered = dict(before.entries), dict(before.covered)
        self._others = dict(before.others)
        self._loaded_at = loaded_at
        self.loaded: set[str] = set()
        self.remarks: list[Remark] = []

    def is_corrected(self, ndc: str) -> bool:
        return ndc in self._entries and self._entries[ndc].source == "operator"

    def add_examples(self, examples: Collection[Drug]) -> None:
        """Add examples where nothing real is known. Some have the NDC of a real product."""
        for drug in examples:
            there = (self._entries.get(drug.ndc), self._entries.get(drug.ndc[:-PACKAGE_DIGITS]))
            if all(entry is None or entry.source == "example" for entry in there):
                self._entries[drug.ndc] = Entry(drug, "example", self._loaded_at)
                self.loaded.add(drug.ndc)

    def add_directory(self, files: DrugFiles) -> None:
        if files.has_products:
            self._remove_examples()
        for drug in files.products.values():
            self._add_product(drug)
        for ndc in sorted((self._entries.keys() | self._covered.keys()) & files.unmonitored.keys()):
            self._unmonitor(ndc, files.unmonitored[ndc])
        for ndc in self._others.keys() & {*files.products, *files.unmonitored}:
            del self._others[ndc]
        self._others |= dict.fromkeys(files.unjudged - files.products.keys(), OtherProduct("", "unjudged"))
        for ndc in files.packages:
            product = self._entries.get(ndc[:-PACKAGE_DIGITS])
            if product is not None and self._source_beneath(product.drug.ndc) not in ("example", "bulk"):
                # A package is as old as its product: package.txt alone brings no new facts.
                is_new = product.drug.ndc in files.products or product.source == "directory"
                source: drugs.Source = "directory" if is_new else "earlier"
                self._put_beneath(Entry(replace(product.drug, ndc=ndc), source, product.loaded_at))

    def add_bulk(self, bulk: DrugFiles, *, finished: Collection[str]) -> None:
        """Add unfinished drugs where no finished product has the number. ``finished`` are those that are not monitored."""
        for ndc in dict.fromkeys((*bulk.products, *bulk.unmonitored, *bulk.unjudged)):
            source, other = self._source_beneath(ndc), self._others.get(ndc)
            if ndc in finished or source not in (None, "bulk") or (other and other.kind == "unjudged"):
                if ndc in bulk.products and source is None:
                    text = "The directory has a finished product with this number, which counts instead."
                    self._remark("kept", bulk.products[ndc], text)
                continue
            self._others.pop(ndc, None)
            if ndc in bulk.products:
                self._put_beneath(Entry(bulk.products[ndc], "bulk", self._loaded_at))
            elif ndc in bulk.unmonitored:
                self._unmonitor(ndc, bulk.unmonitored[ndc])
                self._others[ndc] = OtherProduct(bulk.unmonitored[ndc], "bulk")

    def add_corrections(self, corrections: Collection[Drug]) -> None:
        for drug in corrections:
            if drug.ndc in self._entries and self._entries[drug.ndc].source in ("directory", "earlier", "bulk"):
                self._covered[drug.ndc] = self._entries[drug.ndc]
            self._entries[drug.ndc] = Entry(drug, "operator", self._loaded_at)
            self.loaded.add(drug.ndc)
        given = {drug.ndc for drug in corrections}
        for ndc, entry in self._entries.items():
            if ndc[:-PACKAGE_DIGITS] in given and ndc not in given and entry.source == "operator":
                self._remark("kept", entry.drug, "This package keeps its own correction.")

    def check_device_labelers(self) -> None:
        """Name each labeler of devices that has a monitored product, because its other products are then unknown."""
        named = set()
        for ndc, entry in (*self._entries.items(), *self._covered.items()):
            labeler = drugs.labeler_of(ndc if len(ndc) >= NDC_DIGITS else ndc + "0" * PACKAGE_DIGITS)
            is_new = labeler not in named and drugs.is_device_labeler(self._entries, labeler)
            if is_new and drugs.rules_out_devices(entry.source, entry.drug.schedule):
                named.add(labeler)
                text = f"It is monitored, so the labeler {labeler} does not count as one of diabetes supplies."
                self._remark("doubtful", entry.drug, text)

    def remove_correction(self, ndc: str) -> None:
        if ndc in self._covered:
            self._entries[ndc] = self._covered.pop(ndc)
        else:
            del self._entries[ndc]

    def finished(self) -> Contents:
        """Return the table, in which each package of the directory is a true copy of a product."""
        entries = {}
        for ndc, entry in self._entries.items():
            is_copy = entry.source in ("directory", "earlier") and len(ndc) >= NDC_DIGITS
            if not is_copy or ndc[:-PACKAGE_DIGITS] in self._entries:
                entries[ndc] = entry._replace(drug=in_force(self._entries, ndc) or entry.drug)
        return Contents(entries, self._covered, others=self._others)

    def _source_beneath(self, ndc: str) -> drugs.Source | None:
        """Return the source of the entry that would apply without a correction."""
        entry = (self._covered if self.is_corrected(ndc) else self._entries).get(ndc)
        return entry.source if entry else None

    def _remove_examples(self) -> None:
        self._entries = {ndc: entry for ndc, entry in self._entries.items() if entry.source != "example"}
        self.loaded &= self._entries.keys()

    def _add_product(self, drug: Drug) -> None:
        old = self._entries.get(drug.ndc)
        if old is not None and old.source == "operator":
            self._remark("kept", old.drug, f"Your correction stays. The directory says: {described(drug)}.")
        elif old is not None and old.source == "earlier" and old.drug.name.casefold() != drug.name.casefold():
            self._remark("replaced", drug, f"The entry was {described(old.drug)}. Load it again if it was yours.")
        elif old is not None and old.drug.composition.strength and not drug.composition.ingredient:
            self._remark("kept", old.drug, "The entry stays, because the directory no longer says what it contains.")
            drug = old.drug
        self._put_beneath(Entry(drug, "directory", self._loaded_at))

    def _put_beneath(self, entry: Entry) -> None:
        """Store an entry of the FDA, beneath a correction if there is one."""
        ndc = entry.drug.ndc
        (self._covered if self.is_corrected(ndc) else self._entries)[ndc] = entry
        self.loaded.add(ndc)

    def _unmonitor(self, ndc: str, name: str) -> None:
        self._covered.pop(ndc, None)
        old = self._entries.get(ndc)
        if old is None:
            return
        if old.source != "operator" and not old.drug.schedule and old.drug.name == name:
            del self._entries[ndc]
            self._remark(
                "corrected", old.drug, "It is no longer monitored: the directory lists no such substance in it."
            )
        else:  # the directory may have lost the schedule, so a person decides
            self._entries[ndc] = old._replace(source="operator")
            text = "It stays, as a correction. The directory lists no monitored substance in it."
            self._remark("kept", old.drug, text)

    def _remark(self, kind: str, drug: Drug, text: str) -> None:
        self.remarks.append(Remark(kind, drug.ndc, drug.name, drug.schedule, text))
