"""An entry is stored even if another request or the sweep cleans up its folder at the same moment."""

from pathlib import Path

import pytest

from frontends.portal import session_cache
from frontends.portal.cookies import BrowserSecret


@pytest.fixture
def cache(portal):
    portal.clock.later(days=1)  # By the disk's clock, a file that is being written is now the oldest.
    return session_cache.SessionCache(portal.site, BrowserSecret.of(), "documents")


def interrupt_next_write(monkeypatch, *, before=lambda: None, after=lambda: None):
    write_bytes = Path.write_bytes

    def interrupted(path, content):
        monkeypatch.setattr(Path, "write_bytes", write_bytes)
        before()
        write_bytes(path, content)
        after()

    monkeypatch.setattr(Path, "write_bytes", interrupted)


async def test_two_requests_write_to_a_full_cache_at_once(cache, monkeypatch):
    for number in range(50):
        await cache.put(str(number), b"old", is_of_user=True)
    interrupt_next_write(monkeypatch, after=lambda: cache._write("photo", b"second", session_cache._USERS))
    assert await cache.put("form", b"first", is_of_user=True)
    assert (await cache.get("form"), await cache.get("photo")) == (b"first", b"second")


async def test_the_sweep_removes_the_new_folder_before_its_first_entry_is_written(cache, portal, monkeypatch):
    folder = portal.site.settings.documents
    interrupt_next_write(monkeypatch, before=lambda: session_cache.sweep(folder, portal.clock()))
    assert await cache.put("form", b"first", is_of_user=True)
    assert await cache.get("form") == b"first"
