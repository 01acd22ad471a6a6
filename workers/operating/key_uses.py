"""Tell what still needs each key of the site, and which keys are missing (rules 38, 60, 112)."""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final, get_args

import structlog

from handlers.history.copies import open_copy
from handlers.secrets import Vault
from messages.errors import Misconfigured
from messages.message import is_sealed, kinds, sealed_fields
from store.accounts import factors
from store.contract import Store, Transaction
from store.history import report_keys
from store.history.requests import Copy
from store.operations import key_uses
from workers.settings import Settings

log = structlog.get_logger("pmp.keys")

SEALING, REPORT, AUDIT, FIRST_AUDIT = "PMP_SEALING_KEYS", "PMP_REPORT_KEYS", "PMP_AUDIT_KEYS", "PMP_AUDIT_KEY"
DERIVED: Final = "sealing-"
"""Begins the id of a report key that is derived from a sealing key."""
REPORTS, TRAIL, FACTORS = "stored_reports", "audit_trail", "second_factors"
_NAMES: Final = {
    REPORTS: "stored reports",
    "dead_letters": "dead letters",
    "waiting_messages": "waiting messages",
    "links": "links in unsent e-mails",
    FACTORS: "second factors",
}
_SIX_YEARS = timedelta(days=2191)


@dataclass(frozen=True, slots=True)
class KeyUse:
    """One key, and how much of each kind of data needs it."""

    setting: str
    key_id: str
    is_set: bool
    needed_by: Mapping[str, int] | None
    """None if the store could not be read."""

    @property
    def needs(self) -> str:
        """Return what needs the key, in words."""
        if self.needed_by is None:
            return "unknown"
        found = (f"{_NAMES[what]}: {n:,}" if what != TRAIL else "the audit trail" for what, n in self.needed_by.items())
        return ", ".join(found) or "nothing in the database"


def configured(settings: Settings) -> list[KeyUse]:
    """Return the keys that are set, in their order, without asking the store."""
    ids = {SEALING: settings.sealing_keys, REPORT: settings.report_keys, AUDIT: settings.audit_keys}
    found = [KeyUse(setting, key_id, True, None) for setting, keys in ids.items() for key_id in keys]
    return [*found, KeyUse(FIRST_AUDIT, "", True, None)] if settings.audit_key.get_secret_value() else found


async def uses(tx: Transaction, settings: Settings) -> list[KeyUse]:
    """Return the keys that are set, then those that stored data needs in vain."""
    needs = defaultdict[tuple[str, str], Counter[str]](Counter)
    for key_id, number in (await report_keys.reports(tx)).items():
        is_derived = key_id.startswith(DERIVED) and key_id not in settings.report_keys
        needs[(SEALING, key_id.removeprefix(DERIVED)) if is_derived else (REPORT, key_id)][REPORTS] += number
    async for what, key_id in _sealed(tx, Vault(settings.private_keys())):
        needs[SEALING, key_id][what] += 1
    for key_id, number in (await factors.per_key(tx)).items():
        needs[SEALING, key_id][FACTORS] = number
    for key_id in await key_uses.audit_keys(tx):
        if key_id or settings.audit_key.get_secret_value():  # a trail may have begun without any key
            needs[AUDIT if key_id else FIRST_AUDIT, key_id][TRAIL] = 1
    found = [
        KeyUse(one.setting, one.key_id, True, dict(needs.pop((one.setting, one.key_id), {})))
        for one in configured(settings)
    ]
    return found + [KeyUse(*key, False, dict(needed_by)) for key, needed_by in sorted(needs.items())]


async def _sealed(tx: Transaction, vault: Vault) -> AsyncIterator[tuple[str, str]]:
    """Yield for each unfinished thing what it is, once with each sealing key that it needs."""
    secrets = {kind: sealed_fields(model) for kind, model in kinds().items()}
    for kept in get_args(key_uses.Kept):
        async for kind, outer, body in key_uses.messages(tx, kept, lambda kind: bool(secrets.get(kind))):
            key_ids = {outer} if outer else set()
            with suppress(ValueError):  # the body is no JSON, or its key is missing
                fields = json.loads(vault.open_bytes(outer, body) if outer and body else body)
                boxes = [fields.get(name) for name in secrets.get(kind, ())] if isinstance(fields, dict) else []
                named = {box.partition(".")[0] for box in boxes if isinstance(box, str) and is_sealed(box)}
                key_ids |= set(filter(vault.has_key, named))  # a sender may name a key that never existed
            for key_id in key_ids:
                yield kept, key_id
    for box in await key_uses.links(tx):
        yield "links", box.partition(".")[0]


def missing(found: Sequence[KeyUse]) -> list[str]:
    """Return a sentence for each key that is needed, but not set."""
    return [
        f"The key {one.key_id} is not in {one.setting}. It is needed by {one.needs}." for one in found if not one.is_set
    ]


async def warn_of_missing_keys(store: Store, settings: Settings) -> None:
    """Log each key that is missing or has another value now. The process starts, because all other work is still possible."""

    async def find(tx: Transaction) -> list[str]:
        keys, found = settings.keys_of_reports(), missing(await uses(tx, settings))
        for key_id in keys:
            copy = await report_keys.oldest_report(tx, key_id)
            if copy is not None and not _opens(copy, keys):
                found.append(
                    f"The key {key_id} does not open its oldest stored report. Another key may have had this id."
                )
        return found

    for sentence in await store.read(find):
        log.error("key_missing", reason=sentence)


async def faults(tx: Transaction, settings: Settings, now: datetime) -> list[str]:
    """Open every stored report, and return what is wrong with the keys. The audit trail has a check of its own."""
    keys, closed = settings.keys_of_reports(), Counter[str]()
    async for copy in report_keys.every_report(tx, kept_since=now - _SIX_YEARS):
        if not copy.key_id or (copy.key_id in keys and not _opens(copy, keys)):
            closed[copy.key_id] += 1
    return missing([one for one in await uses(tx, settings) if one.setting != AUDIT]) + [
        f"Stored reports that the key {key_id} does not open: {number:,}. They were changed, or another key had this id."
        if key_id
        else f"Stored reports that were erased before they were six years old: {number:,}."
        for key_id, number in closed.items()
    ]


def _opens(copy: Copy, keys: Mapping[str, bytes]) -> bool:
    try:
        open_copy(copy, keys)
    except (Misconfigured, ValueError):
        return False
    return True
