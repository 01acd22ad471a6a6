"""Count what a running ``pmp`` process holds: objects, memory, tasks, threads and open files.

``python -m tests.helpers.census WORDS`` runs ``pmp WORDS`` so that ``request_census`` can ask it and its bulk process.
"""

import asyncio
import functools
import gc
import json
import os
import signal
import sys
import threading
import weakref
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from pydantic_core import from_json, to_json

from frontends import cli
from frontends.cli.services import processes
from tests.helpers.site import until
from workers.startup import bulk_main

FOLDER = "CENSUS_FOLDER"
"""The variable that names the folder in which the processes announce themselves and answer."""
OBJECTS, CONTAINER_BYTES, TASKS, THREADS, OPEN_FILES = "objects", "container bytes", "tasks", "threads", "open files"
RESIDENT_BYTES = "resident bytes"
_BULK = "bulk"
_REQUEST = signal.SIGRTMIN + 1
_LRU_CACHE = type(functools.lru_cache(print))

Census = Counter[str]
"""The totals above, and the number of containers of each type, such as ``<class 'dict'>``."""


def take_census() -> Census:
    """Count what this process holds. Caches with a fixed bound are emptied or filled first, because they may grow up to it."""
    gc.unfreeze()
    for cache in [one for one in gc.get_objects() if type(one) is _LRU_CACHE]:
        if cache.cache_info().maxsize is not None:
            cache.cache_clear()
    sys._clear_type_cache()
    from_json(to_json([f"filler {number}" for number in range(100_000)]))  # Pydantic keeps 16,384 parsed strings.
    gc.collect()
    blocks = sys.getallocatedblocks()  # Unlike the garbage collector, this also counts strings and numbers.
    resident_pages = int(Path("/proc/self/statm").read_text().split()[1])
    tracked = gc.get_objects()
    # Each SQLite connection collects up to 200 references to its deleted cursors before it drops them.
    containers = [one for one in tracked if type(one) is not weakref.ref or one() is not None]
    census = Counter({repr(kind): count for kind, count in Counter(map(type, containers)).items()})
    census[OBJECTS] = blocks - (len(tracked) - len(containers))
    census[CONTAINER_BYTES] = sum(map(sys.getsizeof, containers))
    census[RESIDENT_BYTES] = resident_pages * os.sysconf("SC_PAGE_SIZE")
    census[TASKS] = len(asyncio.all_tasks())
    census[THREADS] = threading.active_count()
    census[OPEN_FILES] = len(list(Path("/proc/self/fd").iterdir()))
    return census


def list_processes(folder: Path) -> dict[str, int]:
    """Return the ID of each process that answers in this folder, by its command."""
    return {file.stem: int(file.read_text()) for file in sorted(folder.glob("*.pid"))}


async def request_census(folder: Path) -> dict[str, Census]:
    """Return the census of each process, by its command."""
    files = {}
    for name, pid in list_processes(folder).items():
        files[name] = folder / f"{name}.census"
        files[name].unlink(missing_ok=True)
        os.kill(pid, _REQUEST)
    await until(lambda: all(map(Path.exists, files.values())), "every process has taken its census", seconds=300)
    return {name: Counter(json.loads(file.read_text())) for name, file in files.items()}


def compute_steady_growth(first: Census, second: Census, third: Census) -> Census:
    """Return the smaller growth of the two periods. A leak shows in both, and a buffer or pool that grew once does not."""
    return (second - first) & (third - second)


def select_types(census: Census) -> Census:
    """Return the number of containers by the name of their type, without the totals."""
    return Counter({name.split("'")[-2]: count for name, count in census.items() if name.endswith("'>")})


def describe_types(growth: Census) -> str:
    """Name the types that have grown most, as a lead to the cause."""
    return ", ".join(f"{count} {name}" for name, count in select_types(growth).most_common(8))


def main(words: Sequence[str], module: str = "tests.helpers.census") -> int:
    """Run the command. A worker starts its bulk process with ``module``, which must call this function."""
    folder, name = Path(os.environ[FOLDER]), words[0]

    def answer() -> None:
        draft = folder / f"{name}.draft"
        draft.write_text(json.dumps(take_census()))
        draft.replace(folder / f"{name}.census")

    signal.signal(_REQUEST, lambda *_: asyncio.get_running_loop().call_soon_threadsafe(answer))
    (folder / f"{name}.pid").write_text(str(os.getpid()))
    processes.BULK_COMMAND = (sys.executable, "-m", module, _BULK)
    bulk_main.lower_priority = lambda: None  # On a busy machine, everything would wait for the bulk process.
    return bulk_main.main() if name == _BULK else cli.main(words)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
