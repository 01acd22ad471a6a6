"""Sealed secrets and password hashes (rules 36, 38)."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime
from threading import Barrier, Lock
from typing import Literal

import pytest
from argon2 import PasswordHasher
from hypothesis import given
from hypothesis import strategies as st
from nacl.public import PublicKey, SealedBox

from handlers.secrets import SealBroken, Vault, new_private_key
from messages.envelope import Envelope
from messages.errors import Misconfigured
from messages.sealing_key import SealingKey
from tests.unit.handlers.bench import example_programme

pytestmark = pytest.mark.concurrent

SECRET = "Right-Horse-Battery"
NOON = datetime(2026, 6, 15, 12, tzinfo=UTC)
OLD, NEW = new_private_key(), new_private_key()
VAULT = Vault({"new": NEW, "old": OLD})
LOGIN = Envelope("m1", "account.login_attempted", "portal", b"")


def _sealed(key: SealingKey, envelope: Envelope = LOGIN, secret: str = SECRET) -> str:
    return key.seal(secret, sender=envelope.sender, kind=envelope.kind, message_id=envelope.message_id, sealed_at=NOON)


@given(secret=st.text(max_size=60), message_id=st.text(min_size=1, max_size=60))
def test_rule_38_a_sealed_secret_can_be_opened(secret: str, message_id: str) -> None:
    envelope = replace(LOGIN, message_id=message_id)
    opened = VAULT.open(_sealed(VAULT.sealing_key, envelope, secret), envelope)
    assert (opened.secret, opened.sealed_at) == (secret, NOON)


@pytest.mark.parametrize("sealed_at", [1781524800, 1781524800.0, 1781524800000, "2026-06-15T12:00:00Z"])
def test_rule_38_a_portal_needs_only_libsodium_and_json(sealed_at: object) -> None:
    """The time is in seconds or milliseconds since 1970, or an ISO date."""
    said = {"sender": "portal", "kind": "account.login_attempted", "message_id": "m1", "sealed_at": sealed_at}
    box = SealedBox(PublicKey(VAULT.sealing_key.public_key)).encrypt(json.dumps(said | {"secret": SECRET}).encode())
    opened = VAULT.open("new." + base64.urlsafe_b64encode(box).decode().rstrip("="), LOGIN)
    assert (opened.secret, opened.sealed_at) == (SECRET, NOON)


def test_rule_38_two_boxes_with_one_secret_differ() -> None:
    key = VAULT.sealing_key
    assert _sealed(key) != _sealed(key)


def test_rule_38_older_keys_can_still_open() -> None:
    assert VAULT.sealing_key.key_id == "new"
    assert VAULT.open(_sealed(Vault({"old": OLD}).sealing_key), LOGIN).secret == SECRET


def _damaged(sealed: str) -> str:
    key_id, _, text = sealed.partition(".")
    box = bytearray(base64.urlsafe_b64decode(text + "=" * (-len(text) % 4)))
    box[-1] ^= 1
    return f"{key_id}.{base64.urlsafe_b64encode(box).decode().rstrip('=')}"


SEALED = _sealed(VAULT.sealing_key)


@pytest.mark.parametrize(
    ("sealed", "why"),
    [
        (_sealed(VAULT.sealing_key, replace(LOGIN, message_id="m2")), "another message: its message_id does not match"),
        (_sealed(VAULT.sealing_key, replace(LOGIN, sender="console")), "another message: its sender does not match"),
        (
            _sealed(VAULT.sealing_key, replace(LOGIN, kind="account.password_set")),
            "another message: its kind does not match",
        ),
        (VAULT.sealing_key.encrypt(f"m1\0{SECRET}"), "not contain a JSON object"),
        (_sealed(Vault({"gone": new_private_key()}).sealing_key), "do not have"),
        (_sealed(Vault({"new": new_private_key()}).sealing_key), "damaged"),
        (_damaged(SEALED), "damaged"),
        (SEALED[:-30], "damaged"),
        ("new.", "damaged"),
        ("new.A", "damaged"),
        ("no point at all", "do not have"),
        ("", "do not have"),
    ],
    ids=[
        "other id",
        "other sender",
        "other kind",
        "no JSON",
        "unknown key",
        "other key",
        "damaged",
        "cut",
        "empty box",
        "no box",
        "no point",
        "empty",
    ],
)
def test_rule_38_an_error_says_why_a_box_cannot_be_opened(sealed: str, why: str) -> None:
    """It does not contain the secret."""
    with pytest.raises(SealBroken) as caught:
        VAULT.open(sealed, LOGIN)
    assert why in str(caught.value)
    assert SECRET not in str(caught.value)
    assert caught.value.__cause__ is None


@given(st.text(alphabet="ABCDEFabcdef0123-_=.", max_size=200))
def test_rule_38_any_other_text_causes_our_own_error(text: str) -> None:
    with pytest.raises(SealBroken):
        VAULT.open(f"new.{text}", LOGIN)


def test_rule_38_printed_objects_do_not_show_a_key() -> None:
    key = VAULT.sealing_key
    assert repr(key) == "SealingKey(key_id='new')"
    assert NEW.hex() not in repr(VAULT)


def test_an_error_names_the_setting_if_there_is_no_key() -> None:
    with pytest.raises(Misconfigured, match="PMP_SEALING_KEYS"):
        _ = Vault({}).sealing_key


def test_the_public_key_can_seal_but_not_open() -> None:
    handed = SealingKey("new", VAULT.sealing_key.public_key)
    sealed = _sealed(handed)
    assert VAULT.open(sealed, LOGIN).secret == SECRET
    with pytest.raises(SealBroken):
        Vault({"new": handed.public_key}).open(sealed, LOGIN)


@pytest.mark.long
def test_a_hash_belongs_to_one_password() -> None:
    """Two hashes of one password differ."""
    vault = example_programme().vault
    assert vault.hash(SECRET) != vault.hash(SECRET)
    assert vault.is_hash_of(vault.hash(SECRET), SECRET)
    assert not vault.is_hash_of(vault.hash(SECRET), SECRET + "!")
    assert not vault.is_hash_of("none", SECRET)
    assert Vault({}).hash(SECRET).startswith("$argon2id$")


class Pairs(PasswordHasher):
    """Hashes only when two do so at once, and knows how many did at most."""

    def __init__(self) -> None:
        super().__init__(time_cost=1, memory_cost=8, parallelism=1)
        self.partner, self.counting = Barrier(2, timeout=20), Lock()
        self.running = self.most = 0

    def verify(self, hash: str | bytes, password: str | bytes) -> Literal[True]:  # noqa: A002 - the library's name
        with self.counting:
            self.running += 1
            self.most = max(self.most, self.running)
        self.partner.wait()
        with self.counting:
            self.running -= 1
        self.partner.wait()
        return super().verify(hash, password)


def test_at_most_two_hashes_are_computed_at_once() -> None:
    """Each hash needs 64 MiB."""
    hasher = Pairs()
    vault = Vault({"k1": new_private_key()}, hasher=hasher)
    hashed = hasher.hash(SECRET)
    with ThreadPoolExecutor(8) as threads:
        assert all(threads.map(lambda _: vault.is_hash_of(hashed, SECRET), range(16)))
    assert hasher.most == 2


def test_rule_36_no_password_is_right_without_a_hash() -> None:
    vault = example_programme().vault
    assert vault.is_password_of(vault.hash(SECRET), SECRET)
    assert not vault.is_password_of(vault.hash(SECRET), "another")
    assert not vault.is_password_of(None, SECRET)
    assert not vault.is_password_of(None, "")
