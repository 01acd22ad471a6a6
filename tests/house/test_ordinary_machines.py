"""The tests run in a source archive, behind a proxy, and where shared memory cannot hold programs."""

import os
from types import SimpleNamespace
from unittest.mock import patch
from urllib.request import getproxies, proxy_bypass

import pytest

from tests.helpers.host import can_hold_temporary_files, exempt_loopback_from_proxy
from tests.helpers.repository import committed


def test_a_source_archive_lists_its_files_without_the_ignored_ones(tmp_path):
    root = tmp_path / "my project"
    for folder in ("workers", ".venv"):
        (root / folder).mkdir(parents=True)
        (root / folder / "module.py").touch()
    (root / ".gitignore").write_text(".venv/\n")
    assert committed("*.py", root=root) == [root / "workers/module.py"]
    assert not (root / ".git").exists()


@pytest.mark.parametrize(
    ("variables", "proxied_hosts"),
    [
        ({}, ["mirror.example", "office.example"]),
        ({"no_proxy": "office.example"}, ["mirror.example"]),
        ({"NO_PROXY": "office.example"}, ["mirror.example"]),
        ({"no_proxy": "*"}, []),
    ],
)
def test_only_downloads_use_the_proxy(variables, proxied_hosts):
    hosts = ("127.0.0.1:8485", "localhost", "mirror.example", "office.example")
    with patch.dict(os.environ, variables, http_proxy="http://proxy.example", clear=True):
        exempt_loopback_from_proxy()
        assert getproxies()["http"] == "http://proxy.example"
        assert [host for host in hosts if not proxy_bypass(host)] == proxied_hosts


@pytest.mark.parametrize(("flags", "gigabytes", "is_usable"), [(0, 99, True), (os.ST_NOEXEC, 99, False), (0, 1, False)])
def test_temporary_files_need_room_and_must_be_able_to_run(tmp_path, flags, gigabytes, is_usable):
    mount = SimpleNamespace(f_flag=flags, f_frsize=2**30, f_blocks=gigabytes, f_bfree=gigabytes, f_bavail=gigabytes)
    with patch("os.statvfs", return_value=mount):
        assert can_hold_temporary_files(tmp_path) is is_usable
        assert not can_hold_temporary_files(tmp_path / "missing")
