"""`pmp publish` encrypts secrets, and neither publishes nor prints one in plain text."""

import json
from pathlib import Path

import pytest

from messages.codec import Limits, decode
from messages.envelope import JSON, Envelope
from messages.message import kinds, sealed_fields
from messages.samples import load_sample
from workers.client import Publisher
from workers.factory import build_programme
from workers.settings import load_settings

PASSWORD = "Plain-Secret-99!"
SIGN_IN = "account.login_attempted"


@pytest.fixture
def published(store, monkeypatch):
    envelopes = []

    class Recording(Publisher):
        async def __aenter__(self):
            return self

        async def publish_body(self, kind, body, *, message_id, content_type, **more):
            envelopes.append(Envelope(message_id, kind, self.user, body, content_type))

    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:guest@127.0.0.1:1/")
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps({"k1": "A" * 43 + "="}))
    monkeypatch.setattr("frontends.cli.senders.publish.Publisher", Recording)
    return envelopes


def publish(pmp, kind, text, *options):
    Path("body.json").write_text(text)
    return pmp("publish", kind, "body.json", *options)


def open_secret(envelope, field):
    return build_programme(load_settings()).vault.open(json.loads(envelope.body)[field], envelope).secret


def test_a_password_is_encrypted_and_a_retry_has_the_same_body(pmp, published):
    text = json.dumps({"address": "robin@example.org", "password": PASSWORD})
    for _ in range(2):
        code, out, err = publish(pmp, SIGN_IN, text, "--message-id", "m1")
        assert (code, PASSWORD in out + err) == (0, False)
    first, retry = published
    assert (PASSWORD.encode() in first.body, open_secret(first, "password")) == (False, PASSWORD)
    assert retry.body == first.body


def test_an_encrypted_password_is_sent_unchanged_without_a_key(pmp, published, monkeypatch):
    monkeypatch.delenv("PMP_SEALING_KEYS")
    text = json.dumps({"address": "robin@example.org", "password": f"k1.{'B' * 96}"})
    assert publish(pmp, SIGN_IN, text)[0] == 0
    assert [envelope.body for envelope in published] == [text.encode()]


@pytest.mark.parametrize(
    "text",
    [
        f'{{"address": "robin@example.org", "password": "{PASSWORD}",}}',
        f'{{"address": "robin@example.org", "pasword": "{PASSWORD}"}}',
        f'{{"address": "robin@example.org", "password": ["{PASSWORD}"]}}',
        f'[{{"address": "robin@example.org", "password": "{PASSWORD}"}}]',
    ],
)
def test_a_body_whose_secret_may_not_be_found_is_not_published(pmp, published, text):
    code, out, err = publish(pmp, SIGN_IN, text, "--json")
    assert (code, published, PASSWORD in out + err) == (1, [], False)
    assert json.loads(out)["answer"]["status"] == "refused"


@pytest.mark.long
@pytest.mark.parametrize("source", ["shown", "shipped", "compact"])
def test_each_sample_with_a_secret_is_published_so_that_the_workers_can_read_it(pmp, published, source):
    for kind, model in kinds().items():
        if not sealed_fields(model):
            continue
        text = pmp("kinds", "show", kind)[1].partition("\n\n")[0] if source == "shown" else load_sample(model)
        if source == "compact":
            text = json.dumps(json.loads(text), separators=(",", ":"))
        assert publish(pmp, kind, text)[0] == 0, kind
        assert (published[-1].content_type, type(decode(published[-1], Limits()))) == (JSON, model)
        assert all(open_secret(published[-1], field) for field in sealed_fields(model) & json.loads(text).keys())
    assert len(published) > 5


def test_json_that_the_shell_has_split_is_not_repeated(pmp, published):
    code, out, err = pmp("publish", SIGN_IN, "address:robin@example.org", f"password:{PASSWORD}")
    assert (code, published, PASSWORD in out + err) == (2, [], False)
    assert "too many arguments" in err


def test_json_in_place_of_a_file_name_is_not_repeated(pmp, published):
    code, out, err = pmp("publish", SIGN_IN, json.dumps({"address": "robin@example.org", "password": PASSWORD}))
    assert (code, published, PASSWORD in out + err) == (2, [], False)
    assert "Save the JSON in a file" in err
