"""Check lock files against published security advisories with pip-audit. Run `make audit`.

The exit code is 0 if no locked version has an advisory, 1 if one has, and 2 if the result is unknown.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Sequence
from itertools import zip_longest
from pathlib import Path

_VULNERABLE_PIN = "jinja2==2.10"
"""A version with several advisories, such as CVE-2019-10906. A mirror of the package index may know it, but not them."""
_PIN = re.compile(r"^([\w.-]+)(?:\[.*\])?==([^\s;\\]+)", re.MULTILINE)


class _ResultUnknown(Exception):
    """The audit cannot say whether the locked versions are safe."""


def main() -> int:
    """Print each advisory, and return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__, epilog="Other options go to pip-audit.", allow_abbrev=False)
    parser.add_argument("--locks", type=Path, nargs="+", required=True, help="the lock files")
    arguments, options = parser.parse_known_args()
    try:
        pin_groups = _read_pin_groups(arguments.locks)
        _require_advisories(options)
        advisories = [advisory for pins in pin_groups for advisory in _find_advisories(pins, options)]
    except (_ResultUnknown, OSError) as error:
        print(f"audit: The lock files could not be checked. {error}", file=sys.stderr)
        return 2
    if advisories:
        print(*advisories, "audit: To take a fix, see docs/operations/upgrade.md#patch-a-library.", sep="\n")
        return 1
    print(f"audit: No advisory was found for the {sum(map(len, pin_groups))} locked versions.")
    return 0


def _read_pin_groups(locks: Sequence[Path]) -> list[list[str]]:
    """Return all locked versions, in groups that name each package at most once, as pip-audit requires.

    If pip-audit read the files itself, it would skip the versions that are locked for another Python or platform.
    """
    pins_by_package = defaultdict(set)
    for lock in locks:
        versions = _PIN.findall(lock.read_text("utf-8-sig"))
        if not versions:
            raise _ResultUnknown(f"{lock} has no locked version.")
        for package, version in versions:
            pins_by_package[package].add(f"{package}=={version}")
    groups = zip_longest(*map(sorted, pins_by_package.values()))
    return [[pin for pin in group if pin] for group in groups]


def _require_advisories(options: Sequence[str]) -> None:
    if not _find_advisories([_VULNERABLE_PIN], options):
        raise _ResultUnknown(f"The service has no advisory for {_VULNERABLE_PIN}, which is known to be vulnerable.")


def _find_advisories(pins: Sequence[str], options: Sequence[str]) -> list[str]:
    """Return one line for each advisory. The cache is new, so that an earlier response cannot stand in for the service."""
    with tempfile.TemporaryDirectory() as folder:
        requirements = Path(folder, "requirements.txt")
        requirements.write_text("\n".join(pins))
        command = [sys.executable, "-m", "pip_audit", *options, "--strict", "--no-deps", "--disable-pip"]
        command += ["--format=json", f"--cache-dir={folder}", f"--requirement={requirements}"]
        result = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603 - the caller's options
    try:  # pip-audit's exit code is 1 both for an advisory and for a failure, but only a complete run prints JSON.
        packages = json.loads(result.stdout)["dependencies"]
    except ValueError:
        last_error = result.stderr.strip().rpartition("\n")[2]
        raise _ResultUnknown(f"pip-audit got no data: {last_error}") from None
    lines = []
    for package in packages:
        for advisory in package["vulns"]:
            fixes = ", ".join(advisory["fix_versions"]) or "no release yet"
            lines.append(f"{package['name']} {package['version']}: {advisory['id']}, fixed in {fixes}")
    return lines


if __name__ == "__main__":
    sys.exit(main())
