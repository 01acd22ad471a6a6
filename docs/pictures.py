"""Take the pictures of the console in the runbook: ``python -m docs.pictures``. They show a made-up site at 3 a.m."""

from __future__ import annotations

import asyncio
import tempfile
from collections import Counter
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from tests.helpers.console import browser, served_console, signed_in
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.site_at_night import at_night
from workers.consuming.rehearsal import Rehearsal

FOLDER: Final = Path(__file__).with_name("pictures")
NOW: Final = datetime(2026, 12, 17, 8, 12, 5, tzinfo=UTC)


async def rehearse(_: Sequence[int]) -> Rehearsal:
    """Return the result of a rehearsal, as if most messages would succeed."""
    return Rehearsal(NOW, done=197, refused=Counter(already_recorded=2), failed=Counter(KeyError=1), mails=41)


async def take() -> None:
    """Take one picture of each step of the way from the alarm to the replay."""
    with tempfile.TemporaryDirectory() as folder:
        async with (
            sqlite_store(Path(folder) / "pmp.db") as store, served_console(store, rehearse, lambda: NOW) as site,
            browser() as opened, signed_in(opened, site, viewport={"width": 1000, "height": 640}) as page,
        ):  # fmt: skip
            await store.write(lambda tx: at_night(tx, NOW))
            ((cause,),) = await rows(store, "SELECT DISTINCT cause FROM dead_letters WHERE kind = 'review.recorded'")
            await page.goto("/")
            await page.screenshot(path=FOLDER / "now.png")
            await page.goto(f"/failures/{cause}")
            await page.click("text=Rehearse 200")
            await page.set_viewport_size({"width": 1000, "height": 800})
            await page.screenshot(path=FOLDER / "cause.png")
            await page.set_viewport_size({"width": 1000, "height": 640})
            await page.goto("/outgoing")
            await page.screenshot(path=FOLDER / "outgoing.png")


if __name__ == "__main__":
    asyncio.run(take())
