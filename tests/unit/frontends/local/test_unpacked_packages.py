"""Packages that were unpacked into ``.cache/`` are run only while they are as they were."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[4]


def unpack(folder: Path) -> subprocess.CompletedProcess[str]:
    """Ask for a package where no network is."""
    offline = folder / "bin"
    offline.mkdir(exist_ok=True)
    for name, code in (("apt-get", 1), ("sleep", 0)):
        (offline / name).write_text(f"#!/bin/sh\nexit {code}\n")
        (offline / name).chmod(0o755)
    return subprocess.run(
        ["/bin/sh", str(folder / "deploy" / "unpack-debian"), "tool", "tool"],
        capture_output=True, text=True, check=False, env=os.environ | {"PATH": f"{offline}:{os.environ['PATH']}"},
    )  # fmt: skip


@pytest.mark.parametrize("change", ["content", "mode", "new file"])
def test_a_changed_file_is_not_run(tmp_path: Path, change: str) -> None:
    """The folder goes, and the packages are fetched anew."""
    (tmp_path / "deploy").mkdir()
    shutil.copy(ROOT / "deploy" / "unpack-debian", tmp_path / "deploy")
    unpacked = tmp_path / ".cache" / "tool"
    unpacked.mkdir(parents=True)
    program = unpacked / "program"
    program.write_text("good")
    for _ in range(2):
        assert unpack(tmp_path).stdout == f"{unpacked}\n"
    match change:
        case "content":
            program.write_text("evil")
        case "mode":
            program.chmod(0o4755)
        case _:
            (unpacked / "new").write_text("evil")
    done = unpack(tmp_path)
    assert (done.returncode, done.stdout, unpacked.exists()) == (1, "", False)
    assert "have changed. Downloading them again." in done.stderr


@pytest.fixture
def checkout_with_space(tmp_path, monkeypatch):
    """Return a checkout whose user has the cache ``tmp_path / "pmp"``."""
    shutil.copytree(ROOT / "frontends/local/scripts", tmp_path / "my project/deploy")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    return tmp_path / "my project"


def test_a_checkout_with_a_space_uses_a_private_cache_of_the_user(checkout_with_space, tmp_path):
    cache = tmp_path / "pmp"
    unpack(checkout_with_space)
    assert cache.stat().st_mode & 0o777 == 0o700
    cache.chmod(0o755)
    (cache / "tool").mkdir()
    assert unpack(checkout_with_space).stdout == f"{cache}/tool\n"
    assert cache.stat().st_mode & 0o777 == 0o700


def test_a_cache_that_others_can_change_is_not_used(checkout_with_space, tmp_path):
    (tmp_path / "pmp/tool").mkdir(parents=True)
    (tmp_path / "pmp").chmod(0o777)
    done = unpack(checkout_with_space)
    assert (done.returncode, done.stdout) == (1, "")
    assert "Another user" in done.stderr


def test_a_space_in_the_users_cache_too_is_named_as_the_cause(checkout_with_space, tmp_path):
    for tool in ("apt-get", "dpkg"):
        (tmp_path / tool).symlink_to(shutil.which("false"))
    variables = os.environ | {"XDG_CACHE_HOME": f"{tmp_path}/my home", "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    command = ["sh", checkout_with_space / "deploy/private-rabbitmq", "unpacked"]
    done = subprocess.run(command, env=variables, input="", capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "has a space. Set XDG_CACHE_HOME" in done.stdout
