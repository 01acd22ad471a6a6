"""Cache pages and form input for one browser, for one hour.

The entries are files in a folder that all portal processes share. Their names and their encryption key are derived from
the secret in the browser's cookie, so only that browser's requests can find and read them.

The cache lies inside the folder for uploads, ``settings.documents``.
"""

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
from tenacity import retry, retry_if_exception_type, stop_after_attempt

from frontends.portal.cookies import BrowserSecret
from frontends.portal.site import Site

log = structlog.get_logger("pmp.portal")

_FOLDER: Final = ".pages"
_TTL_SECONDS: Final = 3600
"""Long enough for a consultation or a break."""
_FILES_PER_CACHE: Final = 50
"""As many as a tab's history holds."""
_BLOCK_BYTES: Final = 4096
"""What the smallest file takes on a disk. So a limit on bytes also limits the number of files."""


class _Share(NamedTuple):
    """A disk quota. Anonymous visitors have their own, so that they cannot crowd out signed-in users."""

    suffix: str
    """The file name extension of the entries that count toward this quota."""
    file_bytes_max: int
    total_bytes_max: int


_USERS: Final = _Share(".user", file_bytes_max=4 * 2**20, total_bytes_max=256 * 2**20)
_VISITORS: Final = _Share(".visitor", file_bytes_max=64 * 2**10, total_bytes_max=32 * 2**20)


class _File(NamedTuple):
    written_at: float
    size: int
    path: Path


@dataclass(frozen=True, slots=True)
class SessionCache:
    """The cache of one browser secret for one topic, such as "pages". A failing disk looks like an empty cache."""

    site: Site
    secret: BrowserSecret
    topic: str

    async def put(self, name: str, content: bytes, *, is_of_user: bool) -> bool:
        """Store or replace an entry, and return whether that worked. ``is_of_user`` selects the quota of signed-in users."""
        try:
            return await asyncio.to_thread(self._write, name, content, _USERS if is_of_user else _VISITORS)
        except OSError as error:
            log.warning("page_not_kept", reason=error.strerror)
            return False

    async def get(self, name: str) -> bytes | None:
        """Return an entry, or None if it is missing or has expired."""
        return await asyncio.to_thread(self._read, [self._path(name, quota) for quota in (_USERS, _VISITORS)])

    async def oldest(self) -> bytes | None:
        """Return the oldest entry that has not expired."""
        return await asyncio.to_thread(lambda: self._read([file.path for file in _list_files(self._folder)]))

    async def remove(self, name: str) -> None:
        """Delete an entry."""
        for quota in (_USERS, _VISITORS):
            await asyncio.to_thread(_unlink, self._path(name, quota))

    async def remove_group(self, group: str) -> None:
        """Delete the entries whose names begin with this text and a dot."""
        for file in await asyncio.to_thread(_list_files, self._folder):
            if file.path.name.startswith(self._hash(group)):
                await asyncio.to_thread(_unlink, file.path)

    async def clear(self) -> None:
        """Remove everything."""
        await asyncio.to_thread(shutil.rmtree, self._folder, ignore_errors=True)

    @property
    def _folder(self) -> Path:
        return self.site.settings.documents / _FOLDER / self.secret.derive("shelf", self.topic).hex()[:32]

    @property
    def _box(self) -> SecretBox:
        return SecretBox(self.secret.derive("shelf key", self.topic))

    def _path(self, name: str, quota: _Share) -> Path:
        return self._folder / ("".join(map(self._hash, name.split(".", 1))) + quota.suffix)

    def _hash(self, name: str) -> str:
        return self.secret.derive("shelf file", name).hex()[:32]

    # Meanwhile, the sweep may remove the empty folder, or another request may evict the temporary file.
    @retry(retry=retry_if_exception_type(FileNotFoundError), stop=stop_after_attempt(3), reraise=True)
    def _write(self, name: str, content: bytes, quota: _Share) -> bool:
        """Write an entry atomically. Return False if it is too large."""
        encrypted = self._box.encrypt(zlib.compress(content))
        if len(encrypted) > quota.file_bytes_max:
            return False
        for folder in (self.site.settings.documents, self._folder.parent, self._folder):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        # Delete the oldest files, so that the new one stays within the limit.
        for file in _list_files(self._folder)[: 1 - _FILES_PER_CACHE]:
            _unlink(file.path)
        # Not synced: after a power cut, the user only has to send the form again.
        temporary_path = self._path(secrets.token_hex(), quota)
        now = self.site.clock().timestamp()
        temporary_path.write_bytes(encrypted)
        os.utime(temporary_path, (now, now))
        temporary_path.replace(self._path(name, quota))
        return True

    def _read(self, paths: list[Path]) -> bytes | None:
        for path in paths:
            with suppress(OSError, CryptoError):
                if self.site.clock().timestamp() - path.stat().st_mtime < _TTL_SECONDS:
                    return zlib.decompress(self._box.decrypt(path.read_bytes()))
        return None


def sweep(documents: Path, now: datetime) -> None:
    """Delete expired entries, and the oldest entries of a quota that is exceeded. This call blocks."""
    cache_folders: list[Path] = []
    with suppress(OSError):
        cache_folders = list((documents / _FOLDER).iterdir())
    newest_first = sorted((file for cache_folder in cache_folders for file in _list_files(cache_folder)), reverse=True)
    for quota in (_USERS, _VISITORS):
        total = 0
        for file in newest_first:
            if file.path.suffix == quota.suffix:
                total += file.size + _BLOCK_BYTES
                if total > quota.total_bytes_max or now.timestamp() - file.written_at >= _TTL_SECONDS:
                    _unlink(file.path)
    for cache_folder in cache_folders:
        with suppress(OSError):  # Only empty folders are removed.
            cache_folder.rmdir()


def _list_files(cache_folder: Path) -> list[_File]:
    """Return the files of one cache, oldest first. Another process may delete any of them meanwhile."""
    files = []
    with suppress(OSError):
        for path in cache_folder.iterdir():
            with suppress(FileNotFoundError):
                status = path.stat()
                files.append(_File(status.st_mtime, status.st_size, path))
    return sorted(files)


def _unlink(path: Path) -> None:
    with suppress(OSError):
        path.unlink()
