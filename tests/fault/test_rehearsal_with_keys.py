"""Dead letters are rehearsed on a site with audit keys, and a missing key is named as such."""

import json
from contextlib import asynccontextmanager

import aio_pika
import pytest

from frontends.console.app import console_app
from frontends.console.sessions import RIGHTS
from tests.helpers.console import site_of
from tests.helpers.site import AUDIT_KEYS, until
from tests.helpers.web import Browser
from workers.broker.topology import INBOUND
from workers.factory import open_store

ROTATED = {"a2": "a made-up second key of the audit trail"} | AUDIT_KEYS


async def make_dead_letter(site):
    """Publish a message without a sender. Return the cause of its dead letter."""
    process = await site.start("worker")
    async with await aio_pika.connect(site.amqp_url) as connection:
        exchange = await (await connection.channel()).get_exchange(INBOUND)
        message = aio_pika.Message(b"{}", message_id="m1", type="ticket.opened", content_type="application/json")
        await exchange.publish(message, "ticket.opened")
    await until(site.counted.dead, "the message is a dead letter")
    await site.stop(process)
    return site.counted.rows("SELECT cause FROM dead_letters")[0][0]


@asynccontextmanager
async def console_without_the_new_key(site):
    settings = site.settings()
    async with open_store(settings) as store:
        console = site_of(store, settings)
        yield Browser(console_app(console), cookie=f"pmp={console.sessions.begin('ana', frozenset(RIGHTS))}")


@pytest.mark.parametrize("keys", [AUDIT_KEYS, ROTATED], ids=["first key", "after a rotation"])
async def test_a_dead_letter_is_rehearsed_by_cause_and_by_number(site, keys):
    site.more["PMP_AUDIT_KEYS"] = json.dumps(keys)
    cause = await make_dead_letter(site)
    for selection in (["--cause", cause], ["1"], ["1", "1"]):
        code, output = await site.pmp("dead-letters", "rehearse", *selection)
        assert (code, output.splitlines()[-1]) == (1, "Would fail again: 1 (not_authorised).")
    assert await site.pmp("dead-letters", "rehearse", "2") == (1, "")
    assert await site.pmp("dead-letters", "rehearse") == (2, "")
    assert await site.pmp("dead-letters", "rehearse", "1", "--cause", cause) == (2, "")


async def test_a_missing_key_is_not_called_a_database_outage(site):
    site.more["PMP_AUDIT_KEYS"] = json.dumps(ROTATED)
    cause = await make_dead_letter(site)
    del site.more["PMP_AUDIT_KEYS"]

    assert await site.pmp("dead-letters", "rehearse", "1") == (78, "")
    async with console_without_the_new_key(site) as browser:
        for action in ("try", "replay", "discard"):
            page = await browser.post(f"/failures/{cause}", {"do": action, "upto": "1", "why": "A test."})
            assert "An audit key is missing" in page.text
            assert "PMP_AUDIT_KEYS" in page.text
            assert "database" not in page.text
    assert site.counted.states() == {"dead": 1}
