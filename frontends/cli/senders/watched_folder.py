"""Find the files in a watched folder that must be sent. Their content decides, because other machines set their timestamps.

A file is done when a report (``NAME.report.txt``) with the hash of its current content lies beside it. From the first attempt
to send a file until its report is written, it also has a hidden marker (``.NAME.pmp-sent``). The marker's timestamp becomes
part of the message ID, so all retries in that time are one message.
"""

import hashlib
import math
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
_REPORT_SUFFIX: Final = ".report.txt"
_DIGEST_PREFIX: Final = "SHA-256 of the file: "
_LAST_LINE: Final = re.compile(rb"%b([0-9a-f]{64})\s*\Z" % _DIGEST_PREFIX.encode())
_LAST_LINE_BYTES: Final = 128
_NOT_ACCEPTED: Final = re.compile(rb":\s+(refused|failed|partly\s+accepted)\.")
_FIRST_LINE_BYTES: Final = 300
"""Enough for the longest file name and the status."""
_MARKER: Final = ".pmp-sent"
"""The suffix of a file's marker. A file with just this name shows that the folder has markers, which release 0.4.0 lacked."""


@dataclass(slots=True)
class FileVersion:
    """A file with the content that it has had since ``seen_at``."""

    file: Path
    stamp: tuple[int, ...]
    """The file's inode, size and timestamps. Any write changes them."""
    seen_at: float
    digest: str = ""
    """The SHA-256 of the content. It is computed once the file has stopped changing."""
    is_given_up: bool = False
    """Whether its report could not be written. Such a version is not sent again."""
    retry_seconds: float = 0.0
    """The pause after the last reply that was not final."""
    retry_at: float = -math.inf

    def is_current(self) -> bool:
        """Return whether the file is still the same."""
        return _read_stamp(self.file) == self.stamp


@dataclass(slots=True)
class FolderScan:
    """The result of one scan: the files to send, and why each of the others is skipped. Files with a report are in neither."""

    new: list[FileVersion] = field(default_factory=list)
    skipped: dict[Path, str] = field(default_factory=dict)


class WatchedFolder:
    """A folder, with its subfolder named after the US state (such as ``CT``), where clearinghouses put their files."""

    def __init__(self, folder: Path, state: str, *, settled_seconds: float = SETTLED_SECONDS) -> None:
        self._folder = folder
        self._state = state.upper()
        self._settled_seconds = settled_seconds
        self._versions: dict[Path, FileVersion] = {}

    def look(self, now: float) -> FolderScan:
        """Scan for files that are new and have stopped changing. ``now`` is from any clock that counts seconds."""
        scan = FolderScan()
        previous_versions = self._versions
        self._versions = {}
        files = list(self._list_files(self._folder, scan))
        with suppress(OSError):  # If markers cannot be written, neither can reports, and that failure is printed later.
            self._mark_existing_files(files)
        for file in files:
            try:
                stamp = _read_stamp(file)
                version = previous_versions.get(file)
                if version is None or version.stamp != stamp:
                    version = FileVersion(file, stamp, seen_at=now)
                self._versions[file] = version
                has_settled = now - version.seen_at >= self._settled_seconds
                if not has_settled or version.is_given_up or now < version.retry_at:
                    continue
                version.digest = version.digest or _hash_file(file)
                if not _is_reported(version):
                    scan.new.append(version)
                elif os.path.lexists(_get_marker_path(file)):  # A crash came right after the report was written.
                    _get_marker_path(file).unlink()
            except FileNotFoundError:
                continue  # It was renamed or removed meanwhile.
            except OSError as error:
                scan.skipped[file] = f"it cannot be read ({error.strerror})"
        return scan

    def _mark_existing_files(self, files: Sequence[Path]) -> None:
        """Mark the files without a report, once. Release 0.4.0 may have sent them, so they keep its message id."""
        if os.path.lexists(self._folder / _MARKER):
            return
        for file in files:
            if not os.path.lexists(_get_report_path(file)):
                with suppress(OSError), _get_marker_path(file).open("x") as marker:
                    marker.write("found at the first start\n")
        (self._folder / _MARKER).touch(exist_ok=False)

    def _list_files(self, folder: Path, scan: FolderScan) -> Iterator[Path]:
        try:
            with os.scandir(folder) as listing:
                entries = sorted(listing, key=lambda entry: entry.name)
        except OSError as error:
            scan.skipped[folder] = f"it cannot be read ({error.strerror})"
            return
        for entry in entries:
            path = folder / entry.name
            if entry.name.endswith((_REPORT_SUFFIX, _MARKER)):
                continue
            if folder == self._folder and entry.name.upper() == self._state and entry.is_dir(follow_symlinks=False):
                yield from self._list_files(path, scan)
            elif reason := self._find_skip_reason(entry):
                scan.skipped[path] = reason
            else:
                yield path

    def _find_skip_reason(self, entry: os.DirEntry[str]) -> str:
        if entry.is_symlink():
            return "it is a symbolic link, which could point to any file on this machine"
        if entry.is_dir():
            return f"it is a folder, and only the {self._state} subfolder is watched"
        if is_system_file(entry.name):
            return "it is a hidden file or a system file"
        if is_unfinished(entry.name):
            return "its name indicates an unfinished upload; it will be sent once it is renamed"
        return "" if entry.is_file() else "it is not a regular file"


def begin_attempt(file: Path) -> str:
    """Return a string that distinguishes this attempt to send a file from earlier ones.

    It stays the same until the report is written. It is empty if the file was found at the first start, or if no
    marker can be written. The message ID then depends only on the file's name and content.
    """
    marker = _get_marker_path(file)
    try:
        with suppress(FileExistsError):
            marker.touch(exist_ok=False)  # this never follows a link
            sync(marker.parent)
        marker_stat = marker.lstat()
    except OSError:
        return ""
    was_found_at_first_start = marker_stat.st_size > 0  # Only those markers have text.
    return "" if was_found_at_first_start else str(marker_stat.st_mtime_ns)


def remove_report(file: Path) -> None:
    """Remove the report on earlier content, which would pass for the answer to the new one."""
    _get_report_path(file).unlink(missing_ok=True)


def write_report(version: FileVersion, text: str) -> None:
    """Write the report in one step, so that nobody reads half of it. Its last line says which content it is about."""
    unfinished = version.file.with_name(f".{version.file.name}{_REPORT_SUFFIX}")
    unfinished.unlink(missing_ok=True)
    with unfinished.open("x", encoding="utf-8") as report:  # this never follows a link
        report.write(f"{text}{_DIGEST_PREFIX}{version.digest}\n")
    unfinished.replace(_get_report_path(version.file))
    _get_marker_path(version.file).unlink(missing_ok=True)


def _is_reported(version: FileVersion) -> bool:
    report = _get_report_path(version.file)
    if report.is_symlink() or not report.is_file():
        return False
    report_stat = report.stat()
    file_stat = version.file.stat()
    with report.open("rb") as opened:
        if file_stat.st_ctime_ns > report_stat.st_ctime_ns and _NOT_ACCEPTED.search(opened.read(_FIRST_LINE_BYTES)):
            # The file was put here again, perhaps because its pharmacy was registered, or its dead letter was discarded.
            return False
        opened.seek(max(0, report_stat.st_size - _LAST_LINE_BYTES))
        digest_match = _LAST_LINE.search(opened.read())
    if digest_match:
        return digest_match[1].decode() == version.digest
    # Reports of release 0.2.0 have no digest. Copying can keep a file's mtime, but never its ctime.
    return report_stat.st_mtime >= file_stat.st_mtime and report_stat.st_ctime >= file_stat.st_ctime


def _get_report_path(file: Path) -> Path:
    return file.with_name(file.name + _REPORT_SUFFIX)


def _get_marker_path(file: Path) -> Path:
    return file.with_name(f".{file.name}{_MARKER}")


def _read_stamp(file: Path) -> tuple[int, ...]:
    stat = file.lstat()
    return stat.st_ino, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns


def _hash_file(file: Path) -> str:
    with file.open("rb") as opened:
        return hashlib.file_digest(opened, "sha256").hexdigest()
