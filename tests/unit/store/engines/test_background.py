"""Bulk work steps aside while somebody waits for this process, but not for ever."""

import asyncio
import threading
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from store import _legacy as background
from store._legacy import (
    bulk_work,
    foreground,
    give_way,
    giving_way,
    holding_lock,
    in_background,
    is_busy,
    long_read,
    off_the_loop,
)
from store.engines.long_reads import is_long_reader


async def test_a_background_thread_pauses_until_the_foreground_is_done(monkeypatch):
    monkeypatch.setattr(background, "_PAUSE_FACTOR", 10**9)
    monkeypatch.setattr(background, "_BACKGROUND_PAUSE_SECONDS_MAX", 3600)
    begun, read = threading.Event(), []

    def parse():
        for number in giving_way(range(6), every=2):
            read.append(number)
            begun.set()

    with foreground():
        with bulk_work():
            parsing = asyncio.create_task(off_the_loop(parse))
        await asyncio.to_thread(begun.wait, 20)
        assert not (await asyncio.wait([parsing], timeout=0.05))[0]
        assert len(read) <= 2
    await parsing
    assert read == [*range(6)]


def test_it_goes_on_although_the_foreground_never_rests(monkeypatch):
    monkeypatch.setattr(background, "_BACKGROUND_PAUSE_SECONDS_MAX", 0.01)
    with foreground():
        assert in_background(lambda: sum(giving_way(range(100), every=1))) == 4950


def test_a_thread_earns_its_pauses_by_work_and_not_by_waiting(monkeypatch):
    clock = SimpleNamespace(now=0.0, worked=0.0)
    clock.monotonic, clock.thread_time = lambda: clock.now, lambda: clock.worked
    clock.sleep = lambda seconds: setattr(clock, "now", clock.now + seconds)
    monkeypatch.setattr(background, "time", clock)
    monkeypatch.setattr(background, "_thread", background._Thread())
    monkeypatch.setattr(background._foreground, "quiet_at", 0.0)
    with foreground():
        clock.now, clock.worked = 60.0, 0.1
        in_background(give_way)
    assert clock.now == pytest.approx(60.3, abs=0.01)


def test_a_long_read_pauses_for_other_requests_but_not_for_its_own(monkeypatch):
    monkeypatch.setattr(background._foreground, "quiet_at", 0.0)
    with foreground():
        with long_read():
            assert is_long_reader()
            assert not is_busy()
            with foreground():
                assert is_busy()
        background._foreground.quiet_at = 0.0
        assert is_busy()


def test_a_thread_without_credit_still_pauses_while_bulk_work_holds_a_lock(monkeypatch):
    monkeypatch.setattr(background, "_PAUSE_FACTOR", 0)
    pauses = []
    with ExitStack() as transaction:
        transaction.enter_context(holding_lock())
        monkeypatch.setattr(background.time, "sleep", lambda seconds: pauses.append(transaction.close()))
        in_background(give_way)
    assert len(pauses) == 1


def test_no_other_thread_pauses(monkeypatch):
    in_background(give_way)
    pauses = []
    monkeypatch.setattr(background.time, "sleep", pauses.append)
    with foreground():
        give_way()
    assert pauses == []


async def test_only_bulk_work_leaves_the_event_loop():
    assert await off_the_loop(threading.get_ident) == threading.get_ident()
    with bulk_work():
        assert await off_the_loop(threading.get_ident) != threading.get_ident()
