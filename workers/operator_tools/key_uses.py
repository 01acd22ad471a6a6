"""Find which stored data needs each of the site's keys, and which keys are missing or wrong (rules 38, 60, 112).

There are three kinds of keys, each in its own setting:

- Sealing keys encrypt message bodies, passwords, links in emails and MFA seeds (second factors). An encrypted value is a
  "box" of the form ``KEY_ID.CIPHERTEXT``.
- Report keys encrypt the stored copies of patient reports, and registration documents. A report key can also be derived from
  a sealing key.
- Audit keys authenticate the entries of the audit trail. The first one has its own setting and an empty ID.
"""

import json
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final, get_args

import structlog

from handlers.secrets import Vault
from messages.message import is_sealed, kinds, sealed_fields
from store.accounts import factors
from store.contract import Transaction
from store.history import report_keys
from store.operations import key_uses
from store.registration import document_files
from workers.operator_tools import _key_samples as samples
from workers.operator_tools._key_samples import FIRST_AUDIT_KEY_ID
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
DOCUMENTS = "document_parts"
TRAIL = "audit_trail"
FACTORS = "second_factors"
_LINKS = "links"
_DEAD_LETTERS: Final = "dead_letters"
_WAITING_MESSAGES: Final = "waiting_messages"
DATA_LABELS: Final = {
    REPORTS: "stored patient reports",
    DOCUMENTS: "parts of registration documents",
    _DEAD_LETTERS: "dead letters",
    _WAITING_MESSAGES: "pending messages",
    _LINKS: "links in unsent emails",
    FACTORS: "MFA secrets",
    TRAIL: "audit trail",
}
_LOST_KEY_PREFIXES: Final = {SEALING_SETTING: "sealing", REPORT_SETTING: "report"}
REPORT_KEY_DATA: Final = {REPORTS: "key_uses.next_of_reports", DOCUMENTS: "key_uses.next_of_documents"}
"""The kinds of data that report keys encrypt, and how ``ids_in_use`` labels their keys."""
_AT_LEAST_ONE: Final = 1
"""Stands for a count that no sentence will show."""
type _CountsByData = Mapping[str, Mapping[str, int]]
"""For each kind of data, the number of items that each report key encrypts."""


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
        unreadable = ", ".join(DATA_LABELS[data_kind] for data_kind in self.does_not_open)
        text = (
            f"The {self.name} cannot decrypt the {unreadable} saved under its ID. "
            "Either the key had a different value, or the data was modified."
        )
        if self.setting == SEALING_SETTING and REPORT_KEY_DATA.keys() & self.does_not_open:
            text += f" Its derived key {DERIVED_KEY_PREFIX}{self.key_id} cannot decrypt the reports or documents."
        return text

    @property
    def needs(self) -> str:
        """Return what needs the key, in words."""
        if self.needed_by is None:
            return "unknown"
        descriptions = [
            "the audit trail" if data_kind == TRAIL else f"{DATA_LABELS[data_kind]}: {count:,}"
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
        key_list.append(KeyUse(FIRST_AUDIT_SETTING, FIRST_AUDIT_KEY_ID, is_set=True, needed_by=None))
    return key_list


async def load_key_uses(tx: Transaction, settings: Settings) -> list[KeyUse]:
    """Return the keys that are set, followed by those that are needed but missing. Each is tried on a few stored items."""
    report_counts = {REPORTS: await report_keys.reports(tx), DOCUMENTS: await document_files.count_by_key(tx)}
    return await _load_key_uses(tx, settings, report_counts)


async def load_key_faults(tx: Transaction, settings: Settings) -> list[KeyUse]:
    """Return the keys like ``load_key_uses``, for a caller that shows only their faults.

    Counting the reports and documents reads all of them, so it is done only if a fault gives their number.
    """
    ids_in_use = sorted(await key_uses.ids_in_use(tx))
    report_counts = {
        data_kind: {key_id: _AT_LEAST_ONE for use, key_id in ids_in_use if use == label}
        for data_kind, label in REPORT_KEY_DATA.items()
    }
    key_list = await _load_key_uses(tx, settings, report_counts)
    is_report_key_missing = any(
        use.fault and not use.is_set and REPORT_KEY_DATA.keys() & (use.needed_by or ()) for use in key_list
    )
    return await load_key_uses(tx, settings) if is_report_key_missing else key_list


async def describe_unusable_keys(tx: Transaction, settings: Settings) -> list[str]:
    """Return a sentence for each key that is needed, but is not set or has another value."""
    return [use.fault for use in await load_key_faults(tx, settings) if use.fault]


async def _load_key_uses(tx: Transaction, settings: Settings, report_counts: _CountsByData) -> list[KeyUse]:
    counts_by_key = await _count_items_by_key(tx, settings, report_counts)
    key_list = []
    for use in list_configured_keys(settings):
        counts = counts_by_key.pop((use.setting, use.key_id), None)
        key_list.append(replace(use, needed_by=dict(counts or {})))
    for (setting, key_id), counts in sorted(counts_by_key.items()):
        key_list.append(KeyUse(setting, key_id, is_set=False, needed_by=dict(counts)))
    return [await _test_key(tx, use, settings) for use in key_list]


async def _count_items_by_key(
    tx: Transaction, settings: Settings, report_counts: _CountsByData
) -> dict[tuple[str, str], Counter[str]]:
    """Return for each setting and key ID how many items of each kind of data need that key."""
    counts = defaultdict[tuple[str, str], Counter[str]](Counter)
    for data_kind, counts_by_id in report_counts.items():
        for key_id, count in counts_by_id.items():
            counts[identify_report_key(key_id, settings)][data_kind] += count
    async for data_kind, key_id in _iter_sealing_key_uses(tx, Vault(settings.private_keys())):
        counts[SEALING_SETTING, key_id][data_kind] += 1
    for key_id, count in (await factors.count_by_key(tx)).items():
        counts[SEALING_SETTING, key_id][FACTORS] = count
    for key_id in await key_uses.audit_keys(tx):
        if key_id != FIRST_AUDIT_KEY_ID:
            counts[AUDIT_SETTING, key_id][TRAIL] = _AT_LEAST_ONE
        elif settings.audit_key.get_secret_value() or not await samples.began_without_key(tx):
            counts[FIRST_AUDIT_SETTING, key_id][TRAIL] = _AT_LEAST_ONE
    return counts


def identify_report_key(key_id: str, settings: Settings) -> tuple[str, str]:
    """Return the setting and the ID of the key that a stored report with this key ID needs."""
    is_derived = key_id.startswith(DERIVED_KEY_PREFIX) and key_id not in settings.report_keys
    return (SEALING_SETTING, key_id.removeprefix(DERIVED_KEY_PREFIX)) if is_derived else (REPORT_SETTING, key_id)


async def _test_key(tx: Transaction, use: KeyUse, settings: Settings) -> KeyUse:
    """Return the key with ``does_not_open`` and ``is_lost`` filled in."""
    testable_kinds = use.needed_by if use.is_set and use.needed_by else ()
    unreadable = [data_kind for data_kind in testable_kinds if not await _opens_sample(tx, use, data_kind, settings)]
    return replace(use, does_not_open=tuple(unreadable), is_lost=_is_given_up(use, settings))


async def _opens_sample(tx: Transaction, use: KeyUse, data_kind: str, settings: Settings) -> bool:
    key_id = use.key_id
    report_key_id = DERIVED_KEY_PREFIX + key_id if use.setting == SEALING_SETTING else key_id
    vault = Vault(settings.private_keys())
    samplers: dict[str, Callable[[], Awaitable[bool]]] = {
        TRAIL: lambda: samples.verifies_trail(tx, key_id, settings.keys_of_audit().by_id[key_id]),
        REPORTS: lambda: samples.opens_reports(tx, settings, report_key_id),
        DOCUMENTS: lambda: samples.opens_documents(tx, settings, report_key_id),
        FACTORS: lambda: samples.opens_factors(tx, vault, key_id),
        _LINKS: lambda: samples.opens_links(tx, vault, key_id),
        _DEAD_LETTERS: lambda: samples.opens_bodies(tx, vault, key_id, _DEAD_LETTERS),
        _WAITING_MESSAGES: lambda: samples.opens_bodies(tx, vault, key_id, _WAITING_MESSAGES),
    }
    return await samplers[data_kind]()


def _is_given_up(use: KeyUse, settings: Settings) -> bool:
    if use.setting in (AUDIT_SETTING, FIRST_AUDIT_SETTING):
        return use.key_id in settings.keys_of_audit().lost
    return f"{_LOST_KEY_PREFIXES[use.setting]}:{use.key_id}" in settings.lost_keys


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
        yield _LINKS, box.partition(".")[0]


def _read_field_key_ids(document: object, field_names: Iterable[str]) -> set[str]:
    """Return the IDs of the keys that seal these fields of a message."""
    if not isinstance(document, dict):
        return set()
    boxes = [document.get(name) for name in field_names]
    return {box.partition(".")[0] for box in boxes if isinstance(box, str) and is_sealed(box)}
