"""A portal that was written for the code before release 0.1.0 works if, and only if, the site names its broker user."""

from __future__ import annotations

import json
from datetime import timedelta
from functools import partial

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

SETTING = "PMP_LEGACY_PUBLISHERS"


def old_message(site, kind, body, secret, *, sender="portal", message_id="old", sealed_for="old"):
    password = site.processor.programme.vault.sealing_key.seal(secret, message_id=sealed_for)
    return Envelope(message_id, kind, sender, json.dumps(body | {"password": password}).encode())


async def answer_to(site, envelope):
    query = f"SELECT answer FROM inbox WHERE sender = '{envelope.sender}' AND message_id = '{envelope.message_id}'"
    return json.loads((await site.rows(query))[0][0])


@pytest.mark.long
async def test_only_a_named_broker_user_may_use_the_old_sealing(tmp_path):
    async with upgraded("format2", str(tmp_path / "pmp.db"), tmp_path, legacy_publishers=["portal"]) as site:
        login = partial(old_message, site, "account.login_attempted", {"address": "doctor@example.org"}, story.PASSWORD)
        named, other, moved = login(), login(sender="clerk"), login(message_id="another")
        await site.processor.process(Attempt([named, other, moved], site.clock.now))
        assert (await answer_to(site, named))["code"] == "factor_required"
        refusal = await answer_to(site, other)
        assert refusal["code"] == "password_not_readable"
        assert SETTING in refusal["text"]
        assert (await answer_to(site, moved))["code"] == "password_not_readable"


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
        assert SETTING in (await answer_to(site, envelope))["text"]


def test_the_box_of_a_link_is_no_secret_in_the_old_sealing():
    vault = Vault({"k1": new_private_key()})
    envelope = Envelope("link", "account.password_reset", "portal", b"")
    with pytest.raises(SealBroken):
        vault.open(new_link(vault, "/reset").fact["sealed"], envelope, old_sealing_at=story.LAST_DAY)


def test_half_of_the_new_arguments_never_give_the_old_sealing():
    with pytest.raises(TypeError, match="sealed_at"):
        Vault({"k1": new_private_key()}).sealing_key.seal("secret", sender="portal", message_id="m1")


def test_a_legacy_publisher_gets_queues_that_the_broker_named_and_no_others():
    assert SETTING in check_reply_queue("amq.gen-abc", "portal")
    assert check_reply_queue("amq.gen-abc", "portal", is_legacy=True) is None
    assert check_reply_queue("gateway.answers", "portal", is_legacy=True)
    assert check_reply_queue("pmp.ticket", "portal", is_legacy=True)
