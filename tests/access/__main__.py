"""Play any number of stories about accounts: ``make stories SEEDS=1-100``."""

import gc
import sys
from contextlib import nullcontext
from typing import Literal

from cyclopts import App

from tests.access.play import StoryFailed, play_story
from tests.helpers.postgres import postgres_with_template

app = App(name="make stories", help_format="plaintext", version_flags=())


@app.default
def stories(
    seeds: str = "1-100", *, store: Literal["sqlite", "postgres"] = "sqlite", steps: int = 40, shrink: bool = True
) -> int:
    """Play each seed's story, and print those that fail. The exit code is then 1.

    Args:
        seeds: a number, or two with a hyphen. The same seed gives the same story.
        store: the database.
        steps: the number of steps in a story.
        shrink: shorten each story that fails, which takes up to five minutes.
    """
    gc.set_threshold(50_000)  # The search for cycles would take a tenth of the time.
    first, _, last = seeds.partition("-")
    numbers, failed = range(int(first), int(last or first) + 1), 0
    with postgres_with_template(print) if store == "postgres" else nullcontext() as postgres:
        for seed in numbers:
            try:
                play_story(seed, steps=steps, postgres=postgres, shrinks=shrink)
            except StoryFailed as failure:
                failed += 1
                print(f"Seed {seed} FAILED", failure, sep="\n", flush=True)
            else:
                print(f"Seed {seed} passed", flush=True)
    print(f"{failed} of {len(numbers)} seeds failed.")
    return int(failed > 0 or not numbers)


if __name__ == "__main__":
    sys.exit(app())
