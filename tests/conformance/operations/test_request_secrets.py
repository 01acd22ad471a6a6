"""The same HTTP request becomes the same message in every process, and no other request does. On both stores."""

import base64
import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from nacl.public import PrivateKey, SealedBox

from frontends.http_api.request_secrets import RequestSecrets
from handlers.secrets import Vault
from messages.codec import Limits, decode
from messages.envelope import Envelope
from messages.message import kinds, sealed_fields
from store.messaging import sealings

SAMPLES = Path(__file__).parents[3] / "messages" / "samples"
NOW = datetime(2026, 6, 15, 15, 0, 0, 999_999, tzinfo=UTC)
LATER = NOW + timedelta(days=3)
OLD, NEW = {"k1": b"1" * 32}, {"k2": b"2" * 32}
LOGIN = "account.login_attempted"


def request(kind, secret="correct horse"):
    fields = json.loads((SAMPLES / f"{kind}.json").read_bytes()) | dict.fromkeys(sealed_fields(kinds()[kind]), secret)
    return Envelope(f"key of {kind}", kind, "portal", json.dumps(fields).encode())


async def published(store, envelope, keys, now):
    return await RequestSecrets(envelope, Vault(keys), now).seal_like_first_attempt(store)


async def test_a_repeated_request_is_the_same_message_also_with_a_newer_key(store):
    with_secrets = [kind for kind, model in kinds().items() if sealed_fields(model)]
    assert {LOGIN, "registration.submitted", "account.password_set"} <= set(with_secrets)
    for kind in with_secrets:
        first = await published(store, request(kind), OLD, NOW)
        assert b"horse" not in first.body
        assert decode(first, Limits()).kind == kind
        assert await published(store, request(kind), OLD, LATER) == first
        assert await published(store, request(kind), NEW | OLD, LATER) == first
        assert (await published(store, request(kind, "another horse"), OLD, LATER)).digest() != first.digest()


async def test_libsodium_opens_the_box(store):
    sent = await published(store, request(LOGIN), OLD, NOW)
    key_id, _, text = json.loads(sent.body)["password"].partition(".")
    opened = SealedBox(PrivateKey(OLD[key_id])).decrypt(base64.urlsafe_b64decode(text + "=="))
    assert json.loads(opened) == {
        "sender": "portal", "kind": LOGIN, "message_id": sent.message_id, "sealed_at": 1781535600,
        "secret": "correct horse",
    }  # fmt: skip


async def test_the_one_time_key_depends_on_the_private_key_and_the_message(store):
    """Otherwise the start of a box would let anybody test a password, or see that two are equal."""
    sent = [
        await published(store, request(LOGIN), OLD, NOW),
        await published(store, request(LOGIN), {"k1": NEW["k2"]}, NOW),
        await published(store, replace(request(LOGIN), message_id="other"), OLD, NOW),
    ]
    assert len({json.loads(one.body)["password"][:40] for one in sent}) == 3


async def test_the_present_key_seals_when_the_first_is_retired_or_forgotten(store):
    await published(store, request(LOGIN), OLD, NOW)
    assert json.loads((await published(store, request(LOGIN), NEW, LATER)).body)["password"].startswith("k2.")
    assert await store.write(lambda tx: sealings.delete_old(tx, NOW - timedelta(seconds=1), page=9)) == 0
    assert await store.write(lambda tx: sealings.delete_old(tx, LATER, page=9)) == 1
    assert json.loads((await published(store, request(LOGIN), NEW | OLD, LATER)).body)["password"].startswith("k2.")
