"""Find which stored data needs each of the site's keys, and which keys are missing or wrong (rules 38, 60, 112).

There are three kinds of keys, each in its own setting:

- Sealing keys encrypt message bodies, passwords, links in emails and MFA seeds (second factors). An encrypted value is a
  "box" of the form ``KEY_ID.CIPHERTEXT``.
- Report keys encrypt the stored copies of patient reports. A report key can also be derived from a sealing key.
- Audit keys authenticate the entries of the audit trail. The first one has its own setting and an empty ID.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from typing import Final, TypeVar, get_args

import structlog

from handlers.history.disclosure.copies import open_copy
from handlers.secrets import Vault
from messages.errors import Misconfigured
from messages.message import is_sealed, kinds, sealed_fields
from store.accounts import factors
from store.contract import Transaction
from store.history import report_keys
from store.operations import audit, key_uses
from workers.settings import Settings

log = structlog.get_logger("pmp.keys")

# The settings that hold keys.
SEALING_SETTING = "PMP_SEALING_KEYS"
REPORT_SETTING = "PMP_REPORT_KEYS"
AUDIT_SETTING = "PMP_AUDIT_KEYS"
FIRST_AUDIT_SETTING = "PMP_AUDIT_KEY"
DERIVED_KEY_PREFIX: Final = "sealing-"
"""Begins the id of a report key that is derived from a sealing key."""
# Kinds of data that need a key.
REPORTS = "stored_reports"
TRAIL = "audit_trail"
FACTORS = "second_factors"
_DATA_LABELS: Final = {
    REPORTS: "stored patient reports",
    "dead_letters": "dead letters",
    "waiting_messages": "pending messages",
    "links": "links in unsent emails",
    FACTORS: "MFA secrets",
    TRAIL: "audit trail",
}
_LOST_KEY_PREFIXES: Final = {SEALING_SETTING: "sealing", REPORT_SETTING: "report"}
_SAMPLE_SIZE: Final = 3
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
    """The number of items that need the key, by kind of data. None if the database could not be read."""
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
        unreadable = ", ".join(_DATA_LABELS[data_kind] for data_kind in self.does_not_open)
        text = (
            f"The {self.name} cannot decrypt the {unreadable} saved under its ID. "
            "Either the key had a different value, or the data was modified."
        )
        if self.setting == SEALING_SETTING and REPORTS in self.does_not_open:
            text += f" Its derived key {DERIVED_KEY_PREFIX}{self.key_id} cannot decrypt the reports."
        return text

    @property
    def needs(self) -> str:
        """Return what needs the key, in words."""
        if self.needed_by is None:
            return "unknown"
        descriptions = [
            "the audit trail" if data_kind == TRAIL else f"{_DATA_LABELS[data_kind]}: {count:,}"
            for data_kind, count in self.needed_by.items()
        ]
        return ", ".join(descriptions) or "nothing in the database"


def list_configured_keys(settings: Settings) -> list[KeyUse]:
    """Return the keys that are set, in their order, without asking the store."""
    keys_by_setting = {
        SEALING_SETTING: settings.sealing_keys,
        REPORT_SETTING: settings.report_keys,
        AUDIT_SETTING: settings.audit_keys,
    }
    key_list = [
        KeyUse(setting, key_id, is_set=True, needed_by=None)
        for setting, keys in keys_by_setting.items()
        for key_id in keys
    ]
    if settings.audit_key.get_secret_value():
        key_list.append(KeyUse(FIRST_AUDIT_SETTING, "", is_set=True, needed_by=None))
    return key_list


async def load_key_uses(tx: Transaction, settings: Settings) -> list[KeyUse]:
    """Return the keys that are set, followed by those that are needed but missing. Each is tried on a few stored items."""
    return await _load_key_uses(tx, settings, await report_keys.reports(tx))


async def _load_for_faults(tx: Transaction, settings: Settings) -> list[KeyUse]:
    """Return the keys with their faults. Counting reads all reports, so it is done only for a fault that gives the count."""
    report_key_ids = sorted(
        key_id for use, key_id in await key_uses.ids_in_use(tx) if use == "key_uses.next_of_reports"
    )
    key_list = await _load_key_uses(tx, settings, dict.fromkeys(report_key_ids, 1))
    if any(use.fault and not use.is_set and REPORTS in (use.needed_by or ()) for use in key_list):
        return await load_key_uses(tx, settings)
    return key_list


async def _load_key_uses(tx: Transaction, settings: Settings, report_counts: Mapping[str, int]) -> list[KeyUse]:
    counts_by_key = await _count_items_by_key(tx, settings, report_counts)
    key_list = []
    for use in list_configured_keys(settings):
        counts = counts_by_key.pop((use.setting, use.key_id), None)
        key_list.append(replace(use, needed_by=dict(counts or {})))
    for (setting, key_id), counts in sorted(counts_by_key.items()):
        key_list.append(KeyUse(setting, key_id, is_set=False, needed_by=dict(counts)))
    return [await _test_key(tx, use, settings) for use in key_list]


async def _count_items_by_key(
    tx: Transaction, settings: Settings, report_counts: Mapping[str, int]
) -> dict[tuple[str, str], Counter[str]]:
    """Return for each setting and key ID how many items of each kind of data need that key."""
    counts = defaultdict[tuple[str, str], Counter[str]](Counter)
    for key_id, count in report_counts.items():
        counts[_identify_report_key(key_id, settings)][REPORTS] += count
    async for data_kind, key_id in _iter_sealing_key_uses(tx, Vault(settings.private_keys())):
        counts[SEALING_SETTING, key_id][data_kind] += 1
    for key_id, count in (await factors.count_by_key(tx)).items():
        counts[SEALING_SETTING, key_id][FACTORS] = count
    for key_id in await key_uses.audit_keys(tx):
        if key_id:
            counts[AUDIT_SETTING, key_id][TRAIL] = 1
        elif settings.audit_key.get_secret_value() or not await _began_without_key(tx):
            # The empty ID stands for the first audit key, unless the trail was begun without any key.
            counts[FIRST_AUDIT_SETTING, ""][TRAIL] = 1
    return counts


def _identify_report_key(key_id: str, settings: Settings) -> tuple[str, str]:
    """Return the setting and the ID of the key that a stored report with this key ID needs."""
    is_derived = key_id.startswith(DERIVED_KEY_PREFIX) and key_id not in settings.report_keys
    return (SEALING_SETTING, key_id.removeprefix(DERIVED_KEY_PREFIX)) if is_derived else (REPORT_SETTING, key_id)


async def _test_key(tx: Transaction, use: KeyUse, settings: Settings) -> KeyUse:
    """Return the key with ``does_not_open`` and ``is_lost`` filled in."""
    unreadable = []
    if use.is_set:
        for data_kind in use.needed_by or ():
            if not await _can_open_sample(tx, use, data_kind, settings):
                unreadable.append(data_kind)
    if use.setting in (AUDIT_SETTING, FIRST_AUDIT_SETTING):
        is_lost = use.key_id in settings.keys_of_audit().lost
    else:
        is_lost = f"{_LOST_KEY_PREFIXES[use.setting]}:{use.key_id}" in settings.lost_keys
    return replace(use, does_not_open=tuple(unreadable), is_lost=is_lost)


async def _can_open_sample(tx: Transaction, use: KeyUse, data_kind: str, settings: Settings) -> bool:
    """Return whether the key opens one of its first items of this kind, or has none that it could be tried on."""
    key_id = use.key_id
    vault = Vault(settings.private_keys())
    if data_kind == TRAIL:
        return await _verifies_trail(tx, key_id, settings.keys_of_audit().by_id[key_id])
    if data_kind == REPORTS:
        report_key_id = DERIVED_KEY_PREFIX + key_id if use.setting == SEALING_SETTING else key_id
        copies = await report_keys.oldest_reports(tx, report_key_id, limit=_SAMPLE_SIZE)
        results = [_can_open(partial(open_copy, keys=settings.keys_of_reports()), copy) for copy in copies]
    elif data_kind == FACTORS:
        first_page = await anext(factors.iter_by_key(tx, key_id, page=_SAMPLE_SIZE))
        results = [_can_open(vault.decrypt, factor.seed) for factor in first_page]
    elif data_kind == "links":
        boxes = [box for box in await key_uses.list_sealed_link_secrets(tx) if box.startswith(f"{key_id}.")]
        results = [_can_open(vault.decrypt, box) for box in boxes[:_SAMPLE_SIZE]]
    else:  # Only the boxes that we made count: a sender's may never have been right.
        table: key_uses.MessageTable = "dead_letters" if data_kind == "dead_letters" else "waiting_messages"
        bodies = await key_uses.sealed_bodies(tx, table, key_id, limit=_SAMPLE_SIZE)
        results = [_can_open(partial(vault.open_bytes, key_id), body) for body in bodies]
    return any(results) or not results


async def _verifies_trail(tx: Transaction, key_id: str, key: bytes) -> bool:
    """Return whether a key verifies the first audit entries with its ID, or there are none."""
    first_entry = next((start for start in await audit.key_starts(tx) if start.key_id == key_id), None)
    return first_entry is None or await audit.verifies_any_row(tx, key, first_entry, rows=_SAMPLE_SIZE)


async def _began_without_key(tx: Transaction) -> bool:
    return await _verifies_trail(tx, key_id="", key=b"")


async def find_audit_key_problem(tx: Transaction, settings: Settings) -> str | None:
    """Return why these settings cannot add a verifiable entry to the audit trail, or None. Every message needs an entry.

    The trail consists of several hash chains, and a chain's head is its newest entry.
    """
    keys = settings.keys_of_audit().by_id  # This always has the empty ID, even if the first key is not set.
    # These are the keys that the next entry may need. A key has no heads while its chains are still empty.
    for key_id, chain_heads in (await audit.keys_in_use(tx)).items():
        if key_id not in keys:
            return f"The audit trail uses the key {key_id}, which is not in {AUDIT_SETTING}."
        # An earlier release may have kept appending entries with a wrong value for this key, so that only the newest or only
        # the first entries verify. Either is enough to accept the key.
        head_results = [await audit.verifies_any_row(tx, keys[key_id], head, rows=1) for head in chain_heads]
        if not chain_heads or any(head_results) or await _verifies_trail(tx, key_id, keys[key_id]):
            continue
        if key_id:
            return f"The key {key_id} in {AUDIT_SETTING} does not match the key that was used to write the audit trail."
        if await _began_without_key(tx):
            return (
                f"The audit trail was started without a key, so {FIRST_AUDIT_SETTING} must stay empty. "
                f"Add the key to {AUDIT_SETTING} instead."
            )
        return f"{FIRST_AUDIT_SETTING} does not match the key that was used to write the audit trail."
    return None


async def _iter_sealing_key_uses(tx: Transaction, vault: Vault) -> AsyncIterator[tuple[str, str]]:
    """Yield the kind of data and the key ID for each sealing key that an unfinished message or an unsent link needs."""
    secret_fields = {kind: sealed_fields(model) for kind, model in kinds().items()}

    def has_secrets(kind: str) -> bool:
        return bool(secret_fields.get(kind))

    for table in get_args(key_uses.MessageTable):  # dead letters and waiting messages
        async for kind, body_key_id, body in key_uses.iter_messages(tx, table, wants_body=has_secrets):
            key_ids = {body_key_id} if body_key_id else set()
            with suppress(ValueError):  # The body is not JSON, or its key is missing.
                plain_body = vault.open_bytes(body_key_id, body) if body_key_id and body else body
                field_key_ids = _read_field_key_ids(json.loads(plain_body), secret_fields.get(kind, ()))
                key_ids |= set(filter(vault.has_key, field_key_ids))  # A sender may name a key that never existed.
            for key_id in key_ids:
                yield table, key_id
    for box in await key_uses.list_sealed_link_secrets(tx):
        yield "links", box.partition(".")[0]


def _read_field_key_ids(document: object, field_names: Iterable[str]) -> set[str]:
    """Return the IDs of the keys that seal these fields of a message."""
    if not isinstance(document, dict):
        return set()
    boxes = [document.get(name) for name in field_names]
    return {box.partition(".")[0] for box in boxes if isinstance(box, str) and is_sealed(box)}


async def describe_unusable_keys(tx: Transaction, settings: Settings) -> list[str]:
    """Return a sentence for each key that is needed, but is not set or has another value."""
    return [use.fault for use in await _load_for_faults(tx, settings) if use.fault]


async def verify_encrypted_data(tx: Transaction, settings: Settings, now: datetime) -> list[str]:
    """Decrypt every stored report and MFA seed, and return a sentence for each problem with them or with the keys."""
    key_list = await _load_for_faults(tx, settings)
    usable_keys = {(use.setting, use.key_id) for use in key_list if not (use.fault or use.is_lost)}
    unreadable_reports, erased_count = await _check_reports(tx, settings, usable_keys, now)
    unreadable_factors = await _check_factors(tx, settings, usable_keys)
    # The check of the audit trail reports a missing audit key itself.
    problems = [use.fault for use in key_list if use.fault and (use.is_set or use.setting != AUDIT_SETTING)]
    for data_kind, unreadable in ((REPORTS, unreadable_reports), (FACTORS, unreadable_factors)):
        for key_id, count in unreadable.items():
            problems.append(
                f"The key {key_id} cannot decrypt {count:,} of the {_DATA_LABELS[data_kind]}. "
                "Either the data was modified, or a different key had this ID."
            )
    if erased_count:
        problems.append(f"Stored patient reports that were erased before they were six years old: {erased_count:,}.")
    return problems


async def _check_reports(
    tx: Transaction, settings: Settings, usable_keys: set[tuple[str, str]], now: datetime
) -> tuple[Counter[str], int]:
    """Return how many reports each usable key fails to decrypt, and how many reports were erased too early."""
    open_report = partial(open_copy, keys=settings.keys_of_reports())
    unreadable = Counter[str]()
    erased_count = 0
    async for report in report_keys.every_report(tx, kept_since=now - _SIX_YEARS):
        if not report.key_id:  # Erasing a report also removes its key ID.
            erased_count += 1
        elif _identify_report_key(report.key_id, settings) in usable_keys and not _can_open(open_report, report):
            unreadable[report.key_id] += 1
    return unreadable, erased_count


async def _check_factors(tx: Transaction, settings: Settings, usable_keys: set[tuple[str, str]]) -> Counter[str]:
    """Return how many MFA seeds each usable sealing key fails to decrypt."""
    vault = Vault(settings.private_keys())
    unreadable = Counter[str]()
    for key_id in settings.sealing_keys:
        if (SEALING_SETTING, key_id) not in usable_keys:
            continue
        async for page in factors.iter_by_key(tx, key_id):
            unreadable.update(key_id for factor in page if not _can_open(vault.decrypt, factor.seed))
    return unreadable


def _can_open(open_item: Callable[[_Item], object], item: _Item) -> bool:
    try:
        open_item(item)
    except (Misconfigured, ValueError):
        return False
    return True
