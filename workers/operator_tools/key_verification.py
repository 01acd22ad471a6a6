"""Decrypt every stored patient report, registration document and MFA seed, for `pmp prove` (rules 38, 62, 112)."""

from collections import Counter
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from handlers.history.disclosure.copies import open_copy
from handlers.registration.document_files import open_part
from handlers.secrets import Vault
from store.accounts import factors
from store.contract import Transaction
from store.history import report_keys
from store.registration import document_files
from workers.operator_tools._key_samples import can_open
from workers.operator_tools.key_uses import (
    AUDIT_SETTING,
    DATA_LABELS,
    DOCUMENTS,
    FACTORS,
    REPORTS,
    SEALING_SETTING,
    identify_report_key,
    load_key_faults,
)
from workers.settings import Settings

_SIX_YEARS: Final = timedelta(days=2191)


async def verify_encrypted_data(tx: Transaction, settings: Settings, now: datetime) -> list[str]:
    """Return a sentence for each problem with the encrypted data or with its keys."""
    key_list = await load_key_faults(tx, settings)
    usable_keys = {(use.setting, use.key_id) for use in key_list if not (use.fault or use.is_lost)}
    unreadable_reports, erased_count = await _check_reports(tx, settings, usable_keys, now)
    unreadable_by_data = {
        REPORTS: unreadable_reports,
        DOCUMENTS: await _check_documents(tx, settings, usable_keys),
        FACTORS: await _check_factors(tx, settings, usable_keys),
    }
    # The check of the audit trail reports a missing audit key itself.
    problems = [use.fault for use in key_list if use.fault and (use.is_set or use.setting != AUDIT_SETTING)]
    for data_kind, unreadable in unreadable_by_data.items():
        for key_id, count in unreadable.items():
            problems.append(
                f"The key {key_id} cannot decrypt {count:,} of the {DATA_LABELS[data_kind]}. "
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
        elif identify_report_key(report.key_id, settings) in usable_keys and not can_open(open_report, report):
            unreadable[report.key_id] += 1
    return unreadable, erased_count


async def _check_documents(tx: Transaction, settings: Settings, usable_keys: set[tuple[str, str]]) -> Counter[str]:
    """Return how many parts of documents each usable key fails to decrypt."""
    open_document = partial(open_part, keys=settings.keys_of_reports())
    unreadable = Counter[str]()
    async for part in document_files.iter_parts(tx):
        if identify_report_key(part.key_id, settings) in usable_keys and not can_open(open_document, part):
            unreadable[part.key_id] += 1
    return unreadable


async def _check_factors(tx: Transaction, settings: Settings, usable_keys: set[tuple[str, str]]) -> Counter[str]:
    """Return how many MFA seeds each usable sealing key fails to decrypt."""
    vault = Vault(settings.private_keys())
    unreadable = Counter[str]()
    for key_id in settings.sealing_keys:
        if (SEALING_SETTING, key_id) not in usable_keys:
            continue
        async for page in factors.iter_by_key(tx, key_id):
            unreadable.update(key_id for factor in page if not can_open(vault.decrypt, factor.seed))
    return unreadable
