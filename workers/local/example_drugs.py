"""Give a new private site made-up drugs, so that its first history shows something."""

from __future__ import annotations

from datetime import datetime
from importlib import resources

from handlers.drugs import changes as drug_changes
from handlers.drugs.table import DrugFiles
from store.contract import Store
from store.dispensing import drugs
from store.reviews import projection_progress


def add_examples(files: DrugFiles) -> None:
    """Add the made-up drugs to what is to be loaded."""
    text = resources.files("workers").joinpath("cli", "example_drugs.csv").read_text("utf-8")
    files.read(text.splitlines(), is_example=True)


async def start_with_examples(store: Store, ndc_digits: int, now: datetime) -> None:
    """Load the examples if the store is new. Some have real NDCs, so they must not describe records that are there."""
    if not await store.read(drugs.last_loads) and (await store.read(projection_progress.horizon)).seq == 0:
        files = DrugFiles(ndc_digits)
        add_examples(files)
        await drug_changes.load(store, files, now=now)


async def has_only_examples(store: Store) -> bool:
    """Return whether all drugs in the table are made up."""
    return set(await store.read(drugs.last_loads)) == {"example"}
