"""Keys that are lost, replaced, retired too early or not installed everywhere."""

import base64
import json
from datetime import UTC, datetime

from handlers.secrets import Vault
from messages.account import AccountLoginAttempted
from tests.fault.mishaps.stage import Alert, Calm, Mishap, Refusal, running
from tests.helpers.keys import add_factor
from tests.helpers.site import SEALING_KEY, example_ticket, until
from workers.client import Publisher, new_message_id
from workers.factory import open_store

OTHER = base64.b64encode(b"2" * 32).decode()
RIGHT = {"PMP_AUDIT_KEYS": {"a1": SEALING_KEY}, "PMP_SEALING_KEYS": {"k1": SEALING_KEY}, "PMP_LOST_KEYS": []}
VAULT = Vault({"k1": base64.b64decode(SEALING_KEY)})


def _set(stage, changed):
    stage.site.more |= {name: json.dumps(value) for name, value in (RIGHT | changed).items()}


def _stopped_with(**changed):
    async def act(stage):
        await stage.stop()
        _set(stage, changed)

    return act


def _restarted_with(**changed):
    async def act(stage):
        await _stopped_with(**changed)(stage)
        await stage.start("run")

    return act


async def _used_site(stage):
    """The audit trail and a second factor need their keys."""
    _set(stage, {})
    async with open_store(stage.site.settings()) as store:
        await add_factor(store, "ADA", VAULT)
    await running(stage)
    async with Publisher(stage.site.amqp_url, app_id="portal") as portal:
        await portal.publish(example_ticket("first"))
    await until(stage.site.counted.tickets, "the ticket is stored")


async def _rotate_on_one_process(stage):
    _set(stage, {"PMP_AUDIT_KEYS": {"a2": OTHER, "a1": SEALING_KEY}})
    await stage.start("relay")


def _logins_sealed_by(vault):
    async def act(stage):
        handled = "SELECT count(*) FROM inbox WHERE kind = 'account.login_attempted'"
        before = stage.site.counted.number(handled)
        async with Publisher(stage.site.amqp_url, app_id="portal") as portal:
            for _ in range(2):
                message_id, kind = new_message_id(), AccountLoginAttempted.kind
                password = vault.sealing_key.seal(
                    "Wrong-Horse", sender=portal.user, kind=kind, message_id=message_id, sealed_at=datetime.now(UTC)
                )
                login = AccountLoginAttempted(address="nobody@example.org", password=password)
                await portal.publish(login, message_id=message_id)
        await until(lambda: stage.site.counted.number(handled) == before + 2, "the logins are handled")

    return act


_ROTATED = {"PMP_AUDIT_KEYS": {"a2": OTHER, "a1": SEALING_KEY}, "PMP_SEALING_KEYS": {"k2": OTHER, "k1": SEALING_KEY}}

MISHAPS = (
    Mishap(
        "the audit key is lost",
        _stopped_with(PMP_AUDIT_KEYS={}),
        Refusal("No audit key is set. If this site had one, restore it."),
        repair=_stopped_with(),
        before=_used_site,
    ),
    Mishap(
        "the audit key has another value",
        _stopped_with(PMP_AUDIT_KEYS={"a1": OTHER}),
        Refusal("key a1 in PMP_AUDIT_KEYS does not match the key"),
        repair=_stopped_with(),
        before=_used_site,
    ),
    Mishap(
        "the sealing key has another value",
        _restarted_with(PMP_SEALING_KEYS={"k1": OTHER}),
        Alert("key_unusable", "key k1 in PMP_SEALING_KEYS cannot decrypt the MFA secrets"),
        repair=_restarted_with(),
        before=_used_site,
    ),
    Mishap(
        "a sealing key is retired too early",
        _restarted_with(PMP_SEALING_KEYS={"k2": OTHER}),
        Alert("key_unusable", "k1 is not in PMP_SEALING_KEYS. It is needed by MFA secrets: 1"),
        repair=_restarted_with(**_ROTATED),
        before=_used_site,
    ),
    Mishap(
        "a lost audit key is replaced, and then given up",
        _restarted_with(PMP_AUDIT_KEYS={"a2": OTHER}),
        Alert("key_unusable", "a1 is not in PMP_AUDIT_KEYS"),
        repair=_restarted_with(PMP_AUDIT_KEYS={"a2": OTHER}, PMP_LOST_KEYS=["audit:a1"]),
        before=_used_site,
    ),
    Mishap(
        "only one process gets a new audit key",
        _rotate_on_one_process,
        Alert("key_unusable", "a2 is not in PMP_AUDIT_KEYS"),
        repair=_restarted_with(**_ROTATED),
        before=_used_site,
    ),
    Mishap(
        "a portal gets a new key before the workers",
        _logins_sealed_by(Vault({"k2": b"2" * 32})),
        Alert("key_unusable", "encrypts passwords with a key that is not in PMP_SEALING_KEYS"),
        repair=_logins_sealed_by(VAULT),
    ),
    Mishap("keys are rotated", _restarted_with(**_ROTATED), Calm(), before=_used_site),
)
