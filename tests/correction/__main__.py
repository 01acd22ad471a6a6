"""Run the correction test with many seeds: ``make corrections SEEDS=1-100``."""

import asyncio
import gc
import re
import sys
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal

from cyclopts import App

from tests.correction.mistakes import choose_mistakes
from tests.correction.play import Result, play
from tests.correction.site import StepFailed
from tests.helpers.databases import create_tables
from tests.helpers.postgres import Database, postgres_with_template
from tests.helpers.servers import fresh_database

app = App(name="make corrections", help_format="plaintext", version_flags=())


@app.default
def corrections(seeds: str = "1-100", *, store: Literal["sqlite", "postgres"] = "sqlite", only: str = "") -> int:
    """Play each seed's story with and without its mistakes. The exit code is 1 if users see an unexplained difference.

    Args:
        seeds: a number, or two with a hyphen. The same seed gives the same story and mistakes.
        store: the database.
        only: a regular expression. Only a seed's mistakes with such a name happen, which shows the cause of a difference.
    """
    gc.set_threshold(50_000)  # The search for cycles would take a tenth of the time.
    first, _, last = seeds.partition("-")
    played, failed, right_differences = 0, 0, Counter[str]()
    with ExitStack() as stack:
        server = stack.enter_context(postgres_with_template(print)) if store == "postgres" else None
        for seed in range(int(first), int(last or first) + 1):
            mistakes = {name: mistake for name, mistake in choose_mistakes(seed).items() if re.search(only, name)}
            if not mistakes:
                continue
            result = _play_seed(seed, mistakes, server)
            played, failed = played + 1, failed + bool(result.problems)
            right_differences += result.right_differences
            outcome = f"FAILED with {'; '.join(mistakes)}" if result.problems else "passed"
            print(f"Seed {seed} {outcome}", *result.problems, sep="\n  ", flush=True)
    print(f"{failed} of {played} seeds failed. Right differences: {dict(right_differences)}")
    return int(failed > 0 or not played)


def _play_seed(seed: int, mistakes: dict, server: Database | None) -> Result:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        clean_url, faulty_url = (
            stack.enter_context(fresh_database(server)) if server else str(create_tables(folder / name))
            for name in ("clean.db", "faulty.db")
        )
        try:
            return asyncio.run(play(seed, mistakes, clean_url, faulty_url, folder))
        except StepFailed as error:
            return Result([str(error)])


if __name__ == "__main__":
    sys.exit(app())
