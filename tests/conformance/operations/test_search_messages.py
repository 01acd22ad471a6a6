"""A search finds what a plain filter over all messages finds, page by page, and says when it was cut short."""

import random
from datetime import timedelta
from itertools import product

import pytest

from messages.envelope import Envelope
from store.messaging import backlog, inbox, message_search
from store.messaging.message_search import Search
from store.operations import attempt_log, retention
from tests.conformance.examples import NOW
from tests.helpers.databases import rows

HOUR = timedelta(hours=1)


async def fill(store, number=40):
    """Store messages whose times are out of order and often equal. Return (time, seq, kind, sender, state) of each."""
    chance, stored = random.Random(1), []

    async def unit(tx):
        for place in range(number):
            kind = chance.choice(["ticket.opened", "review.recorded", "made.up"])
            sender, at = chance.choice(["portal", "Portal", "o'hara & co"]), NOW + chance.randrange(4) * HOUR
            state = chance.choice(["done", "done", "dead", "waiting"])
            (seq,) = (await inbox.claim_all(tx, [Envelope(f"m{place}", kind, sender, b"{}")], at)).values()
            await inbox.settle(tx, seq, state, None, at)
            stored.append((at, seq, kind, sender, state))

    await store.write(unit)
    return stored


async def every_page(tx, search):
    found, before = [], None
    while True:
        page = await message_search.find(tx, search, before=before, limit=4)
        assert not page.is_cut_short
        assert page.messages or before is None
        found += [one.seq for one in page.messages]
        if (before := page.next_before) is None:
            return found


async def test_every_combination_of_filters(store):
    stored = await fill(store)
    choices = (
        ["", "ticket.opened", "unknown"],
        ["", "portal"],
        ["", "dead"],
        [None, NOW + HOUR],
        [None, NOW + 3 * HOUR],
    )

    async def unit(tx):
        for search in (Search(*values) for values in product(*choices)):
            expected = [
                seq
                for at, seq, kind, sender, state in sorted(stored, reverse=True)
                if search.kind in ("", kind.replace("made.up", "unknown"))
                and search.sender in ("", sender)
                and search.state in ("", state)
                and (search.since or at) <= at < (search.until or at + HOUR)
            ]
            assert await every_page(tx, search) == (sorted(expected, reverse=True) if search == Search() else expected)

    await store.read(unit)


@pytest.mark.parametrize("limit", ["KINDS_MAX", "GROUPS_MAX"])
async def test_a_search_says_that_it_was_cut_short(store, monkeypatch, limit):
    await fill(store, 12)
    monkeypatch.setattr(message_search, limit, 1)
    wide = await store.read(lambda tx: message_search.find(tx, Search(since=NOW + 9 * HOUR), limit=4))
    narrow = await store.read(lambda tx: message_search.find(tx, Search("ticket.opened", "portal"), limit=4))
    assert (wide.messages, wide.is_cut_short, narrow.is_cut_short) == ([], True, False)


async def test_attempts_leave_with_their_message(store):
    async def unit(tx):
        for name, at in (("old", NOW - HOUR), ("new", NOW)):
            await inbox.claim_all(tx, [Envelope(name, "ticket.opened", "portal", b"{}")], at)
            await attempt_log.add(tx, ("portal", name), "failed", at)
            await attempt_log.begin(tx, ("portal", name), at)
            await attempt_log.end(tx, ("portal", name))
        await retention.delete_messages(tx, NOW, page=10)

    await store.write(unit)
    assert await rows(store, "SELECT message_id, outcome FROM attempt_log") == [("new", "failed")]


async def test_the_backlog_is_counted_and_listed_apart(store):
    senders = ["elm", "oak", "elm", "elm"]
    files = [Envelope(f"f{place}", "dispensation.file_submitted", name, b"x") for place, name in enumerate(senders)]
    arrivals = [backlog.Arrival(one, NOW + place * HOUR) for place, one in enumerate(files)]
    await store.write(lambda tx: backlog.put_all(tx, "pmp.files", arrivals))

    async def unit(tx):
        searches = (Search(), Search(sender="elm", since=NOW + HOUR), Search(state="done"), Search(kind="unknown"))
        assert [(await message_search.find(tx, one, limit=2)).in_backlog for one in searches] == [4, 2, 0, 0]
        search = Search("dispensation.file_submitted", "elm", "received")
        first = await message_search.find(tx, search, limit=2)
        second = await message_search.find(tx, search, before=first.next_before, limit=2)
        assert [one.message_id for one in (*first.messages, *second.messages)] == ["f3", "f2", "f0"]
        assert second.next_before is None

    await store.read(unit)
