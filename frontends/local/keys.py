"""Create and read the keys that ``pmp up`` keeps in its folder, ``local``.

The sealing key decrypts the passwords in messages, the audit key authenticates the audit trail, and the report key
encrypts stored patient reports. The settings hold each type as a mapping from key ID to key. The audit and report keys
are the "store keys", because stored data depends on them.
"""

import base64
from contextlib import suppress
from pathlib import Path

from pydantic import SecretStr

from frontends.local.private import write_owner_only_file
from handlers.secrets import new_private_key
from messages.errors import Misconfigured
from messages.files import presence
from workers.settings import Settings
from workers.settings.warnings import IF_KEY_LOST

_KEY_BYTES = 32
KEY_ID = "local"
SEALING_KEY = "sealing-key"
AUDIT_KEY = "audit-key"
REPORT_KEY = "report-key"


def make_key(file: Path) -> None:
    """Write a new key into the file, unless it exists."""
    with suppress(FileExistsError):
        write_owner_only_file(file, base64.b64encode(new_private_key()).decode())


def create_store_keys(settings: Settings, local: Path) -> None:
    """Make the keys for audit trail and reports that the settings lack. Call it only for a store that has no trail yet."""
    if not _uses_local_keys(settings, local):
        return
    if not settings.keys_of_audit().first:  # the settings have no audit key
        make_key(local / AUDIT_KEY)
    if not settings.report_keys:
        make_key(local / REPORT_KEY)


def with_store_keys(settings: Settings, local: Path) -> Settings:
    """Return the settings with the folder's audit and report keys added after any keys that are already configured.

    Raises:
        Misconfigured: a file has no valid key.
    """
    if not _uses_local_keys(settings, local):
        return settings
    updates = {}
    for setting, file in (("audit_keys", local / AUDIT_KEY), ("report_keys", local / REPORT_KEY)):
        keys: dict[str, SecretStr] = getattr(settings, setting)
        if KEY_ID not in keys and presence.is_file(file):
            key = _read_key(file)
            updates[setting] = keys | {KEY_ID: SecretStr(key)}
    return settings.model_copy(update=updates)


def read_sealing_key(file: Path) -> str:
    """Return the private key that opens sealed passwords.

    Raises:
        Misconfigured: the file has no valid key.
    """
    return _read_key(file)


def _uses_local_keys(settings: Settings, local: Path) -> bool:
    """Return whether the folder's keys apply. A site with its own keys and a store elsewhere must never start using them."""
    # ``first`` is the audit key in use, which is empty if none is configured.
    has_keys = settings.sealing_keys or settings.report_keys or settings.keys_of_audit().first
    # ``settings.store`` is the location of the database, which for SQLite is a file path.
    return not has_keys or Path(settings.store.get_secret_value()).resolve().parent == local.resolve()


def _read_key(file: Path) -> str:
    with suppress(ValueError):
        key = file.read_text().strip()
        if len(base64.b64decode(key, validate=True)) == _KEY_BYTES:
            return key
    raise Misconfigured(
        f"{file} does not contain a valid key. Restore it from your backup, because the "
        f"database needs this key. {IF_KEY_LOST}"
    )
