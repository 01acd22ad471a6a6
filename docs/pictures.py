"""Take the pictures of the console, on made-up sites, and of the portal: ``python -m docs.pictures``."""

import asyncio
import tempfile
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Final

from store.contract import Transaction
from store.operations import flow
from tests.helpers.console import browser, served_console, signed_in
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.running import process, runs_well
from tests.helpers.site_at_night import at_night
from tests.helpers.traffic import add_peaks, add_throughput
from tests.portal.chromium import fill, press
from tests.portal.served import served_site
from workers.operator_tools.rehearsal import Rehearsal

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
            browser() as opened, signed_in(opened, site, viewport={"width": 1100, "height": 680}) as page,
        ):  # fmt: skip
            await store.write(lambda tx: at_night(tx, NOW))
            ((cause,),) = await rows(store, "SELECT DISTINCT cause FROM dead_letters WHERE kind = 'review.recorded'")
            await page.goto("/")
            await page.set_viewport_size({"width": 1100, "height": 742})
            await page.screenshot(path=FOLDER / "now.png")
            await page.goto(f"/failures/{cause}")
            await page.click("button:has-text('Dry run')")
            await page.set_viewport_size({"width": 1100, "height": 830})
            await page.screenshot(path=FOLDER / "cause.png")
            await page.set_viewport_size({"width": 1100, "height": 802})
            await page.goto("/outgoing")
            await page.screenshot(path=FOLDER / "outgoing.png")


async def take_overview() -> None:
    """Take the README's picture of Overview: an afternoon on which a queue is catching up."""
    now = NOW + timedelta(hours=11)

    async def add_traffic(tx: Transaction) -> None:
        await runs_well(tx, now, waiting={"pmp.dispensation": (3214, 370), "pmp.files": (4, 8), "pmp.ticket": (1, 2)})
        await flow.write_heartbeat(tx, replace(process(now, "app2:1"), started_at=NOW), {})
        await add_throughput(tx, now, days=1)
        await add_peaks(tx, now, days=1, backlog=(3790, 5210, 6480, 7420, 5630, 2950, 840))

    with tempfile.TemporaryDirectory() as folder:
        async with (
            sqlite_store(Path(folder) / "pmp.db") as store, served_console(store, clock=lambda: now) as site,
            browser() as opened, signed_in(opened, site, viewport={"width": 1240, "height": 1110}) as page,
        ):  # fmt: skip
            await store.write(add_traffic)
            await page.goto("/")
            await page.screenshot(path=FOLDER / "overview.png")


async def take_portal() -> None:
    """Take the picture in the README: the report that the sample prescriber of a new private site gets."""
    with tempfile.TemporaryDirectory() as folder:
        async with browser() as opened, served_site(Path(folder), opened, is_in_process=True) as site:
            doctor = (await site.add_samples())["prescriber"]
            page = await site.browser(viewport={"width": 1100, "height": 956})
            await page.goto("/sign-in")
            await fill(page, {"Email address": doctor.email, "Password": doctor.password})
            await press(page, "Sign in")
            await fill(page, {"First name": "Casey", "Last name": "Juniper", "Date of birth": date(1975, 4, 28)})
            await fill(page, {"This is a current patient": True})
            await press(page, "Search")
            await page.mouse.move(0, 0)
            await page.screenshot(path=FOLDER / "portal.png")


if __name__ == "__main__":
    asyncio.run(take())
    asyncio.run(take_overview())
    asyncio.run(take_portal())
