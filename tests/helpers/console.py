"""A console in this process, and a real browser to open it."""

import asyncio
import os
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from playwright.async_api import Browser as Chromium
from playwright.async_api import Page, WebError, async_playwright

from frontends.console.app import ROUTES, console_app
from frontends.console.request_context import ConsoleState
from frontends.console.sessions import RIGHTS, Sessions
from frontends.server_common.serve import open_listener, serve
from handlers.operations.alert_help import HELP
from store.contract import Store
from tests.helpers.tools import libraries_in, unpacked
from tests.helpers.web import Browser
from workers.factory import build_programme
from workers.monitoring.snapshot import SnapshotCache
from workers.operator_tools.rehearsal import Rehearsal
from workers.settings import Settings, load_settings

ROOT = Path(__file__).parents[2]
_FEATURES_OFF = (
    # Each window would load Chromium's own toolbar as web pages. That takes a third of the time of a story.
    "InitialWebUI", "PreloadTopChromeWebUI", "WebUIOmniboxAimPopup", "WebUIOmniboxFullPopup", "WebUIOmniboxPopup",
    "WebUIReloadButton", "RenderDocument", "SpareRendererForSitePerProcess",
    # This list replaces Playwright's, so it repeats that. Some of these features would call Google's servers.
    "AimEnabled", "AvoidCorsURLLoaderRestartOnRedirect", "AvoidUnnecessaryBeforeUnloadCheckSync",
    "DestroyProfileOnBrowserClose", "HttpsFirstBalancedModeAutoEnable", "HttpsUpgrades", "LensOverlay", "MediaRouter",
    "NetworkTimeServiceQuerying", "OptimizationHints", "PaintHolding", "PreconnectToSearch",
    "SuppressFullscreenFromUnfocusedView", "ThirdPartyStoragePartitioning", "Translate",
)  # fmt: skip
_FLAGS = (
    "--no-sandbox", "--disable-gpu", "--disable-quic", f"--disable-features={','.join(_FEATURES_OFF)}",
    "--kiosk", "--animation-duration-scale=0", "--in-process-gpu", "--disable-software-rasterizer",  # no window frame to draw
)  # fmt: skip

_script_errors: list[WebError] = []

Rehearse = Callable[[Sequence[int]], Awaitable[Rehearsal]]


def real_time() -> datetime:
    return datetime.now(UTC)


async def all_succeed(numbers: Sequence[int]) -> Rehearsal:
    """Rehearse nothing, and say that all would succeed."""
    return Rehearsal(real_time(), done=len(numbers))


def site_of(
    store: Store, settings: Settings, rehearse: Rehearse = all_succeed, clock: Callable[[], datetime] = real_time
) -> ConsoleState:
    """What the console's pages need."""
    snapshots = SnapshotCache(store, settings.programme, clock)
    return ConsoleState(store, settings, build_programme(settings), clock, snapshots, Sessions(store, clock), rehearse)


async def every_page(site: ConsoleState, causes: Iterable[str], messages: Iterable[str]) -> dict[str, str]:
    """The text of every page by its path, also of the help of each need and of these causes and messages."""
    browser = Browser(console_app(site), cookie=f"pmp={site.sessions.begin('ana', frozenset(RIGHTS))}")
    paths = [path for method, path, _, _ in ROUTES if method == "GET"]
    for part, values in {"{cause}": causes, "{seq:int}": messages, "{name}": HELP}.items():
        whole = [path for path in paths if part not in path]
        paths = whole + [path.replace(part, value) for path in paths if part in path for value in values]
    found = {}
    for path in paths:
        answer = await browser.get(path)
        assert answer.status == 200, path
        found[path] = answer.text
    return found


@asynccontextmanager
async def served_console(
    store: Store, rehearse: Rehearse = all_succeed, clock: Callable[[], datetime] = real_time
) -> AsyncIterator[ConsoleState]:
    """A console for this store. It answers until the block ends."""
    listening, stopping = open_listener("127.0.0.1:0", "console"), asyncio.Event()
    assert listening is not None
    address = f"127.0.0.1:{listening.getsockname()[1]}"
    site = site_of(store, load_settings(console_listen=address, operator="ana"), rehearse, clock)
    serving = asyncio.create_task(serve(console_app(site), listening, stopping))
    try:
        yield site
    finally:
        stopping.set()
        await serving


@cache  # Each call would verify the checksum of the whole unpacked browser.
def chromium() -> dict[str, Any]:
    """Return how to start Chromium's headless shell: the installed one, or an unpacked one with its libraries and fonts.

    The shell renders pages like the full Chromium and needs a third less time, so the full Chromium is only a fallback.
    """
    if installed_shell := shutil.which("chromium-headless-shell"):
        return {"executable_path": installed_shell}
    try:
        folder = unpacked("chromium-headless-shell")
    except pytest.skip.Exception, pytest.fail.Exception:
        if full_browser := shutil.which("chromium"):
            return {"executable_path": full_browser}
        raise
    fonts = folder.with_suffix(".fonts")
    system = '<include ignore_missing="yes">/etc/fonts/fonts.conf</include>'
    fonts.write_text(f"<fontconfig>{system}<dir>{folder}/usr/share/fonts</dir></fontconfig>")
    variables = os.environ | {"LD_LIBRARY_PATH": libraries_in(folder), "FONTCONFIG_FILE": str(fonts)}
    program = folder / "usr/lib/chromium/chromium-headless-shell"  # usr/bin needs an installation
    return {"executable_path": program, "env": variables}


@asynccontextmanager
async def signed_in(opened: Chromium, site: ConsoleState, **options: Any) -> AsyncIterator[Page]:
    """A page of an operator with all rights."""
    address = f"http://{site.settings.console_listen}"
    async with await opened.new_context(base_url=address, **options) as context:
        cookie = site.sessions.begin("ana", frozenset(RIGHTS))
        await context.add_cookies([{"name": site.cookie, "value": cookie, "url": address}])
        yield await context.new_page()


@asynccontextmanager
async def browser() -> AsyncIterator[Chromium]:
    async with async_playwright() as playwright:
        opened = await playwright.chromium.launch(**chromium(), args=list(_FLAGS))
        opened.on("context", lambda context: context.on("weberror", _script_errors.append))
        try:
            yield opened
        finally:
            await opened.close()
        check_scripts()


def check_scripts() -> None:
    """Fail if a script on any page has thrown an error since the last check."""
    errors, _script_errors[:] = [found.error.stack or found.error.message for found in _script_errors], []
    assert errors == [], errors
