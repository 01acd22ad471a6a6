"""The old sealing and server-named reply queues work only for messages that were received before the upgrade."""

import json
from datetime import timedelta

import pytest

from handlers.secrets import SealBroken, Vault, new_private_key
from handlers.secrets.links import new_link
from messages.envelope import Envelope
from store.messaging import dead_letters
from tests.releases.stores import story
from tests.releases.stores.copies import upgraded
from workers import factory
from workers.consumer.attempt import Attempt, Dead, Reason
from workers.relay.publish import check_reply_queue


def old_message(site, kind, body, secret, *, sender="portal", message_id="old"):
    password = site.processor.programme.vault.sealing_key.encrypt(f"{message_id}\0{secret}")
    return Envelope(message_id, kind, sender, json.dumps(body | {"password": password}).encode())


async def answer_to(site, envelope):
    query = f"SELECT answer FROM inbox WHERE sender = '{envelope.sender}' AND message_id = '{envelope.message_id}'"
    return json.loads((await site.rows(query))[0][0])


@pytest.mark.long
async def test_a_replay_does_not_let_a_new_message_pass_with_the_old_sealing(tmp_path):
    async with upgraded("format2", str(tmp_path / "pmp.db"), tmp_path) as site:
        envelope = old_message(site, "account.password_set", {"account_id": "doctor"}, story.NEW_PASSWORD)
        now, operator = site.clock.now, factory.build_operator(site.settings)
        await site.processor.store_decision(Attempt([envelope], now), Dead(Reason("handler_failed", "It failed.")))
        ((no,),) = await site.rows("SELECT no FROM dead_letters WHERE message_id = 'old'")
        until = now + timedelta(days=1)
        await site.store.write(
            lambda tx: dead_letters.replay(tx, no, operator=operator, reason="Repaired.", now=now, gives_up_at=until)
        )
        await site.run_waiting()
        assert (await answer_to(site, envelope))["code"] == "password_not_readable"


def test_the_box_of_a_link_is_no_secret_in_the_old_sealing():
    vault = Vault({"k1": new_private_key()})
    envelope = Envelope("link", "account.password_reset", "portal", b"")
    with pytest.raises(SealBroken):
        vault.open(new_link(vault, "/reset").fact["sealed"], envelope, old_sealing_at=story.LAST_DAY)


def test_an_earlier_message_gets_queues_that_the_broker_named_and_no_others():
    assert "server-named" in check_reply_queue("amq.gen-abc", "portal")
    assert check_reply_queue("amq.gen-abc", "portal", is_from_before_upgrade=True) is None
    assert check_reply_queue("gateway.answers", "portal", is_from_before_upgrade=True)
    assert check_reply_queue("pmp.ticket", "portal", is_from_before_upgrade=True)
