"""No email needs sideways scrolling at 320 px (WCAG 1.4.10)."""

import pytest

from notifier.catalog import load_catalog
from notifier.render import build_preview
from tests.helpers.console import browser
from tests.helpers.people import example_renderer


@pytest.mark.tool
async def test_every_notice_fits_320_pixels():
    renderer, widths = example_renderer(), {}
    async with browser() as chromium:
        page = await chromium.new_page(viewport={"width": 320, "height": 640})
        for template in load_catalog():
            await page.set_content(build_preview(renderer.preview(template.name)).html)
            widths[template.name] = await page.evaluate("document.documentElement.scrollWidth")
    assert {name: width for name, width in widths.items() if width > 320} == {}
