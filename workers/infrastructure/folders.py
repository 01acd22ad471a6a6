"""Check a folder's permissions without creating it."""

import os
from pathlib import Path


def can_write_to(folder: Path) -> bool:
    """Return whether this user may create files in the folder, or may create the folder. Free space is not checked."""
    folder = folder.absolute()
    existing_path = next(path for path in (folder, *folder.parents) if os.path.lexists(path))
    return os.access(existing_path, os.W_OK | os.X_OK) and existing_path.is_dir()
