"""Check the promises in any number of stories: ``make promises SEEDS=1-100``."""

import asyncio
import gc
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from cyclopts import App

from tests.promises.play import Kind, explain, play_seed
from tests.promises.stories import invent_story
from tests.promises.world import open_world

app = App(name="make promises", help_format="plaintext", version_flags=())


@app.default
def promises(seeds: str = "1-100", *, shrink: bool = True) -> int:
    """Play each seed's story, and print the promises that break. The exit code is then 1.

    Args:
        seeds: a number, or two with a hyphen. The same seed gives the same story.
        shrink: print the first story of each kind of broken promise, without the steps that do not matter.
    """
    gc.set_threshold(50_000)  # The search for cycles would take a tenth of the time.
    first, _, last = seeds.partition("-")
    numbers = range(int(first), int(last or first) + 1)
    with TemporaryDirectory() as folder:
        failed = asyncio.run(_count_failures(numbers, Path(folder), shrinks=shrink))
    print(f"{failed} of {len(numbers)} seeds failed.")
    return int(failed > 0 or not numbers)


async def _count_failures(seeds: range, folder: Path, *, shrinks: bool) -> int:
    failed, known_kinds = 0, set[Kind]()
    async with open_world(folder) as world:
        for seed in seeds:
            broken = await play_seed(world, seed)
            for kind in broken:
                is_explained = shrinks and kind not in known_kinds
                text = await explain(world, invent_story(seed), kind) if is_explained else kind
                print(f"Seed {seed} breaks {text}", flush=True)
            failed += bool(broken)
            known_kinds.update(broken)
    return failed


if __name__ == "__main__":
    sys.exit(app())
