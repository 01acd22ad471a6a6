"""Load made-up drugs into a new local development site, so that its first patient report shows something."""

from datetime import datetime
from importlib import resources

from handlers.drugs import changes as drug_changes
from handlers.drugs.table import DrugFiles
from store.contract import Store
from store.dispensing import drugs
from store.reviews import projection_progress


def add_examples(files: DrugFiles) -> None:
    """Add the made-up drugs to what is to be loaded."""
    text = resources.files("frontends").joinpath("cli", "example_drugs.csv").read_text("utf-8")
    files.read(text.splitlines(), is_example=True)


async def start_with_examples(store: Store, ndc_digits: int, now: datetime) -> None:
    """Load the examples if the store is new. Some have real drug codes (NDCs), so they must not describe existing records."""
    if await store.read(drugs.last_loads):
        return
    newest_message = await store.read(projection_progress.horizon)
    if newest_message.seq == 0:  # no message has ever been received
        files = DrugFiles(ndc_digits)
        add_examples(files)
        await drug_changes.load(store, files, now=now)


async def has_only_examples(store: Store) -> bool:
    """Return whether all drugs in the table are made up."""
    return set(await store.read(drugs.last_loads)) == {"example"}
