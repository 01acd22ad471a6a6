"""The console's filters: paging keeps them, a wrong one is named, and nothing typed gets into an address unchecked."""

import html
import re
from datetime import UTC, datetime

import pytest

from messages.envelope import Envelope
from store.messaging import backlog, inbox, message_search
from tests.unit.frontends.console.console_desk import desk, fail

__all__ = ["desk"]  # a fixture


def listed(page):
    return [int(seq) for seq in re.findall(r'href="/messages/(\d+)"', page)]


async def receive(desk, name, at, sender="portal"):
    await desk.site.store.write(lambda tx: inbox.claim_all(tx, [Envelope(name, "ticket.opened", sender, b"")], at))


async def test_paging_keeps_the_filters(desk):
    await receive(desk, "good", datetime.now(UTC))
    await fail(desk.site.store, 52)
    await desk.sign_in("look")
    first = await desk.said("/messages", {"kind": "ticket.opened", "sender": "portal", "state": "failed"})
    second = (await desk.browser.get(html.unescape(re.search(r'href="([^"]+)">Older', first)[1]))).text
    assert (listed(first), listed(second)) == (list(range(53, 3, -1)), [3, 2])
    assert "Older messages" not in second


async def test_a_single_match_opens_its_message(desk):
    await receive(desk, "only-one", datetime(2026, 11, 1, tzinfo=UTC))
    await desk.sign_in()
    assert (await desk.browser.post("/find", {"reference": "only-one"})).headers["location"] == "/messages/1"


async def test_times_are_in_the_zone_of_the_program(desk):
    """New York's clocks go back on November 1, 2026, so 1:30 comes twice."""
    for hour in (4, 5, 6, 7):
        await receive(desk, f"m{hour}", datetime(2026, 11, 1, hour, 30, tzinfo=UTC))
    await desk.sign_in()
    page = await desk.said("/messages", {"since": "2026-11-01T01:00", "until": "2026-11-01T01:45"})
    assert re.findall(r"Nov 1, 2026, (\S+ [AP]M \w+)", page) == ["1:30:00 AM EST", "1:30:00 AM EDT"]
    assert listed((await desk.browser.get("/messages?since=2026-11-01T06:30Z")).text) == [4, 3]


@pytest.mark.parametrize(
    ("query", "label"),
    [
        ("kind=Rosalind", "Message type"),
        ("sender=Rosalind%00", "Sender"),
        ("state=Rosalind", "Status"),
        ("state=done&state=failed", "Status"),
        ("since=Rosalind", "From"),
        ("since=2026-03-08T02:30", "From"),
        ("until=9999-12-31T23:59", "To"),
        ("since=2026-02-01&until=2026-01-01", "To"),
        ("before=-1", "before"),
        ("state=done&before=7", "before"),
        ("stat=Rosalind", "stat"),
    ],
)
async def test_a_wrong_filter_is_named(desk, query, label):
    await desk.sign_in()
    answer = await desk.browser.get(f"/messages?{query}")
    assert (answer.status, f"▲ {label}: " in answer.text, "Rosalind" in answer.text) == (400, True, False)


async def test_a_name_that_was_typed_stays_out_of_the_address(desk):
    await desk.sign_in()
    answer = await desk.browser.post("/messages", {"sender": "Rosalind", "state": "done"})
    assert answer.headers["location"] == "/messages?sender=%3F&state=done"


async def test_a_sender_stays_text(desk):
    sender = '"><b>a&b'
    await receive(desk, "m", datetime.now(UTC), sender)
    await desk.sign_in()
    page = await desk.said("/messages", {"sender": sender})
    assert (listed(page), "<b>a" in page) == ([1], False)


async def test_a_search_that_was_cut_short_does_not_say_none(desk, monkeypatch):
    await fail(desk.site.store, 1)
    await desk.sign_in()
    assert "No messages match your search" in await desk.said("/messages", {"since": "2999-01-01"})
    monkeypatch.setattr(message_search, "GROUPS_MAX", 0)
    page = await desk.said("/messages", {"since": "2999-01-01"})
    assert ("may be incomplete" in page, "No messages match" in page) == (True, False)


async def test_files_that_wait_for_their_turn_are_found(desk):
    files = [Envelope(f"file-{number}", "dispensation.file_submitted", "elm", b"x") for number in range(3)]
    arrivals = [backlog.Arrival(one, datetime.now(UTC)) for one in files]
    await desk.site.store.write(lambda tx: backlog.put_all(tx, "pmp.files", arrivals))
    await desk.sign_in()
    link = re.search(r'href="([^"]+)">elm</a>.*?class="n">3<', (await desk.browser.get("/")).text, re.DOTALL)[1]
    assert re.findall(r"file-\d", (await desk.browser.get(html.unescape(link))).text) == ["file-2", "file-1", "file-0"]
    page = await desk.said("/messages", {"sender": "elm"})
    assert (">3 messages</a>" in page, "No messages match" in page) == (True, False)
    assert (
        "behind 2 earlier messages from the same sender."
        in (await desk.browser.post("/find", {"reference": "file-2"})).text
    )
    assert "Some files are still waiting" in await desk.said("/find", {"reference": "week.dat"})
