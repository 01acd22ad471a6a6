"""Overview shows each queue with its outlook, its history and its controls."""

import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from frontends.console._charts import draw
from frontends.console._rates import RateMeter
from frontends.console.app import console_app
from frontends.console.sessions import RIGHTS
from store.operations import flow, overview, queue_history
from store.recovery import coverage
from tests.helpers.console import site_of
from tests.helpers.databases import change, sqlite_store
from tests.helpers.running import QUEUES, process, runs_well, sample_queue
from tests.helpers.web import Browser
from tests.unit.frontends.console.console_desk import Desk, desk

__all__ = ["desk"]  # a fixture
NOW = datetime(2026, 3, 2, 15, 4, tzinfo=UTC)


async def watch(desk, *lengths, rights=RIGHTS):
    """Return a desk at which pmp.review has had these lengths, a minute apart, and has not been empty for an hour."""

    async def sample(tx):
        await runs_well(tx, NOW - timedelta(hours=1))
        for back, length in reversed(list(enumerate(reversed(lengths)))):
            at = NOW - timedelta(minutes=back)
            for name in QUEUES:
                await sample_queue(tx, at, name, length if name == "pmp.review" else 0, 3600)
            await queue_history.record(tx, QUEUES, at)

    await desk.site.store.write(sample)
    site = site_of(desk.site.store, desk.site.settings, clock=lambda: NOW)
    return Desk(site, Browser(console_app(site), cookie=f"pmp={site.sessions.begin('ana', frozenset(rights))}"))


@pytest.mark.parametrize(
    ("lengths", "outlook"),
    [
        ((100, 9000, 9000, 8000), "Catching up, about 8 min to go"),
        ((7000, 8000), "Not catching up"),
        ((8000, 8000), "Not catching up"),
    ],
)
async def test_a_queue_that_is_behind_comes_first_with_its_outlook(desk, lengths, outlook):
    page = (await (await watch(desk, *lengths)).browser.get("/")).text
    shown, _, folded = page.partition("<details>")
    names = re.findall(r'<td><a href="/\?queue=pmp\.(\w+)"', shown)
    assert names == ["review", "registration", "approval", "dispensation", "files", "ticket"]
    assert outlook in shown
    assert f"{len(QUEUES) - len(names)} other idle queues" in folded


@pytest.mark.parametrize(("period", "label"), [("hour", "9:20 AM"), ("day", "6:00 PM"), ("week", "Feb 2")])
async def test_the_charts_show_the_site_or_one_queue_in_local_time(desk, period, label):
    browser = (await watch(desk, 9000, 8000)).browser
    for queue, has_peak in (("", True), ("pmp.review", True), ("pmp.ticket", False)):
        page = (await browser.get(f"/?queue={queue}&period={period}")).text
        assert ("Peak: 9,000, around 10:00 AM EST" in page, ">10,000</text>" in page) == (has_peak, has_peak)
        assert f'"middle">{label}' in page


async def test_the_first_screen_has_its_time_names_a_lesser_alert_and_explains_gaps(desk):
    browser = (await watch(desk, 5)).browser
    await desk.site.store.write(lambda tx: runs_well(tx, NOW, {"pmp.review": (5, 3600)}))
    page = (await browser.get("/")).text
    answer, _, rest = page.partition('id="way"')
    assert "Last updated at 10:04:00 AM" in answer
    assert "1 non-urgent alert</a>: The queue pmp.review is up to" in answer
    assert "Not measured" in rest.partition("<details>")[0]


@pytest.mark.parametrize("path", ["/", "/help/journal_incomplete"])
async def test_an_alert_shows_its_command_as_code(desk, path):
    await desk.site.store.write(lambda tx: coverage.record_loss(tx, 1))
    page = (await (await watch(desk, 0)).browser.get(path)).text
    assert "a journal instead, run <code>pmp backup --give-up-journal</code>." in page
    assert "`" not in page


def test_a_time_without_samples_is_a_gap_and_zero_is_a_line():
    plot = draw([0, None, 5, 10], top=10)
    assert (plot.line, plot.gaps) == ("M0 100H25M50 50H75V0H100", "M25 100H50V0H25Z")


@pytest.mark.parametrize("query", ["queue=Juniper", "period=Juniper"])
async def test_an_unknown_queue_or_period_is_not_found_and_not_repeated(desk, query):
    response = await (await watch(desk, 1)).browser.get(f"/?{query}")
    assert (response.status, "Juniper" in response.text) == (404, False)


async def test_a_queue_is_paused_and_resumed_from_its_page_with_the_permission_to_act(desk):
    operator = await watch(desk, 5)
    for action, state in (("pause", "paused"), ("resume", "behind")):
        page = (await operator.browser.get("/?queue=pmp.review")).text
        form = dict(re.findall(r'name="(\w+)" value="([^"]+)"', page)) | {"why": "Maintenance."}
        assert form["do"] == action
        assert f"<h1>pmp.review is {state}: 5 messages" in await operator.said("/pause", form)
    viewer = (await watch(desk, 5, rights=["look"])).browser
    assert "#why-1" not in (await viewer.get("/")).text
    assert (await viewer.post("/pause", form)).status == 403


@pytest.mark.parametrize(
    ("path", "part", "target"),
    [
        ("/?queue=pmp.review", "pmp.review", "/pause"),
        ("/broker", "mail", "/pause"),
        ("/schedule", "access_check", "/schedule"),
    ],
)
async def test_resume_does_not_end_a_pause_that_its_page_did_not_show(desk, path, part, target):
    operator = await watch(desk, 5)

    async def open_form():
        (shown,) = re.findall(r'name="pauses" value="([^"]*)"', (await operator.browser.get(path)).text)
        return {"part": part, "pauses": shown, "do": "resume", "why": "Done."}

    await operator.said(target, {"part": part, "do": "pause", "why": "Maintenance."})
    await change(desk.site.store, "UPDATE paused SET since_at = '2026-01-01T00:00:00.000000Z'")
    operator.site.snapshots.forget()
    older_form = await open_form()
    assert "has been resumed" in await operator.said(target, older_form)
    await operator.said(target, {"part": part, "do": "pause", "why": "Bad data."})
    assert "after you opened the page. Reason: Bad data." in await operator.said(target, older_form)
    assert "has been resumed" in await operator.said(target, await open_form())


@pytest.mark.long
@pytest.mark.parametrize(
    ("seconds", "shown"), [(121, "3 min"), (3601, "1 h 1 min"), (26 * 3600, "1 day 2 h"), (48 * 3600 - 1, "2 days")]
)
async def test_the_headline_the_alert_and_a_cached_chart_show_the_same_wait(desk, seconds, shown):
    watched = await watch(desk, 0)
    await watched.browser.get("/")
    await change(desk.site.store, "DELETE FROM queue_samples")
    await desk.site.store.write(lambda tx: runs_well(tx, NOW, {"pmp.review": (77, seconds)}))
    watched.site.snapshots.forget()
    page = (await watched.browser.get("/")).text
    assert f"77 messages waiting for up to {shown}" in page
    assert (f"Peak: {shown}," in page, "Peak: 77," in page) == (True, True)
    assert (f"is up to {shown} behind" in page) == (seconds > 1800)


async def test_the_rate_of_two_workers_is_right_a_minute_after_a_load_begins_or_ends(tmp_path):
    meter, rates = RateMeter(), []
    async with sqlite_store(tmp_path / "pmp.db") as store:
        for beat in range(12):
            for machine, offset in (("a:1", 0), ("b:1", 11)):
                at = NOW + timedelta(seconds=30 * beat + offset - 120)
                worker = replace(process(at, machine), started_at=NOW - timedelta(hours=1))
                counts = {("ticket.opened", "done"): 150 if 3 <= beat < 9 else 0}
                await store.write(partial(flow.write_heartbeat, process=worker, counts=counts))
                rate = meter.measure(await store.read(partial(overview.status, now=at))).get("pmp.ticket", 0)
            rates.append(rate)
    assert rates == [0, 0, 0, 300, 600, 600, 600, 600, 600, 300, 0, 0]
