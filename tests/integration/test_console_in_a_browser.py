"""The console in a real browser: the way from an alarm to a replay, and a check of each page for accessibility."""

import asyncio
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Literal

import pytest
from playwright.async_api import Page

from frontends.console.app import ROUTES
from frontends.servers.web import create_sign_in_link
from store.operations import paused
from store.operations.audit import Operator
from tests.helpers.console import browser, real_time, served_console, signed_in
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.running import runs_well
from tests.helpers.site import until
from tests.helpers.site_at_night import at_night
from tests.portal.chromium import violations
from tests.unit.workers.processing import ProcessorBench, bench, threads, ticket
from workers.consumer.deferred import DeferredProcessor
from workers.operator_tools.rehearsal import rehearse

SCREENS: tuple[tuple[int, Literal["light", "dark"]], ...] = ((1200, "light"), (360, "dark"))
__all__ = ["bench", "threads"]  # fixtures
ROOT = Path(__file__).parents[2]


@pytest.fixture
async def failed(bench: ProcessorBench) -> ProcessorBench:
    """A site where three messages failed because of a bug that is repaired now."""
    bench.clock.now = real_time()
    bench.refuse_tickets_like("bad%")
    await bench.process(*(ticket(f"bad{number}") for number in range(3)))
    while await bench.run_deferred(hours=1):
        pass
    bench.repair()
    await bench.store.write(lambda tx: runs_well(tx, real_time()))
    return bench


async def press(page: Page, name: str) -> None:
    """Go to a link or button with the Tab key, and press Enter."""
    for _ in range(60):
        await page.keyboard.press("Tab")
        focused = await page.evaluate("document.activeElement.textContent.trim()")
        if str(focused).startswith(name):
            async with page.expect_navigation():
                await page.keyboard.press("Enter")
            return
    pytest.fail(f"The Tab key does not lead to {name!r}.")


@pytest.mark.tool
async def test_from_the_alarm_to_the_replay_by_keyboard_and_without_scripts(failed: ProcessorBench) -> None:
    """Now, the cause, a rehearsal, one message for real, then the rest."""
    relay = DeferredProcessor(replace(failed.processor, clock=real_time), 120)

    async def run_relay() -> None:
        while True:
            await relay.run_once()
            await asyncio.sleep(0.1)

    processor = replace(failed.processor, clock=real_time)
    async with served_console(failed.store, partial(rehearse, processor)) as site, browser() as opened:
        running = asyncio.create_task(run_relay())
        page = await (await opened.new_context(java_script_enabled=False)).new_page()
        await page.goto(await create_sign_in_link(failed.store, site.settings))
        assert await page.inner_text("h1") == "Up to date, except for 3 failed messages"
        await press(page, "Review dead letters")
        assert await page.inner_text("h1") == "3 ticket.opened messages failed"
        await page.fill("#why-1", "Repaired.")
        async with page.expect_navigation():
            await page.press("#why-1", "Enter")  # The form's first button is the dry run.
        assert "● 3 would succeed" in await page.inner_text("main")
        assert failed.counted.tickets() == []
        assert await page.input_value("#why-1") == "Repaired."
        await press(page, "Replay one message")
        assert "succeeded" in await page.inner_text(".notice")
        await press(page, "Replay 2 messages")
        while "No active alerts" not in await page.inner_text("main"):
            await asyncio.sleep(0.1)
            await page.goto(f"http://{site.settings.console_listen}/")
        await until(lambda: len(failed.counted.tickets()) == 3, "the relay has replayed all messages")
        running.cancel()
    assert len(await rows(failed.store, "SELECT no FROM operator_acts WHERE why = 'Repaired.'")) == 3


@pytest.mark.tool
async def test_every_page_is_accessible(tmp_path: Path) -> None:
    """Axe finds nothing, on a wide light screen and on a dark phone. No page is wider than the screen."""
    async with (
        sqlite_store(tmp_path / "pmp.db") as store, served_console(store) as site, browser() as opened,
        signed_in(opened, site) as page,
    ):  # fmt: skip
        await store.write(lambda tx: at_night(tx, real_time(), failures=3))
        ((cause,),) = await rows(store, "SELECT cause FROM dead_letters WHERE no = 1")
        for path in ["/?queue=pmp.files", *(path for method, path, _, _ in ROUTES if method == "GET")]:
            known = path.replace("{name}", "failures").replace("{cause}", cause).replace("{seq:int}", "1")
            answer = await page.goto(known)
            assert answer is not None and answer.status == 200, path
            for width, scheme in SCREENS:
                await page.set_viewport_size({"width": width, "height": 800})
                await page.emulate_media(color_scheme=scheme)
                assert await violations(page) == [], (path, scheme)
                assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth"), path


@pytest.mark.tool
async def test_overview_follows_a_queue_and_says_when_it_cannot(tmp_path: Path) -> None:
    now = real_time()
    async with (
        sqlite_store(tmp_path / "pmp.db") as store, served_console(store, clock=lambda: now) as site,
        browser() as opened, signed_in(opened, site) as page,
    ):  # fmt: skip
        await store.write(lambda tx: runs_well(tx, now, {"pmp.ticket": (10_407, 300)}))
        await page.goto("/")
        assert await page.inner_text("h1") == "pmp.ticket is behind: 10,407 messages waiting for up to 5 min"
        await page.click("summary")
        await store.write(lambda tx: runs_well(tx, now))
        site.snapshots.forget()
        await page.evaluate("refresh()")
        assert await page.inner_text("h1") == "Up to date"
        assert (await page.is_visible("#idle"), await page.is_visible("#outdated")) == (True, False)
        await page.context.set_offline(True)
        await page.evaluate("refresh()")
        assert await page.is_visible("#outdated")


@pytest.mark.tool
async def test_a_causes_page_follows_a_replay_that_fails_again(failed: ProcessorBench) -> None:
    async with served_console(failed.store) as site, browser() as opened, signed_in(opened, site) as page:
        await page.goto("/")
        await press(page, "Review dead letters")
        await page.fill("#why-1", "Perhaps repaired.")
        await press(page, "Replay 3 messages")
        await site.finished()
        await page.evaluate("refresh()")
        assert (await page.inner_text("h1"), await violations(page)) == ("3 messages are being replayed", [])
        failed.refuse_tickets_like("bad%")
        while await failed.run_deferred(hours=1):
            pass
        site.snapshots.forget()
        await page.evaluate("refresh()")
        assert await page.inner_text("h1") == "3 ticket.opened messages failed"
        assert "Pending" not in await page.inner_text("#why")


@pytest.mark.tool
async def test_enter_resumes_the_component_whose_link_was_followed(tmp_path) -> None:
    async with (
        sqlite_store(tmp_path / "pmp.db") as store,
        served_console(store) as site,
        browser() as opened,
        signed_in(opened, site) as page,
    ):
        await store.write(
            lambda tx: paused.pause(tx, "mail", operator=Operator("bo"), reason="Maintenance.", now=site.clock())
        )
        await page.goto("/")
        await page.get_by_role("link", name="Resume mail").click()
        await page.wait_for_url("**/broker#why-mail")
        assert await violations(page) == []
        await page.keyboard.type("It is back.")
        await page.evaluate("document.activeElement.blur(); document.getElementById('rows').append('old'); refresh()")
        await page.focus("#why-mail")
        async with page.expect_navigation():
            await page.keyboard.press("Enter")
        assert "mail has been resumed" in await page.inner_text("main")
        assert not await store.read(paused.pauses)
