"""Adapt the tests to the proxy and the file systems of the machine that runs them."""

import os
import shutil
from pathlib import Path

_TEMPORARY_BYTES = 4 * 2**30
"""Room for the databases and brokers of all test processes."""


def exempt_loopback_from_proxy() -> None:
    """Let this process and its children reach the tests' own servers directly. Downloads still use the proxy."""
    exempt_hosts = os.environ.get("no_proxy") or os.environ.get("NO_PROXY", "")
    if exempt_hosts != "*":  # The wildcard works only when it stands alone.
        exempt_hosts = f"127.0.0.1,localhost,::1,{exempt_hosts}".rstrip(",")
    os.environ.update(no_proxy=exempt_hosts, NO_PROXY=exempt_hosts)


def can_hold_temporary_files(folder: Path) -> bool:
    """Return whether a folder has enough room, and allows tests to run the scripts that they write there."""
    if not os.access(folder, os.W_OK) or os.statvfs(folder).f_flag & os.ST_NOEXEC:
        return False
    return shutil.disk_usage(folder).free > _TEMPORARY_BYTES
