"""Use and check pages in Chromium, by what a person sees."""

import base64
import os
import re
from datetime import date
from functools import cache
from pathlib import Path

from axe_playwright_python.async_playwright import Axe

WIDE, NARROW = {"width": 1100, "height": 700}, {"width": 320, "height": 600}
_CONTROLS = "a[href], button, input:not([type=hidden]), select, textarea, summary"
_WATCH_FOCUS = """selector => {
    const all = [...document.querySelectorAll(selector)].filter(one => one.checkVisibility());
    const isSkipped = one => one.type === "radio" && all.some(other => other.name === one.name && other.seen);
    document.addEventListener("focusin", ({target}) => target.seen = getComputedStyle(target).outlineStyle !== "none");
    window.unreached = () => all.filter(one => !one.seen && !isSkipped(one)).map(one => one.outerHTML);
    all[0].focus();
    all[0].seen = true;
    return all.length + 3 * document.querySelectorAll("object").length; // a preview may take stops of its own
}"""
_RUN_AXE = "axe.run({resultTypes: ['violations']}).then(results => results.violations)"  # the rest is slow to send back
_DESCRIBE_STRUCTURE = """[...document.querySelectorAll("*")].map(element => [
    element.tagName, element.className, element.name, element.childElementCount, element.textContent.trim() === "",
    ...element.getAttributeNames(),
].join()).join(";")"""
_pictures = []
_checked_structures = set()
"""The pages that have passed ``check`` in this process. A page in another state has other elements or attributes."""


@cache
def _axe_script():
    return Axe().axe_script


def _begins(text):
    return re.compile(rf"^\s*{re.escape(text)}".replace("/", r"\/"))


async def fill(page, answers):
    """Answer by label: a text, a date, the label(s) of options, True, or a file as (name, bytes)."""
    for label, answer in answers.items():
        group = page.get_by_role("group", name=_begins(label)).and_(page.locator(".field"))
        one = page.get_by_label(_begins(label)).filter(visible=True).first
        if isinstance(answer, date):
            for part in ("month", "day", "year"):
                await group.first.get_by_label(part).fill(str(getattr(answer, part)))
        elif await group.count():
            for option in [answer] if isinstance(answer, str) else answer:
                await group.first.get_by_label(_begins(option)).first.check()
        elif isinstance(answer, bool):
            await one.set_checked(answer)
        elif isinstance(answer, tuple):
            await one.set_input_files({"name": answer[0], "mimeType": "application/octet-stream", "buffer": answer[1]})
        elif await one.evaluate("one => one.tagName") == "SELECT":
            await one.select_option(label=answer)
        else:
            await one.fill(answer)


async def draft(page, answers):
    """Type, and wait until the script has stored it."""
    stored = "JSON.stringify(sessionStorage)"
    await page.wait_for_load_state()
    for label, answer in answers.items():
        before = await page.evaluate(stored)
        await fill(page, {label: answer})
        await page.wait_for_function(f"before => {stored} !== before", arg=before)


async def press(page, name):
    """Press Enter on a button or link, and wait for the next page. One in the page's own part comes first."""
    for part in (page.locator("main"), page):
        found = part.get_by_role("button", name=_begins(name)).or_(part.get_by_role("link", name=_begins(name)))
        if await found.count():
            break
    else:
        raise AssertionError(f"no {name!r} in: {await page.locator('main').inner_text()}")
    async with page.expect_navigation():
        await found.first.press("Enter")


async def take_step(page, title, answers, button):
    """Unfold a form, fill it in and send it."""
    await page.locator("summary", has_text=title).press("Enter")
    await fill(page, answers)
    await press(page, button)


async def open_from_menu(page, name):
    """Follow a link of the menu, after opening its group. On a phone, the menu itself is opened first."""
    toggle = page.locator(".menu-toggle:not([open]) summary")
    if await toggle.is_visible():
        await toggle.press("Enter")
    closed = page.locator(".menu details:not([open])", has=page.get_by_text(name, exact=True))
    if await closed.count():
        await closed.locator("summary").press("Enter")
    async with page.expect_navigation():
        await page.locator(".menu").get_by_role("link", name=name, exact=True).press("Enter")


async def violations(page):
    """Return what axe finds on the page: each rule with its elements."""
    if not await page.evaluate("'axe' in window"):
        await page.evaluate(_axe_script())
    return [(one["id"], [node["html"] for node in one["nodes"]]) for one in await page.evaluate(_RUN_AXE)]


async def show_as(page, size, scheme):
    await page.set_viewport_size(size)
    await page.emulate_media(color_scheme=scheme)


async def check_as_shown(page):
    """Check that axe finds nothing and that nothing overflows. This is much quicker than ``check``."""
    if "PORTAL_SHEET" in os.environ:
        _pictures.append(base64.b64encode(await page.screenshot(full_page=True)).decode())
    assert (found := await violations(page)) == [], (page.url, page.viewport_size, found)
    await _check_width(page)


async def _check_width(page):
    assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth"), f"{page.url} is too wide"


async def check(page):
    """Check the page, wide and light and at 320 px and dark. Tab shows every control.

    If the same page was already checked in the same state, only its text can differ, so only its width is checked.
    """
    structure = await page.evaluate(_DESCRIBE_STRUCTURE)
    is_checked = structure in _checked_structures
    for size, scheme in ((NARROW, "dark"), (WIDE, "light")):
        await show_as(page, size, scheme)
        await (_check_width(page) if is_checked else check_as_shown(page))
    if is_checked:
        return
    for _ in range(await page.evaluate(_WATCH_FOCUS, _CONTROLS) - 1):
        await page.keyboard.press("Tab")
    assert (unreached := await page.evaluate("unreached()")) == [], (page.url, unreached)
    _checked_structures.add(structure)


async def write_sheets(opened):
    """Put the pictures of the checks on sheets, eight on each, if PORTAL_SHEET names a file."""
    while _pictures:
        file, page = Path(os.environ["PORTAL_SHEET"]), await opened.new_page(viewport={"width": 1960, "height": 400})
        shown, _pictures[:] = _pictures[:8], _pictures[8:]
        style = "margin:9px;vertical-align:top;zoom:.65"
        images = "".join(f'<img src="data:image/png;base64,{picture}" style="{style}">' for picture in shown)
        await page.set_content(f'<body style="background:#888">{images}')
        write_sheets.number = getattr(write_sheets, "number", 0) + 1
        await page.screenshot(path=file.with_stem(f"{file.stem}-{write_sheets.number}"), full_page=True)
