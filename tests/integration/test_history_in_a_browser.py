"""The page of a history in a real browser: no label covers another, and nothing is wider than the screen."""

from datetime import timedelta

import pytest

from frontends.patient_report.page import report_page
from messages.history import Period
from tests.helpers.console import browser
from tests.helpers.sample_reports import ALPRAZOLAM, OXYCODONE, TODAY, UNKNOWN, assessed, fill, report

FAULTS = """() => {
    const boxes = [...document.querySelectorAll("svg text, .lane > b, .lane > span")]
        .map(one => [one.textContent, one.getBoundingClientRect()]).filter(([text, box]) => text && box.width);
    const touch = (a, b) => a.left < b.right - .5 && b.left < a.right - .5 && a.top < b.bottom - .5 && b.top < a.bottom - .5;
    const faults = boxes.flatMap(([text, box], place) =>
        boxes.slice(0, place).filter(([, other]) => touch(box, other)).map(([other]) => `${text} covers ${other}`));
    if (!document.querySelector("svg text")) faults.push("no chart");
    return document.documentElement.scrollWidth > innerWidth ? [...faults, "too wide"] : faults;
}"""


def days(first, last):
    return {"starts_on": TODAY + timedelta(days=first), "ends_on": TODAY + timedelta(days=last)}


@pytest.mark.tool
async def test_no_label_covers_another():
    """Short supplies close together, refills beyond the chart, unknown doses at the peak, and a period of three years."""
    fills = [
        *(fill(100 + no, no * 9, **OXYCODONE, **days(-no * 9, 2 - no * 9)) for no in range(30)),
        *(fill(no, 1, **ALPRAZOLAM, **days(no * 30 - 40, no * 30 - 11)) for no in range(1, 6)),
        *(fill(10 + no, no * 20, **UNKNOWN, **days(-no * 20, 4 - no * 20)) for no in range(15)),
        fill(30, 3, drug="Codeine/acetaminophen/butalbital/caffeine", strength="30/325/50/40 mg"),
    ]
    async with browser() as opened:
        page = await opened.new_page()
        for length in (365, 1095):
            period = Period(from_on=TODAY - timedelta(days=length), to_on=TODAY)
            await page.set_content(report_page(report(*fills, period=period, assessments=assessed(45, "cannot_tell"))))
            for media, width in (("screen", 320), ("screen", 810), ("screen", 1200), ("print", 720)):
                await page.emulate_media(media=media)
                await page.set_viewport_size({"width": width, "height": 800})
                assert await page.evaluate(FAULTS) == [], (length, media, width)
