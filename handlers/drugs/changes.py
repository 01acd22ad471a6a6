"""Work out and store the changes that loading files makes to the drug table (rule 44).

The table is keyed by NDC (National Drug Code). A full NDC is a package, and without its last ``PACKAGE_DIGITS`` digits it is
a product. Each entry has a source:

- ``operator``: a correction that an operator loaded. It overrides every other source. The entry that it covers is saved,
  and applies again when the correction is removed. If a strength is set for a product that only the operator has listed,
  that listing is saved instead, so that a later strength can start from it.
- ``directory``: the FDA's NDC directory. It overrides examples and bulk ingredients.
- ``earlier``: an old load that did not record its source.
- ``bulk``: the FDA's list of unfinished drugs, which are ingredients for compounding.
- ``example``: made-up drugs for trying out the program.

A product that leaves the directory stays in the table, because patients' prescription histories still name it.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from handlers.drugs.table import DrugFiles, Remark, describe_drug
from messages.values.identifiers import NDC_DIGITS
from store.contract import Store, Transaction, format_db_timestamp
from store.dispensing import drugs
from store.dispensing.drug_changes import Changes, compute_changes, write_changes
from store.dispensing.drugs import (
    PACKAGE_DIGITS,
    Drug,
    DrugEntry,
    DrugTableContents,
    OtherProduct,
    resolve_drug,
)


@dataclass(frozen=True, slots=True)
class LoadResult:
    """The result of a load: the ``number`` of products and packages that it stored, and messages for the operator."""

    number: int
    remarks: list[Remark]


async def load(store: Store, files: DrugFiles, *, now: datetime, dry_run: bool = False) -> LoadResult:
    """Store the contents of the files in one short transaction. If another load comes in between, start over."""
    while True:
        stored_table = await store.read(drugs.load_contents)
        stored_unmonitored = await store.read(drugs.load_all_unmonitored)  # names by NDC
        draft = _DraftTable(stored_table, format_db_timestamp(now))
        draft.add_examples([drug for drug in files.examples.values() if drug.ndc not in stored_unmonitored])
        draft.add_directory(files)
        if files.bulk:
            draft.add_bulk(files.bulk, unmonitored_ndcs=stored_unmonitored.keys() | files.unmonitored.keys())
        draft.add_corrections(files.corrections.values(), has_only_strengths=files.has_only_strengths)
        draft.check_device_labelers()

        changed_unmonitored = {
            ndc: name for ndc, name in files.unmonitored.items() if stored_unmonitored.get(ndc) != name
        }
        # ``products`` are the monitored products, and ``unjudged`` those that could not be classified.
        possibly_monitored = (*files.products, *files.unjudged)
        no_longer_unmonitored = [ndc for ndc in possibly_monitored if ndc in stored_unmonitored]
        unmonitored_changes = {*no_longer_unmonitored, *(files.unmonitored.keys() - stored_unmonitored.keys())}
        write = partial(
            _write_load,
            changes=compute_changes(stored_table, draft.build_contents(), unmonitored_changes=unmonitored_changes),
            unmonitored=changed_unmonitored,
            no_longer_unmonitored=no_longer_unmonitored,
            now=now,
        )
        if dry_run or await store.write(write):
            bulk_remarks = files.bulk.remarks if files.bulk else []
            return LoadResult(len(draft.loaded_ndcs), [*files.remarks, *bulk_remarks, *draft.remarks])


async def _write_load(
    tx: Transaction,
    *,
    changes: Changes,
    unmonitored: Mapping[str, str],
    no_longer_unmonitored: Collection[str],
    now: datetime,
) -> bool:
    """Write the changes. Return False, and write nothing, if the table has changed since it was read."""
    if not await write_changes(tx, changes, now=now):
        return False
    await drugs.change_unmonitored(tx, unmonitored, no_longer=no_longer_unmonitored)
    return True


async def remove_drug_correction(store: Store, ndc: str, *, now: datetime) -> bool:
    """Remove a correction, so that the entry before it applies again. Return whether there was one."""
    while True:
        stored_table = await store.read(drugs.load_contents)
        draft = _DraftTable(stored_table, format_db_timestamp(now))
        if not draft.is_corrected(ndc):
            return False
        draft.remove_correction(ndc)
        changes = compute_changes(stored_table, draft.build_contents())
        if await store.write(partial(write_changes, changes=changes, now=now)):
            return True


class _DraftTable:
    """An in-memory copy of the drug table that is being changed."""

    def __init__(self, stored_table: DrugTableContents, loaded_at: str) -> None:
        self._entries = dict(stored_table.entries)
        # The entries that corrections have replaced.
        self._covered = dict(stored_table.covered)
        # Products without an entry: unmonitored bulk ingredients, and those that could not be classified ("unjudged").
        self._other_products = dict(stored_table.others)
        self._loaded_at = loaded_at
        self.loaded_ndcs: set[str] = set()
        self.remarks: list[Remark] = []

    def is_corrected(self, ndc: str) -> bool:
        return ndc in self._entries and self._entries[ndc].source == "operator"

    def add_examples(self, examples: Collection[Drug]) -> None:
        """Add examples where nothing real is known. Some have the NDC of a real product."""
        for drug in examples:
            own_entry = self._entries.get(drug.ndc)
            product_entry = self._entries.get(drug.ndc[:-PACKAGE_DIGITS])
            if all(entry is None or entry.source == "example" for entry in (own_entry, product_entry)):
                self._entries[drug.ndc] = DrugEntry(drug, "example", self._loaded_at)
                self.loaded_ndcs.add(drug.ndc)

    def add_directory(self, files: DrugFiles) -> None:
        """Apply the products and packages of the FDA's directory."""
        if files.has_products:
            self._remove_examples()
        for drug in files.products.values():
            self._add_product(drug)
        monitored_ndcs = self._entries.keys() | self._covered.keys()
        for ndc in sorted(monitored_ndcs & files.unmonitored.keys()):
            self._stop_monitoring(ndc, files.unmonitored[ndc])

        classified_ndcs = {*files.products, *files.unmonitored}
        for ndc in self._other_products.keys() & classified_ndcs:
            del self._other_products[ndc]
        unclassified_ndcs = files.unjudged - files.products.keys()
        self._other_products |= dict.fromkeys(unclassified_ndcs, OtherProduct(name="", kind="unjudged"))
        self._add_packages(files)

    def _add_packages(self, files: DrugFiles) -> None:
        """Add each package of a monitored, finished product as a copy of that product."""
        for ndc in files.packages:
            product = self._entries.get(ndc[:-PACKAGE_DIGITS])
            if product is None or self._get_uncorrected_source(product.drug.ndc) in ("example", "bulk"):
                continue
            # A package is as old as its product: package.txt alone brings no new facts.
            is_from_directory = product.drug.ndc in files.products or product.source == "directory"
            source: drugs.Source = "directory" if is_from_directory else "earlier"
            self._put_fda_entry(DrugEntry(replace(product.drug, ndc=ndc), source, product.loaded_at))

    def add_bulk(self, bulk: DrugFiles, *, unmonitored_ndcs: Collection[str]) -> None:
        """Add unfinished drugs, unless a finished product has the same NDC.

        ``unmonitored_ndcs`` are the finished products that are not monitored, and therefore have no entry.
        """
        for ndc in dict.fromkeys((*bulk.products, *bulk.unmonitored, *bulk.unjudged)):
            source = self._get_uncorrected_source(ndc)
            other_product = self._other_products.get(ndc)
            is_unclassified = other_product is not None and other_product.kind == "unjudged"
            is_finished_product = ndc in unmonitored_ndcs or source not in (None, "bulk") or is_unclassified
            if is_finished_product:
                if ndc in bulk.products and source is None:
                    text = "The FDA directory lists a finished product with this NDC, which takes precedence."
                    self._add_remark("kept", bulk.products[ndc], text)
                continue
            self._other_products.pop(ndc, None)
            if ndc in bulk.products:
                self._put_fda_entry(DrugEntry(bulk.products[ndc], "bulk", self._loaded_at))
            elif ndc in bulk.unmonitored:
                name = bulk.unmonitored[ndc]
                self._stop_monitoring(ndc, name)
                self._other_products[ndc] = OtherProduct(name, kind="bulk")

    def add_corrections(self, corrections: Collection[Drug], *, has_only_strengths: bool) -> None:
        """Apply an operator's corrections, and save the FDA's entries that they replace."""
        for drug in corrections:
            old_entry = self._entries.get(drug.ndc)
            if old_entry is not None and old_entry.source in ("directory", "earlier", "bulk"):
                self._covered[drug.ndc] = old_entry
            elif not has_only_strengths:
                self._forget_saved_listing(drug.ndc)
            elif old_entry is not None and old_entry.source == "operator":
                self._covered.setdefault(drug.ndc, old_entry)
            self._entries[drug.ndc] = DrugEntry(drug, "operator", self._loaded_at)
            self.loaded_ndcs.add(drug.ndc)
        corrected_ndcs = {drug.ndc for drug in corrections}
        for ndc, entry in self._entries.items():
            if ndc[:-PACKAGE_DIGITS] in corrected_ndcs and ndc not in corrected_ndcs and entry.source == "operator":
                self._add_remark("kept", entry.drug, "This package has its own correction, which was kept.")

    def check_device_labelers(self) -> None:
        """Warn about each labeler (company) of diabetes supplies that also has a monitored product.

        Its unlisted products can no longer be assumed to be supplies, so they become unknown.
        """
        reported_labelers = set()
        for ndc, entry in (*self._entries.items(), *self._covered.items()):
            package_ndc = ndc if len(ndc) >= NDC_DIGITS else ndc + "0" * PACKAGE_DIGITS
            labeler = drugs.extract_labeler(package_ndc)
            if labeler in reported_labelers or not drugs.is_device_labeler(self._entries, labeler):
                continue
            # This is true if the entry shows that its labeler sells monitored drugs.
            if drugs.rules_out_devices(entry.source, entry.drug.schedule):
                reported_labelers.add(labeler)
                text = f"This drug is monitored, so labeler {labeler} is not treated as a diabetes supply labeler."
                self._add_remark("doubtful", entry.drug, text)

    def _forget_saved_listing(self, ndc: str) -> None:
        if ndc in self._covered and self._covered[ndc].source == "operator":
            del self._covered[ndc]

    def remove_correction(self, ndc: str) -> None:
        self._forget_saved_listing(ndc)
        if ndc in self._covered:
            self._entries[ndc] = self._covered.pop(ndc)
        else:
            del self._entries[ndc]

    def build_contents(self) -> DrugTableContents:
        """Return the final table, in which each package of the directory is an exact copy of its product."""
        entries = {}
        for ndc, entry in self._entries.items():
            is_directory_package = entry.source in ("directory", "earlier") and len(ndc) >= NDC_DIGITS
            if is_directory_package and ndc[:-PACKAGE_DIGITS] not in self._entries:
                continue  # its product is gone
            # A package of the directory resolves to the details of its product.
            effective_drug = resolve_drug(self._entries, ndc) or entry.drug
            entries[ndc] = entry._replace(drug=effective_drug)
        return DrugTableContents(entries, covered=self._covered, others=self._other_products)

    def _get_uncorrected_source(self, ndc: str) -> drugs.Source | None:
        """Return the source of the entry that would apply without a correction."""
        entries = self._covered if self.is_corrected(ndc) else self._entries
        entry = entries.get(ndc)
        return entry.source if entry and entry.source != "operator" else None

    def _remove_examples(self) -> None:
        self._entries = {ndc: entry for ndc, entry in self._entries.items() if entry.source != "example"}
        self.loaded_ndcs &= self._entries.keys()

    def _add_product(self, drug: Drug) -> None:
        """Add a product of the directory, and tell the operator if it conflicts with the existing entry."""
        old_entry = self._entries.get(drug.ndc)
        if old_entry is not None:
            old_drug = old_entry.drug
            if old_entry.source == "operator":
                self._add_remark(
                    "kept", old_drug, f"Your correction was kept. The FDA directory lists: {describe_drug(drug)}."
                )
            elif old_entry.source == "earlier" and old_drug.name.casefold() != drug.name.casefold():
                text = f"The previous entry was {describe_drug(old_drug)}. If that was your correction, load it again."
                self._add_remark("replaced", drug, text)
            elif old_drug.composition.strength and not drug.composition.ingredient:
                text = "The existing entry was kept because the FDA directory no longer lists the ingredients."
                self._add_remark("kept", old_drug, text)
                drug = old_drug
        self._put_fda_entry(DrugEntry(drug, "directory", self._loaded_at))

    def _put_fda_entry(self, entry: DrugEntry) -> None:
        """Store an entry from the FDA. If there is a correction, that stays in effect and covers the entry."""
        ndc = entry.drug.ndc
        if self.is_corrected(ndc):
            self._covered[ndc] = entry
        else:
            self._entries[ndc] = entry
        self.loaded_ndcs.add(ndc)

    def _stop_monitoring(self, ndc: str, name: str) -> None:
        """Remove a product that the FDA now lists without a monitored substance, or keep it as a correction if in doubt."""
        self._covered.pop(ndc, None)
        old_entry = self._entries.get(ndc)
        if old_entry is None:
            return
        old_drug = old_entry.drug
        if old_entry.source != "operator" and not old_drug.schedule and old_drug.name == name:
            del self._entries[ndc]
            text = "This product is no longer monitored because the FDA directory lists no monitored substance for it."
            self._add_remark("corrected", old_drug, text)
        else:  # the directory may have lost the schedule, so a person decides
            self._entries[ndc] = old_entry._replace(source="operator")
            text = (
                "The entry was kept as a correction. The FDA directory lists no monitored substance for this product."
            )
            self._add_remark("kept", old_drug, text)

    def _add_remark(self, kind: str, drug: Drug, text: str) -> None:
        self.remarks.append(Remark(kind=kind, ndc=drug.ndc, name=drug.name, schedule=drug.schedule, text=text))
