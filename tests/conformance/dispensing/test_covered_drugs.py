"""The entries that corrections replace are stored, changed and removed. On both stores."""

from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from store.dispensing import drug_changes, drugs
from store.dispensing.drugs import Drug, DrugEntry


async def test_a_covered_entry_follows_each_change(store):
    def entry(name):
        return DrugEntry(
            Drug("999010099", name, "V", "", "over_48_hours", for_animals=False), "directory", "2026-01-01"
        )

    for day, covered in enumerate([{"999010099": entry("Old")}, {"999010099": entry("New")}, {}], start=1):
        before = await store.read(drugs.load_contents)
        changes = drug_changes.compute_changes(before, replace(before, covered=covered))
        assert await store.write(
            partial(drug_changes.write_changes, changes=changes, now=datetime(2026, 6, day, tzinfo=UTC))
        )
        assert (await store.read(drugs.load_contents)).covered == covered
