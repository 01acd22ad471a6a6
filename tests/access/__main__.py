"""Play any number of new stories: ``make stories STORIES=500``."""

from __future__ import annotations

import gc
import secrets
import sys
from contextlib import nullcontext
from typing import Literal

from cyclopts import App

from tests.access.play import StoryFailed, play_stories
from tests.helpers.postgres import postgres_with_template

app = App(name="make stories", help_format="plaintext", version_flags=())


@app.default
def stories(
    count: int = 100,
    *,
    store: Literal["sqlite", "postgres"] = "sqlite",
    steps: int = 40,
    seed: int | None = None,
    shrink: bool = True,
) -> int:
    """Play random stories about accounts. If one fails, it is printed, and the exit code is 1.

    Args:
        count: the number of stories.
        store: the database.
        steps: the number of steps in a story.
        seed: repeats an earlier run that had the same options. By default, the stories are new.
        shrink: shorten a story that fails, which takes up to five minutes.
    """
    gc.set_threshold(50_000)  # The search for cycles would take a tenth of the time.
    seed = secrets.randbelow(10**9) if seed is None else seed
    print(f"The seed is {seed}.", flush=True)
    with postgres_with_template(print) if store == "postgres" else nullcontext() as postgres:
        try:
            played = play_stories(count, random_seed=seed, steps=steps, postgres=postgres, shrinks=shrink)
        except StoryFailed as failure:
            print(failure)
            return 1
    print(f"{played['stories']} stories with {played['steps']} steps passed.")
    return 0


if __name__ == "__main__":
    sys.exit(app())
