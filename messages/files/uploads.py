"""Decide from its name whether an upload is complete, and derive its message ID. Watched folders and SFTP share these rules."""

import hashlib
import os
from typing import Final

UNFINISHED_ENDINGS: Final = (".up", ".part", ".partial", ".filepart", ".tmp", ".crdownload")
"""Clients upload under such a name, and rename the file when it is complete. The VA's VistA uses ``.UP``."""
_SYSTEM_NAMES: Final = frozenset({"thumbs.db", "desktop.ini"})


def is_unfinished(name: str) -> bool:
    """Return whether the name says that the file is still being written."""
    return name.lower().endswith(UNFINISHED_ENDINGS)


def is_system_file(name: str) -> bool:
    """Return whether a file is hidden, or one that Windows, macOS or Office makes for itself."""
    return name.startswith((".", "~$")) or name.lower() in _SYSTEM_NAMES


def derive_message_id(name: str, content: bytes, *, attempt: str = "") -> str:
    """Return an ID that is the same for each retry of one attempt to send this file. Other content is a new message."""
    digest = hashlib.sha256(os.fsencode(f"{attempt}/{name}" if attempt else name) + b"\0")
    digest.update(content)
    return f"file-{digest.hexdigest()}"
