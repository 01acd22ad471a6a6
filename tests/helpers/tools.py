"""Optional tools of the tests: PHP, Java, Node, promtool, OpenSSH, curl, Dovecot, bubblewrap and a browser.

A tool that is not installed is unpacked from Debian's package. If that fails too, the test is skipped, but in CI it fails.
"""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

UNPACK = Path(__file__).parents[2] / "deploy/unpack-debian"
PACKAGES = {
    "bwrap": "bubblewrap",
    "chromium-headless-shell": "chromium-headless-shell",
    "curl": "curl",
    "dovecot": "dovecot-imapd",
    "java": "default-jdk-headless",
    "node": "nodejs",
    "php": "php-cli",
    "promtool": "prometheus",
    "ssh": "openssh-client",
}
FORCED = {"chromium-headless-shell": "chromium", "dovecot": "dovecot"}
"""Packages to unpack even if they are installed. Chromium looks for the files of chromium-common beside its program."""


def unavailable(program, cause):
    """End the test of a tool that cannot be had."""
    reason = f"{program} is not installed, and {cause}"
    if os.environ.get("CI", "").lower() not in ("", "0", "false"):
        pytest.fail(reason, pytrace=False)
    pytest.skip(reason)


def unpacked(program):
    """Return the folder with Debian's package of this program and what it needs. Nothing is installed."""
    package = PACKAGES[program]
    if not (shutil.which("apt-get") and shutil.which("dpkg")):
        unavailable(program, f"this system cannot unpack Debian's package {package}.")
    command = [UNPACK, program, package, FORCED.get(program, package)]
    ran = subprocess.run(command, check=False, capture_output=True, text=True)
    if ran.returncode:
        unavailable(program, f"Debian's package {package} could not be unpacked: {ran.stderr.strip()}")
    return Path(ran.stdout.splitlines()[-1])


def libraries_in(folder):
    return ":".join(sorted({str(path.parent) for path in folder.rglob("*.so*")}))


def environment_with(program):
    """Return an environment in which the program can run."""
    if shutil.which(program):
        return dict(os.environ)
    folder = unpacked(program)
    links = folder.parent / f"{program}.bin"  # Debian's own links, such as php -> php8.2, come with the installation
    links.mkdir(exist_ok=True)
    found = next(file for file in sorted(folder.rglob(f"bin/{program}*")) if os.access(file, os.X_OK))
    (links / program).unlink(missing_ok=True)
    (links / program).symlink_to(found)
    path = f"{links}:{os.environ['PATH']}:{found.parent}"  # The package can have more programs, as ssh has sftp.
    return os.environ | {"PATH": path, "LD_LIBRARY_PATH": libraries_in(folder)}
