"""Find the files of a watched folder that must be sent. Content decides, because other machines set a file's time.

A hidden marker lies beside a file from its first sending until its report. All retries in that time are one message.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from messages.files.syncing import sync
from messages.files.uploads import is_system_file, is_unfinished

SETTLED_SECONDS: Final = 5.0
"""A file that changed more recently may still be written."""
_REPORT: Final = ".report.txt"
_ABOUT: Final = "SHA-256 of the file: "
_LAST_LINE: Final = re.compile(rb"%b([0-9a-f]{64})\s*\Z" % _ABOUT.encode())
_LAST_LINE_BYTES: Final = 128
_NOT_TAKEN: Final = re.compile(rb":\s+(refused|partly\s+accepted)\.")
_FIRST_LINE_BYTES: Final = 300
"""Enough for the longest file name and the status."""
_MARKER: Final = ".pmp-sent"
"""The ending of a file's marker. As a whole name, it says that the folder has markers; release 0.4.0 made none."""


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
        files = list(self._files(self._folder, look))
        with suppress(OSError):  # A folder that takes no markers takes no reports either, which the sender says.
            self._adopt(files)
        for file in files:
            try:
                stamp, version = _stamp_of(file), earlier.get(file)
                if version is None or version.stamp != stamp:
                    version = Version(file, stamp, now)
                self._versions[file] = version
                if now - version.seen_at >= self._settled_seconds and not version.is_given_up:
                    version.digest = version.digest or _digest_of(file)
                    if not _is_reported(version):
                        look.new.append(version)
                    elif os.path.lexists(_marker_of(file)):  # A crash came right after the report.
                        _marker_of(file).unlink()
            except FileNotFoundError:
                continue  # It was renamed or removed meanwhile.
            except OSError as error:
                look.skipped[file] = f"it cannot be read ({error.strerror})"
        return look

    def _adopt(self, files: Sequence[Path]) -> None:
        """Mark the files without a report, once. Release 0.4.0 may have sent them, so they keep its message id."""
        if os.path.lexists(self._folder / _MARKER):
            return
        for file in files:
            if not os.path.lexists(_report_of(file)):
                with suppress(OSError), _marker_of(file).open("x") as marker:
                    marker.write("found at the first start\n")
        (self._folder / _MARKER).touch(exist_ok=False)

    def _files(self, folder: Path, look: Look) -> Iterator[Path]:
        try:
            with os.scandir(folder) as found:
                entries = sorted(found, key=lambda entry: entry.name)
        except OSError as error:
            look.skipped[folder] = f"it cannot be read ({error.strerror})"
            return
        for entry in entries:
            path = folder / entry.name
            if entry.name.endswith((_REPORT, _MARKER)):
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


def begin_attempt(file: Path) -> str:
    """Return what tells this attempt to send a file from earlier ones. It stays the same until the report is written.

    It is empty for an adopted file, and if there can be no marker. Then name and content alone make the message id.
    """
    marker = _marker_of(file)
    try:
        with suppress(FileExistsError):
            marker.touch(exist_ok=False)  # this never follows a link
            sync(marker.parent)
        found = marker.lstat()
    except OSError:
        return ""
    return "" if found.st_size else str(found.st_mtime_ns)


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
    _marker_of(version.file).unlink(missing_ok=True)


def _is_reported(version: Version) -> bool:
    report = _report_of(version.file)
    if report.is_symlink() or not report.is_file():
        return False
    of_report, of_file = report.stat(), version.file.stat()
    with report.open("rb") as opened:
        if of_file.st_ctime_ns > of_report.st_ctime_ns and _NOT_TAKEN.search(opened.read(_FIRST_LINE_BYTES)):
            return False  # It was put here again, and the register may have changed.
        opened.seek(max(0, of_report.st_size - _LAST_LINE_BYTES))
        about = _LAST_LINE.search(opened.read())
    if about:
        return about[1].decode() == version.digest
    # Reports of release 0.2.0 have no digest. Copying can keep a file's mtime, but never its ctime.
    return of_report.st_mtime >= of_file.st_mtime and of_report.st_ctime >= of_file.st_ctime


def _report_of(file: Path) -> Path:
    return file.with_name(file.name + _REPORT)


def _marker_of(file: Path) -> Path:
    return file.with_name(f".{file.name}{_MARKER}")


def _stamp_of(file: Path) -> tuple[int, ...]:
    found = file.lstat()
    return found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns


def _digest_of(file: Path) -> str:
    with file.open("rb") as opened:
        return hashlib.file_digest(opened, "sha256").hexdigest()
