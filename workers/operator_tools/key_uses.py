"""Tell what still needs each key of the site, and which keys are missing or open nothing (rules 38, 60, 112)."""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from typing import Final, TypeVar, get_args

import structlog

from handlers.history.copies import open_copy
from handlers.secrets import Vault
from messages.errors import Misconfigured
from messages.message import is_sealed, kinds, sealed_fields
from store.accounts import factors
from store.contract import Store, Transaction
from store.history import report_keys
from store.operations import audit, key_uses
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
    TRAIL: "audit trail",
}
_IN_LOST_KEYS: Final = {SEALING: "sealing", REPORT: "report", AUDIT: "audit", FIRST_AUDIT: "audit"}
_TRIED: Final = 3
"""So many items of each kind are tried, so that one damaged item is not blamed on its key."""
_SIX_YEARS = timedelta(days=2191)
_Item = TypeVar("_Item")


@dataclass(frozen=True, slots=True)
class KeyUse:
    """One key, and how much of each kind of data needs it."""

    setting: str
    key_id: str
    is_set: bool
    needed_by: Mapping[str, int] | None
    """None if the store could not be read."""
    does_not_open: tuple[str, ...] = ()
    """The kinds of data that have the key's id, but were made with another value."""
    is_lost: bool = False
    """The site has given the key up (``PMP_LOST_KEYS``)."""

    @property
    def name(self) -> str:
        """Return the key's name in a sentence."""
        return f"key {self.key_id} in {self.setting}" if self.key_id else f"key in {self.setting}"

    @property
    def fault(self) -> str | None:
        """Return what a person must repair, or None."""
        if self.is_lost or (self.is_set and not self.does_not_open):
            return None
        if not self.is_set:
            absent = f"The key {self.key_id} is not in {self.setting}" if self.key_id else f"{self.setting} is not set"
            return f"{absent}. It is needed by {self.needs}."
        closed = ", ".join(_NAMES[what] for what in self.does_not_open)
        text = f"The {self.name} does not open the {closed} of that key. It had another value, or they were changed."
        if self.setting == SEALING and REPORTS in self.does_not_open:
            text += f" Its derived key {DERIVED}{self.key_id} does not open the reports."
        return text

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
    """Return the keys that are set, then those that stored data needs in vain. Each is tried on a few stored items."""
    needs = defaultdict[tuple[str, str], Counter[str]](Counter)
    for key_id, number in (await report_keys.reports(tx)).items():
        needs[_key_of_reports(key_id, settings)][REPORTS] += number
    async for what, key_id in _sealed(tx, Vault(settings.private_keys())):
        needs[SEALING, key_id][what] += 1
    for key_id, number in (await factors.per_key(tx)).items():
        needs[SEALING, key_id][FACTORS] = number
    for key_id in await key_uses.audit_keys(tx):
        # A trail may have begun without any key.
        if key_id or settings.audit_key.get_secret_value() or not await _verifies_trail(tx, "", b""):
            needs[AUDIT if key_id else FIRST_AUDIT, key_id][TRAIL] = 1
    found = [
        KeyUse(one.setting, one.key_id, True, dict(needs.pop((one.setting, one.key_id), {})))
        for one in configured(settings)
    ]
    found += [KeyUse(*key, False, dict(needed_by)) for key, needed_by in sorted(needs.items())]
    return [await _tried(tx, use, settings) for use in found]


def _key_of_reports(key_id: str, settings: Settings) -> tuple[str, str]:
    is_derived = key_id.startswith(DERIVED) and key_id not in settings.report_keys
    return (SEALING, key_id.removeprefix(DERIVED)) if is_derived else (REPORT, key_id)


async def _tried(tx: Transaction, use: KeyUse, settings: Settings) -> KeyUse:
    closed = [what for what in use.needed_by or () if use.is_set and not await _opens_any(tx, use, what, settings)]
    is_lost = f"{_IN_LOST_KEYS[use.setting]}:{use.key_id}" in settings.lost_keys
    if use.setting in (AUDIT, FIRST_AUDIT):
        is_lost = use.key_id in settings.keys_of_audit().lost
    return replace(use, does_not_open=tuple(closed), is_lost=is_lost)


async def _opens_any(tx: Transaction, use: KeyUse, what: str, settings: Settings) -> bool:
    """Return whether the key opens one of its first items of this kind, or has none that it could be tried on."""
    key_id, vault = use.key_id, Vault(settings.private_keys())
    if what == TRAIL:
        return await _verifies_trail(tx, key_id, settings.keys_of_audit().by_id[key_id])
    if what == REPORTS:
        copies = await report_keys.oldest_reports(
            tx, DERIVED + key_id if use.setting == SEALING else key_id, limit=_TRIED
        )
        opened = [_opens(partial(open_copy, keys=settings.keys_of_reports()), copy) for copy in copies]
    elif what == FACTORS:
        first = await anext(factors.with_key(tx, key_id, page=_TRIED))
        opened = [_opens(vault.decrypt, factor.seed) for factor in first]
    elif what == "links":
        boxes = [box for box in await key_uses.links(tx) if box.startswith(f"{key_id}.")]
        opened = [_opens(vault.decrypt, box) for box in boxes[:_TRIED]]
    else:  # Only the boxes that we made count: a sender's may never have been right.
        kept: key_uses.Kept = "dead_letters" if what == "dead_letters" else "waiting_messages"
        bodies = await key_uses.sealed_bodies(tx, kept, key_id, limit=_TRIED)
        opened = [_opens(partial(vault.open_bytes, key_id), body) for body in bodies]
    return any(opened) or not opened


async def _verifies_trail(tx: Transaction, key_id: str, key: bytes) -> bool:
    first = next((start for start in await audit.key_starts(tx) if start.key_id == key_id), None)
    return first is None or await audit.is_key_of(tx, key, first, rows=_TRIED)


async def why_trail_cannot_continue(tx: Transaction, settings: Settings) -> str | None:
    """Return why these settings cannot add an entry that verifies, or None. Every message needs one."""
    keys = settings.keys_of_audit().by_id
    for key_id, ends in (await audit.keys_in_use(tx)).items():
        if key_id not in keys:
            return f"The audit trail uses the key {key_id}, which is not in {AUDIT}."
        # An earlier release may have gone on with another value. That is a fault of the past, and no reason to stop.
        is_newest = [await audit.is_key_of(tx, keys[key_id], end, rows=1) for end in ends]
        if not ends or any(is_newest) or await _verifies_trail(tx, key_id, keys[key_id]):
            continue
        if key_id:
            return f"The key {key_id} in {AUDIT} is not the one with which the audit trail was written."
        if await _verifies_trail(tx, "", b""):
            return f"The audit trail began without a key, so {FIRST_AUDIT} must stay empty. Put the key into {AUDIT}."
        return f"{FIRST_AUDIT} is not the key with which the audit trail was written."
    return None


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
    return [use.fault for use in found if not use.is_set and use.fault]


async def unusable(tx: Transaction, settings: Settings) -> list[str]:
    """Return a sentence for each key that is needed, but is not set or has another value."""
    return [use.fault for use in await uses(tx, settings) if use.fault]


async def warn_of_missing_keys(store: Store, settings: Settings) -> None:
    """Log each unusable key, for programs of earlier releases. Processes run a ``KeyCheck``."""
    for sentence in await store.read(lambda tx: unusable(tx, settings)):
        log.error("key_missing", reason=sentence)


async def faults(tx: Transaction, settings: Settings, now: datetime) -> list[str]:
    """Open every stored report and second factor, and return what is wrong with them and with the keys."""
    found = await uses(tx, settings)
    usable = {(use.setting, use.key_id) for use in found if not (use.fault or use.is_lost)}
    open_report, closed = partial(open_copy, keys=settings.keys_of_reports()), Counter[tuple[str, str]]()
    erased = 0
    async for copy in report_keys.every_report(tx, kept_since=now - _SIX_YEARS):
        if not copy.key_id:
            erased += 1
        elif _key_of_reports(copy.key_id, settings) in usable and not _opens(open_report, copy):
            closed[REPORTS, copy.key_id] += 1
    vault = Vault(settings.private_keys())
    for key_id in (key_id for key_id in settings.sealing_keys if (SEALING, key_id) in usable):
        async for page in factors.with_key(tx, key_id):
            closed.update((FACTORS, key_id) for factor in page if not _opens(vault.decrypt, factor.seed))
    return [
        # The check of the trail names a missing audit key itself.
        *(use.fault for use in found if use.fault and (use.is_set or use.setting != AUDIT)),
        *(
            f"{_NAMES[what].capitalize()} that the key {key_id} does not open: {number:,}. "
            "They were changed, or another key had this id."
            for (what, key_id), number in closed.items()
        ),
        *([f"Stored reports that were erased before they were six years old: {erased:,}."] if erased else []),
    ]


def _opens(open_item: Callable[[_Item], object], item: _Item) -> bool:
    try:
        open_item(item)
    except (Misconfigured, ValueError):
        return False
    return True
