"""Find the files of a watched folder that must be sent. Content decides, because other machines set a file's time."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from messages.files.uploads import is_system_file, is_unfinished

SETTLED_SECONDS: Final = 5.0
"""A file that changed more recently may still be written."""
_REPORT: Final = ".report.txt"
_ABOUT: Final = "SHA-256 of the file: "
_LAST_LINE: Final = re.compile(rb"%b([0-9a-f]{64})\s*\Z" % _ABOUT.encode())
_LAST_LINE_BYTES: Final = 128


@dataclass(slots=True)
class Version:
    """A file as it has been since ``seen_at``. Any write changes its ``stamp``."""

    file: Path
    stamp: tuple[int, ...]
    seen_at: float
    digest: str = ""
    is_given_up: bool = False

    def is_current(self) -> bool:
        """Return whether the file is still the same."""
        return _stamp_of(self.file) == self.stamp


@dataclass(slots=True)
class Look:
    """The files to send, and why each of the others is skipped. Files with a report are in neither."""

    new: list[Version] = field(default_factory=list)
    skipped: dict[Path, str] = field(default_factory=dict)


class WatchedFolder:
    """A folder, and in it the one named after the state, where clearinghouse senders put their files."""

    def __init__(self, folder: Path, state: str, *, settled_seconds: float = SETTLED_SECONDS) -> None:
        self._folder, self._state, self._settled_seconds = folder, state.upper(), settled_seconds
        self._versions: dict[Path, Version] = {}

    def look(self, now: float) -> Look:
        """Return what is new and has stopped changing. ``now`` is from any clock that counts seconds."""
        look, earlier = Look(), self._versions
        self._versions = {}
        for file in self._files(self._folder, look):
            try:
                stamp, version = _stamp_of(file), earlier.get(file)
                if version is None or version.stamp != stamp:
                    version = Version(file, stamp, now)
                self._versions[file] = version
                if now - version.seen_at >= self._settled_seconds and not version.is_given_up:
                    version.digest = version.digest or _digest_of(file)
                    if not _is_reported(version):
                        look.new.append(version)
            except FileNotFoundError:
                continue  # It was renamed or removed meanwhile.
            except OSError as error:
                look.skipped[file] = f"it cannot be read ({error.strerror})"
        return look

    def _files(self, folder: Path, look: Look) -> Iterator[Path]:
        try:
            with os.scandir(folder) as found:
                entries = sorted(found, key=lambda entry: entry.name)
        except OSError as error:
            look.skipped[folder] = f"it cannot be read ({error.strerror})"
            return
        for entry in entries:
            path = folder / entry.name
            if entry.name.endswith(_REPORT):
                continue
            if folder == self._folder and entry.name.upper() == self._state and entry.is_dir(follow_symlinks=False):
                yield from self._files(path, look)
            elif why := self._why_skipped(entry):
                look.skipped[path] = why
            else:
                yield path

    def _why_skipped(self, entry: os.DirEntry[str]) -> str:
        if entry.is_symlink():
            return "it is a link, which could lead to any file of this machine"
        if entry.is_dir():
            return f"it is a folder, and only the folder {self._state} is read"
        if is_system_file(entry.name):
            return "it is a hidden file or a system file"
        if is_unfinished(entry.name):
            return "its name marks an unfinished upload; it is sent when it is renamed"
        return "" if entry.is_file() else "it is not an ordinary file"


def remove_report(file: Path) -> None:
    """Remove the report on earlier content, which would pass for the answer to the new one."""
    _report_of(file).unlink(missing_ok=True)


def write_report(version: Version, text: str) -> None:
    """Write the report in one step, so that nobody reads half of it. Its last line says which content it is about."""
    unfinished = version.file.with_name(f".{version.file.name}{_REPORT}")
    unfinished.unlink(missing_ok=True)
    with unfinished.open("x", encoding="utf-8") as report:  # this never follows a link
        report.write(f"{text}{_ABOUT}{version.digest}\n")
    unfinished.replace(_report_of(version.file))


def _is_reported(version: Version) -> bool:
    report = _report_of(version.file)
    if report.is_symlink() or not report.is_file():
        return False
    of_report, of_file = report.stat(), version.file.stat()
    with report.open("rb") as opened:
        opened.seek(max(0, of_report.st_size - _LAST_LINE_BYTES))
        about = _LAST_LINE.search(opened.read())
    if about:
        return about[1].decode() == version.digest
    # Reports of release 0.2.0 have no digest. Copying can keep a file's mtime, but never its ctime.
    return of_report.st_mtime >= of_file.st_mtime and of_report.st_ctime >= of_file.st_ctime


def _report_of(file: Path) -> Path:
    return file.with_name(file.name + _REPORT)


def _stamp_of(file: Path) -> tuple[int, ...]:
    found = file.lstat()
    return found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns


def _digest_of(file: Path) -> str:
    with file.open("rb") as opened:
        return hashlib.file_digest(opened, "sha256").hexdigest()
