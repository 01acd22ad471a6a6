"""Read the files of a running server."""

import os
from contextlib import suppress
from pathlib import Path


def read_files(folder):
    """Yield the path and the bytes of each file below the folder, except for those that the server deletes meanwhile."""
    for parent, _, names in os.walk(folder):
        for path in (Path(parent, name) for name in names):
            with suppress(FileNotFoundError):
                if path.is_file():
                    yield path, path.read_bytes()
