"""A disk is short of space only if it is by bytes and by share, and full if it takes no file."""

import errno
import os
from types import SimpleNamespace

import pytest

from workers.infrastructure.disks import describe_low_space

MB, GB = 2**20, 2**30


@pytest.mark.parametrize(
    ("size", "free", "flag", "is_short"),
    [
        (100 * GB, 400 * MB, 0, True), (600 * MB, 20 * MB, 0, True), (1000 * GB, 2 * GB, 0, False),
        (64 * MB, 60 * MB, 0, False), (0, 0, 0, False), (GB, 0, os.ST_RDONLY, False),
    ],
)  # fmt: skip
def test_only_a_disk_that_will_soon_be_full_is_named(tmp_path, monkeypatch, size, free, flag, is_short):
    disk = SimpleNamespace(f_frsize=4096, f_blocks=size // 4096, f_bavail=free // 4096, f_flag=flag)
    monkeypatch.setattr("os.statvfs", lambda _: disk)
    folder = tmp_path / "not" / "yet"
    assert describe_low_space(folder, "mail") == (f"The disk for mail is nearly full: {folder}" if is_short else None)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(("number", "is_full"), [(errno.ENOSPC, True), (errno.EDQUOT, True), (errno.EACCES, False)])
def test_a_folder_that_takes_no_file_is_full_only_for_lack_of_space(tmp_path, monkeypatch, number, is_full):
    def refuse(**_):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr("tempfile.TemporaryFile", refuse)
    assert describe_low_space(tmp_path, "mail") == (f"The disk for mail is full: {tmp_path}" if is_full else None)
