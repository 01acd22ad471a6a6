"""Stop ``pmp up`` if a key file that its store needs is missing."""

from pathlib import Path

from frontends.local.keys import AUDIT_KEY, KEY_ID, SEALING_KEY
from frontends.local.private import Say
from frontends.local.sample_site import is_new_store
from messages.errors import Misconfigured
from messages.files import presence
from store.contract import Store
from workers.operator_tools import key_uses
from workers.settings import Settings
from workers.settings.warnings import IF_KEY_LOST


async def refuse_lost_key_files(store: Store, settings: Settings, local: Path, say: Say) -> None:
    """Check the folder before a sealing key is made. If a lost one is not needed, only warn that it will be replaced.

    Raises:
        Misconfigured: the store needs the sealing key or the audit key of the folder, and the settings have no other one.
    """
    missing_files = _list_missing_files(settings, local)
    if not missing_files:
        return
    for use in await store.read(lambda tx: key_uses.load_key_uses(tx, settings)):
        if use.key_id == KEY_ID and use.setting in missing_files:
            raise Misconfigured(
                f"{missing_files[use.setting]} is missing. It is needed by {use.needs}. Restore "
                f"it from your backup. {IF_KEY_LOST}"
            )
    if key_uses.SEALING_SETTING in missing_files and not await is_new_store(store):
        say(
            f"warning: {local / SEALING_KEY} is missing, so a new key will be created. The database does "
            "not need the old key, but passwords in queued messages and the journal's change records may. "
            "Clients need the new public key."
        )


def _list_missing_files(settings: Settings, key_folder: Path) -> dict[str, Path]:
    """Return the folder's missing key files, by the setting that has no key without them."""
    missing_files = {}
    if not settings.sealing_keys and not presence.exists(key_folder / SEALING_KEY):
        missing_files[key_uses.SEALING_SETTING] = key_folder / SEALING_KEY
    # Unlike the sealing key, the folder's audit key has already been loaded into the settings.
    if not settings.audit_keys:
        missing_files[key_uses.AUDIT_SETTING] = key_folder / AUDIT_KEY
    return missing_files
