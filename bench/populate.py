"""Create a store with drugs, doctors and persons: ``python -P bench/populate.py PEOPLE``.

This file also runs on the code of another version, whose tables may differ. So it uses only names that older versions have.
"""

import asyncio
import os
import sys
from pathlib import Path

from bench.histories import new_site
from bench.stage import Stage
from workers.settings import load_settings


async def _populate(where: str, people: int) -> None:
    async with new_site(Stage("", "", Path()), where) as site:
        if hasattr(site, "policy"):  # The scheduler of an older version recounts all patients when it starts.
            site.policy = load_settings().programme
            await site.project()
        if people:
            await site.grow(people)
            await site.project()


if __name__ == "__main__":
    asyncio.run(_populate(os.environ["PMP_STORE"], int(sys.argv[1])))
