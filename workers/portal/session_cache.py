"""Keep things for one browser for an hour, in the folder that all processes share. Only its cookie can find and read them."""

from __future__ import annotations

import asyncio
import os
import secrets
import shutil
import zlib
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Final, NamedTuple

import structlog
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from workers.portal.cookies import BrowserSecret
from workers.portal.site import Site

log = structlog.get_logger("pmp.portal")

_FOLDER: Final = ".pages"
_SECONDS: Final = 3600
"""Long enough for a consultation or a break."""
_FILES_PER_SHELF: Final = 50
"""As many as a tab's history holds."""
_BLOCK_BYTES: Final = 4096
"""What the smallest file takes on a disk. So a limit on bytes also limits the number of files."""


class _Share(NamedTuple):
    """Anybody can be a visitor, so visitors have a share of their own and cannot crowd out users."""

    suffix: str
    file_bytes_max: int
    total_bytes_max: int


_USERS: Final = _Share(".user", 4 * 2**20, 256 * 2**20)
_VISITORS: Final = _Share(".visitor", 64 * 2**10, 32 * 2**20)


class _File(NamedTuple):
    written_at: float
    size: int
    path: Path


@dataclass(frozen=True, slots=True)
class Shelf:
    """What is kept under one secret about one topic. A disk that fails looks like an empty shelf."""

    site: Site
    secret: BrowserSecret
    topic: str

    async def put(self, name: str, content: bytes, *, is_of_user: bool) -> bool:
        """Keep something in place of what had this name. Return whether it is kept."""
        try:
            return await asyncio.to_thread(self._write, name, content, _USERS if is_of_user else _VISITORS)
        except OSError as error:
            log.warning("page_not_kept", reason=error.strerror)
            return False

    async def get(self, name: str) -> bytes | None:
        """Return what has this name."""
        return await asyncio.to_thread(self._read, [self._path(name, share) for share in (_USERS, _VISITORS)])

    async def oldest(self) -> bytes | None:
        """Return what has waited longest."""
        return await asyncio.to_thread(lambda: self._read([file.path for file in _files(self._folder)]))

    async def remove(self, name: str) -> None:
        """Remove what has this name."""
        for share in (_USERS, _VISITORS):
            await asyncio.to_thread(_unlink, self._path(name, share))

    async def clear(self) -> None:
        """Remove everything."""
        await asyncio.to_thread(shutil.rmtree, self._folder, ignore_errors=True)

    @property
    def _folder(self) -> Path:
        return self.site.settings.documents / _FOLDER / self.secret.derive("shelf", self.topic).hex()[:32]

    @property
    def _box(self) -> SecretBox:
        return SecretBox(self.secret.derive("shelf key", self.topic))

    def _path(self, name: str, share: _Share) -> Path:
        return self._folder / (self.secret.derive("shelf file", name).hex()[:32] + share.suffix)

    def _write(self, name: str, content: bytes, share: _Share) -> bool:
        locked = self._box.encrypt(zlib.compress(content))
        if len(locked) > share.file_bytes_max:
            return False
        for folder in (self.site.settings.documents, self._folder.parent, self._folder):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for file in _files(self._folder)[: 1 - _FILES_PER_SHELF]:
            _unlink(file.path)
        # Not synced: after a power cut, the user only has to send the form again.
        partial, now = self._path(secrets.token_hex(), share), self.site.clock().timestamp()
        partial.write_bytes(locked)
        os.utime(partial, (now, now))
        partial.replace(self._path(name, share))
        return True

    def _read(self, paths: list[Path]) -> bytes | None:
        for path in paths:
            with suppress(OSError, CryptoError):
                if self.site.clock().timestamp() - path.stat().st_mtime < _SECONDS:
                    return zlib.decompress(self._box.decrypt(path.read_bytes()))
        return None


def sweep(documents: Path, now: datetime) -> None:
    """Remove what is too old, and the oldest files of a share that is too large. This blocks."""
    shelves: list[Path] = []
    with suppress(OSError):
        shelves = list((documents / _FOLDER).iterdir())
    newest_first = sorted((file for shelf in shelves for file in _files(shelf)), reverse=True)
    for share in (_USERS, _VISITORS):
        total = 0
        for file in newest_first:
            if file.path.suffix == share.suffix:
                total += file.size + _BLOCK_BYTES
                if total > share.total_bytes_max or now.timestamp() - file.written_at >= _SECONDS:
                    _unlink(file.path)
    for shelf in shelves:
        with suppress(OSError):  # it is not empty
            shelf.rmdir()


def _files(shelf: Path) -> list[_File]:
    """Return the files of a shelf, the oldest first. Another process may remove any of them meanwhile."""
    found = []
    with suppress(OSError):
        for path in shelf.iterdir():
            with suppress(FileNotFoundError):
                status = path.stat()
                found.append(_File(status.st_mtime, status.st_size, path))
    return sorted(found)


def _unlink(path: Path) -> None:
    with suppress(OSError):
        path.unlink()
