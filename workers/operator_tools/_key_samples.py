"""Try a key on the first few items that were stored under its ID.

A key passes if it opens any of them, so that one damaged item is not blamed on it. It also passes if there are none.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from handlers.history.disclosure.copies import open_copy
from handlers.registration.document_files import open_part
from handlers.secrets import Vault
from messages.errors import Misconfigured
from store.accounts import factors
from store.contract import Transaction
from store.history import report_keys
from store.operations import audit, key_uses
from store.registration import document_files
from workers.settings import Settings

FIRST_AUDIT_KEY_ID: Final = ""
"""The ID of ``PMP_AUDIT_KEY``. A trail that was begun without any key has this ID too."""
_SAMPLE_SIZE: Final = 3


async def opens_reports(tx: Transaction, settings: Settings, report_key_id: str) -> bool:
    """Try a report key on stored patient reports."""
    copies = await report_keys.oldest_reports(tx, report_key_id, limit=_SAMPLE_SIZE)
    return _passes(partial(open_copy, keys=settings.keys_of_reports()), copies)


async def opens_documents(tx: Transaction, settings: Settings, report_key_id: str) -> bool:
    """Try a report key on the files of registration documents."""
    parts = await document_files.list_oldest(tx, report_key_id, limit=_SAMPLE_SIZE)
    return _passes(partial(open_part, keys=settings.keys_of_reports()), parts)


async def opens_factors(tx: Transaction, vault: Vault, key_id: str) -> bool:
    """Try a sealing key on MFA seeds."""
    first_page = await anext(factors.iter_by_key(tx, key_id, page=_SAMPLE_SIZE))
    return _passes(vault.decrypt, [factor.seed for factor in first_page])


async def opens_links(tx: Transaction, vault: Vault, key_id: str) -> bool:
    """Try a sealing key on the links in unsent emails."""
    boxes = [box for box in await key_uses.list_sealed_link_secrets(tx) if box.startswith(f"{key_id}.")]
    return _passes(vault.decrypt, boxes[:_SAMPLE_SIZE])


async def opens_bodies(tx: Transaction, vault: Vault, key_id: str, table: key_uses.MessageTable) -> bool:
    """Try a sealing key on the bodies that we encrypted. The fields that a sender encrypted may never have been right."""
    bodies = await key_uses.sealed_bodies(tx, table, key_id, limit=_SAMPLE_SIZE)
    return _passes(partial(vault.open_bytes, key_id), bodies)


async def verifies_trail(tx: Transaction, key_id: str, key: bytes) -> bool:
    """Try an audit key on the entries of the audit trail."""
    first_entry = next((start for start in await audit.key_starts(tx) if start.key_id == key_id), None)
    return first_entry is None or await audit.verifies_any_row(tx, key, first_entry, rows=_SAMPLE_SIZE)


async def began_without_key(tx: Transaction) -> bool:
    """Return whether the audit trail was begun before the site had an audit key."""
    return await verifies_trail(tx, FIRST_AUDIT_KEY_ID, key=b"")


def _passes[Item](open_item: Callable[[Item], object], sample: Sequence[Item]) -> bool:
    results = [can_open(open_item, item) for item in sample]
    return any(results) or not results


def can_open[Item](open_item: Callable[[Item], object], item: Item) -> bool:
    """Return whether this function decrypts the item."""
    try:
        open_item(item)
    except Misconfigured, ValueError:
        return False
    return True
