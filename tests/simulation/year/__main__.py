"""Play a bigger year: ``python -m tests.simulation.year --patients 2000 --prescribers 300 [--postgres] [--seed N]``."""

import logging
import tempfile
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.output import print_line
from tests.simulation.command import run
from tests.simulation.run import own_postgres
from tests.simulation.year.story import Story
from tests.simulation.year.year import Year
from workers import factory
from workers.infrastructure import logs
from workers.settings import load_settings


async def play(
    *, patients: int = 2000, prescribers: int = 300, seed: int = 1,
    postgres: Annotated[bool, Parameter(negative="")] = False,
) -> int:  # fmt: skip
    """Compare each day's review digests with the model, and stop at the first difference."""
    logs.configure(logging.ERROR)
    async with AsyncExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        where = await stack.enter_async_context(own_postgres(print_line)) if postgres else str(Path(folder) / "pmp.db")
        store = await stack.enter_async_context(factory.open_store(load_settings(store=where)))
        await store.migrate()
        await factory.use_patient_secret(store)
        year = Year(store, Story(patients, prescribers, seed))
        await year.live()
        before = await year.tables()
        assert await year.rebuild() == before
        print_line(f"{year.digests} digests and {year.model.missed().total()} missed reviews are as the model says.")
        print_line("The rows are the same after a rebuild from the records.")
    return 0


if __name__ == "__main__":
    run(play, "python -m tests.simulation.year")
