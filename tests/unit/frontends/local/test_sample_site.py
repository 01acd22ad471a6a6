"""`pmp up` runs a portal and makes up users only where that cannot harm."""

import socket
from contextlib import AsyncExitStack

import pytest

from frontends.local.sample_account import add_test_account
from frontends.local.sample_site import is_new_store
from frontends.local.site_settings import with_portal
from frontends.server_common.serve import open_listener
from tests.helpers.databases import sqlite_store
from tests.helpers.records import NOW, bring, record
from workers.settings import load_settings


@pytest.mark.parametrize("past", ["nothing", "records", "an earlier run"])
async def test_only_an_unused_store_is_new(tmp_path, past):
    async with sqlite_store(tmp_path / "pmp.db") as store:
        if past == "records":
            await bring(store, record())
        elif past == "an earlier run":
            await add_test_account(store, NOW)
        assert await is_new_store(store) == (past == "nothing")


@pytest.mark.parametrize(
    ("given", "is_private", "runs", "needs_factor"),
    [
        ({}, True, True, False),
        ({}, False, False, True),
        ({"portal_url": "https://own.example.org"}, True, False, True),
        ({"portal_url": "https://own.example.org", "portal_listen": "127.0.0.1:8480"}, True, True, True),
        ({"programme": {"second_factor_required": True}}, True, True, True),
    ],
)
def test_a_private_site_runs_a_portal_unless_it_names_another(given, is_private, runs, needs_factor):
    site = with_portal(load_settings(console_listen="", health_listen="", **given), is_private=is_private)
    assert (bool(site.portal_listen), site.programme.second_factor_required) == (runs, needs_factor)
    assert site.portal_url == given.get(
        "portal_url", f"http://{site.portal_listen}" if runs else "https://pmp.example.org"
    )


async def test_two_sites_that_have_not_opened_their_ports_yet_choose_different_ones():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        wanted = f"127.0.0.1:{probe.getsockname()[1]}"
    settings = load_settings(console_listen="", health_listen="", portal_listen=wanted)
    async with AsyncExitStack() as held:
        first, second = (with_portal(settings, is_private=True, port_reservations=held).portal_listen for _ in range(2))
        assert first == wanted != second
        with open_listener(second, "portal") as listening:
            assert second == f"127.0.0.1:{listening.getsockname()[1]}"
    assert with_portal(settings, is_private=True).portal_listen == wanted, "a port that was never opened is free again"
