"""A key that is missing or has another value is named. A right one never is."""

import base64
from contextlib import suppress
from datetime import timedelta

import pytest

from handlers.secrets import SealBroken, Vault
from messages.envelope import Envelope
from messages.errors import Misconfigured
from store.operations import audit, failures
from tests.conformance.change import change
from tests.conformance.examples import NOW
from tests.helpers.keys import add_factor
from workers.infrastructure.service_loop import FailureTracker
from workers.operator_tools import key_uses
from workers.operator_tools.key_check import KeyCheck, refuse_unusable_audit_key
from workers.operator_tools.key_verification import verify_encrypted_data
from workers.settings import load_settings

RIGHT, OTHER = (base64.b64encode(digit * 32).decode() for digit in (b"1", b"2"))
SEALING = load_settings(sealing_keys={"k1": RIGHT})
VAULT, OTHER_VAULT = Vault({"k1": b"1" * 32}), Vault({"k1": b"2" * 32})


async def write_trail(store, **given):
    keys = load_settings(**given).keys_of_audit()
    await store.write(lambda tx: audit.begin_key(tx, now=NOW, keys=keys))
    await store.write(lambda tx: audit.append(tx, [audit.AuditEntry("pmp", "pause", "done")] * 4, now=NOW, keys=keys))


async def unusable(store, **given):
    return " ".join(await store.read(lambda tx: key_uses.describe_unusable_keys(tx, load_settings(**given))))


async def breaks(store, **given):
    async def verify(tx):
        return [page async for page in audit.verify(tx, keys=load_settings(**given).keys_of_audit())][-1].breaks

    return [found.place for found in await store.read(verify)]


async def alert(check):
    await check.run_once()
    found = await check.failures.store.read(lambda tx: failures.list_current(tx, after=NOW - timedelta(days=1)))
    return " ".join(failure.error for failure in found)


@pytest.mark.long
@pytest.mark.parametrize(
    ("written", "started", "said"),
    [
        ({"audit_key": RIGHT}, {}, "PMP_AUDIT_KEY does not match the key"),
        ({"audit_key": RIGHT}, {"audit_key": OTHER}, "PMP_AUDIT_KEY does not match the key"),
        ({"audit_key": RIGHT}, {"lost_keys": ["audit:"]}, "PMP_AUDIT_KEY does not match the key"),
        ({}, {"audit_key": RIGHT}, "was started without a key"),
        ({"audit_keys": {"a1": RIGHT}}, {}, "a1, which is not in"),
        ({"audit_keys": {"a1": RIGHT}}, {"audit_keys": {"a1": OTHER}}, "a1 in PMP_AUDIT_KEYS does not match the key"),
    ],
)
async def test_no_process_starts_without_the_audit_key_in_use(store, written, started, said):
    await refuse_unusable_audit_key(store, load_settings(**started))
    await write_trail(store, **written)
    await refuse_unusable_audit_key(store, load_settings(**written))
    assert await unusable(store, **written) == ""
    with pytest.raises(Misconfigured, match=said):
        await refuse_unusable_audit_key(store, load_settings(**started))
    assert "PMP_AUDIT_KEY" in await unusable(store, **started)


async def test_changed_entries_are_not_blamed_on_the_key(store, store_url):
    await write_trail(store, audit_key=RIGHT)
    await change(store_url, "UPDATE audit SET actor = 'x' WHERE place IN (1, 4)")
    await refuse_unusable_audit_key(store, load_settings(audit_key=RIGHT))
    assert await unusable(store, audit_key=RIGHT) == ""


async def test_a_trail_that_went_on_with_another_value_is_an_alert_but_no_refusal(store):
    await write_trail(store, audit_key=RIGHT)
    await write_trail(store, audit_key=OTHER)
    await refuse_unusable_audit_key(store, load_settings(audit_key=OTHER))
    assert "cannot decrypt the audit trail" in await unusable(store, audit_key=OTHER)


@pytest.mark.parametrize(
    ("old", "name"), [({"audit_key": RIGHT}, "audit:"), ({"audit_keys": {"a1": RIGHT}}, "audit:a1")]
)
async def test_after_a_lost_audit_key_the_later_entries_are_still_verified(store, store_url, old, name):
    await write_trail(store, **old)
    await write_trail(store, audit_keys={"a2": OTHER})
    assert "needed by the audit trail" in await unusable(store, audit_keys={"a2": OTHER})
    given_up = {"audit_keys": {"a2": OTHER}, "lost_keys": [name, "audit:a2"]}
    assert (await unusable(store, **given_up), await breaks(store, **given_up)) == ("", [])
    await change(store_url, "UPDATE audit SET actor = 'x' WHERE place = 8")
    assert await breaks(store, **given_up) == [8]


async def test_the_proof_opens_every_second_factor(store):
    for account_id, vault in (("A", OTHER_VAULT), ("B", VAULT), ("C", VAULT), ("D", OTHER_VAULT)):
        await add_factor(store, account_id, vault)
    assert await unusable(store, sealing_keys={"k1": RIGHT}) == ""
    (fault,) = await store.read(lambda tx: verify_encrypted_data(tx, SEALING, NOW))
    assert "The key k1 cannot decrypt 2 of the MFA secrets." in fault


async def test_a_running_process_notices_a_key_that_another_began_to_use(store, store_url):
    check = KeyCheck(SEALING, VAULT, FailureTracker(store, lambda: NOW, "here"))
    await add_factor(store, "A", VAULT)
    assert await alert(check) == ""
    await add_factor(store, "B", Vault({"k2": b"2" * 32}))
    assert "k2 is not in PMP_SEALING_KEYS" in await alert(check)
    await change(store_url, "DELETE FROM second_factors WHERE key_id = 'k2'")
    assert await alert(check) == ""


async def test_a_sender_with_another_public_key_is_named_while_it_tries(store):
    vault, times = Vault(SEALING.private_keys()), [NOW]
    check = KeyCheck(SEALING, vault, FailureTracker(store, lambda: times[-1], "here"))

    def send(sealer):
        sealed = sealer.sealing_key.seal("x", sender="portal", kind="a.b", message_id="1", sealed_at=NOW)
        with suppress(SealBroken):
            vault.open(sealed, Envelope(message_id="1", kind="a.b", sender="portal", body=b""))

    for sealer, is_named in (
        (OTHER_VAULT, False),
        (OTHER_VAULT, True),
        (VAULT, False),
        (OTHER_VAULT, False),
        (OTHER_VAULT, True),
    ):
        send(sealer)
        assert ("broker user portal" in await alert(check)) == is_named
    times.append(NOW + timedelta(hours=1))
    assert await alert(check) == ""


def test_a_lost_key_needs_its_kind():
    with pytest.raises(Misconfigured, match="sealing:ID"):
        load_settings(lost_keys=["k1"])
