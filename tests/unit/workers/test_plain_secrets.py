"""A publisher seals the secrets that it gets in plain text, and nothing else lets one through."""

import json
import pickle
from datetime import UTC, datetime, timedelta

import pytest
import time_machine

from handlers.secrets import Vault
from messages.account import AccountLoginAttempted
from messages.codec import Limits, decode, encode
from messages.envelope import Envelope
from messages.errors import BrokerAway, Invalid, Misconfigured, Unanswered, UnknownKind
from messages.message import kinds, sealed_fields
from messages.registration import RegistrationDocumentReceived
from messages.samples import load_sample
from workers import secret_sealer
from workers.client import Publisher, SealingKey

VAULT = Vault({"k1": bytes(range(32))})
SECRET = "Plain-Secret-99!"
SIGN_IN = {"address": "robin@example.org", "password": SECRET}
KINDS_WITH_SECRETS = [kind for kind, model in kinds().items() if sealed_fields(model)]


class Recorder(Publisher):
    """Keeps what it would publish. No reply ever arrives."""

    def __init__(self, sealing_key=VAULT.sealing_key):
        super().__init__("amqp://portal@unused/", app_id="portal", sealing_key=sealing_key)
        self.sent = []

    async def publish_body(self, kind, body, *, message_id, **_):
        self.sent.append(Envelope(message_id, kind, self.user, body))


def open_secret(envelope, name="password"):
    return VAULT.open(getattr(decode(envelope, Limits()), name), envelope).secret


@pytest.mark.parametrize("kind", KINDS_WITH_SECRETS)
async def test_each_secret_is_sealed_in_both_forms_and_is_shown_nowhere(kind):
    model, publisher = kinds()[kind], Recorder()
    fields = json.loads(load_sample(model)) | dict.fromkeys(sealed_fields(model), SECRET)
    message = model(**fields)
    await publisher.publish(message, message_id="m1")
    await publisher.publish(kind, fields, message_id="m1")

    from_object, from_fields = publisher.sent
    assert from_object.body == from_fields.body
    assert {open_secret(from_object, name) for name in sealed_fields(model)} == {SECRET}
    assert SECRET not in f"{message!r} {message} {from_object.body}"


@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.parametrize("kind", KINDS_WITH_SECRETS)
def test_the_workers_reject_each_plain_secret(kind, is_stored):
    for name in sealed_fields(kinds()[kind]):
        body = json.dumps(json.loads(load_sample(kinds()[kind])) | {name: SECRET}).encode()
        with pytest.raises(Invalid) as raised:
            decode(Envelope("m1", kind, "portal", body), Limits(), is_stored=is_stored)
        assert [(fault.field, fault.code) for fault in raised.value.faults] == [(name, "not_sealed")]


async def test_a_plain_secret_is_not_published_without_a_key():
    publisher = Recorder(sealing_key=None)
    with pytest.raises(Invalid, match="sealing_key"):
        await publisher.publish("account.login_attempted", SIGN_IN)
    with pytest.raises(Invalid, match="sealing_key"):
        encode(AccountLoginAttempted(**SIGN_IN))
    assert publisher.sent == []


@pytest.mark.parametrize("password", ["", "Größe 9 🙂", f"k1.{'correct-horse-' * 8}"])
async def test_an_unusual_password_is_sealed_too(password):
    publisher = Recorder()
    await publisher.publish("account.login_attempted", SIGN_IN | {"password": password})
    assert open_secret(*publisher.sent) == password


@pytest.mark.parametrize(
    ("changes", "fault"),
    [
        ({"pasword": SECRET}, ("pasword", "unknown_field")),
        ({"password": SECRET * 200}, ("password", "too_long")),
        ({"password": f"{SECRET}\ud800"}, ("password", "not_valid")),
        ({"password": [SECRET]}, ("password", "wrong_type")),
    ],
)
async def test_invalid_fields_are_named_without_their_values_and_nothing_is_sent(changes, fault):
    publisher = Recorder()
    with pytest.raises(Invalid) as raised:
        await publisher.ask("account.login_attempted", SIGN_IN | changes)
    assert [(one.field, one.code) for one in raised.value.faults] == [fault]
    assert SECRET not in f"{raised.value!r} {raised.value.faults} {raised.value.__cause__}"
    assert publisher.sent == []


async def test_a_call_without_a_known_type_or_with_both_forms_is_refused():
    with pytest.raises(UnknownKind):
        await Recorder().publish("account.login_tried", SIGN_IN)
    for arguments in ([SIGN_IN], [AccountLoginAttempted(**SIGN_IN), SIGN_IN]):
        with pytest.raises(TypeError):
            await Recorder().publish(*arguments)


async def test_a_later_resend_with_the_id_in_the_error_has_the_same_bytes():
    publisher = Recorder()
    with pytest.raises(Unanswered) as raised:
        await publisher.ask("account.login_attempted", SIGN_IN, timeout_seconds=0)
    with time_machine.travel(datetime.now(UTC) + timedelta(minutes=2)):
        await publisher.publish("account.login_attempted", SIGN_IN, message_id=raised.value.message_id)
    first, second = publisher.sent
    assert (first.message_id, first.body) == (second.message_id, second.body)


def test_an_error_keeps_its_id_on_the_way_to_another_process():
    assert pickle.loads(pickle.dumps(BrokerAway("No confirm.", message_id="m1"))).message_id == "m1"


@time_machine.travel(datetime(2026, 6, 15, tzinfo=UTC), tick=False)
def test_a_stranger_cannot_repeat_a_box_to_test_a_password():
    message = AccountLoginAttempted(**SIGN_IN)
    assert Recorder().seal(message, message_id="m1") != Recorder().seal(message, message_id="m1")


@pytest.mark.parametrize("other_key", [VAULT.sealing_key, Vault({"k2": bytes(32)}).sealing_key, None])
async def test_another_process_resends_a_stored_sealed_message_unchanged(other_key):
    first, second = Recorder(), Recorder(other_key)
    sealed = first.seal(AccountLoginAttempted(**SIGN_IN | {"password": ""}), message_id="1")
    await first.publish(sealed, message_id="1")
    await second.publish(sealed.kind, json.loads(sealed.model_dump_json()), message_id="1")
    assert first.sent == second.sent


def test_only_the_latest_sealing_times_are_kept(monkeypatch):
    monkeypatch.setattr(secret_sealer, "_REMEMBERED_IDS_MAX", 2)
    publisher, message = Recorder(), AccountLoginAttempted(**SIGN_IN)
    first = {name: publisher.seal(message, message_id=name) for name in "abc"}
    with time_machine.travel(datetime.now(UTC) + timedelta(minutes=2)):
        assert [publisher.seal(message, message_id=name) == first[name] for name in "cba"] == [True, True, False]


def test_a_key_can_be_given_as_the_site_prints_it():
    assert SealingKey("k1", f"{'A' * 43}=\n") == SealingKey("k1", bytes(32))


@pytest.mark.parametrize("text", ["", "AAAA", "A" * 43, f"k1 {'A' * 43}=", "é", bytes(31)])
def test_a_key_of_another_form_is_refused_at_once(text):
    with pytest.raises(Misconfigured, match="pmp keys public"):
        SealingKey("k1", text)


@pytest.mark.parametrize("key_id", ["", "k1\n", "K1"])
def test_a_mistyped_key_id_is_not_blamed_on_a_users_password(key_id):
    with pytest.raises(Misconfigured, match="key_id"):
        Recorder(SealingKey(key_id, VAULT.sealing_key.public_key))


@pytest.mark.parametrize("text", ["2026-11-24T03:41:42", "2026-11-24", "yesterday", "0226-01-01T00:00:00Z"])
async def test_a_timestamp_needs_a_time_zone_and_a_plausible_year(text):
    fields = json.loads(load_sample(RegistrationDocumentReceived)) | {"received_at": text}
    with pytest.raises(Invalid) as raised:
        await Recorder().publish("registration.document_received", fields)
    assert raised.value.field == "received_at"
