"""Prepare the file system of a Debian 13 server, and build bundles in it. Both are cached in ``.cache/server``."""

import os
import shutil
import subprocess
from pathlib import Path

from tests.server.pages import Passage

ROOT = Path(__file__).parents[2]
CACHE = (ROOT / ".cache").resolve() / "server"
NSPAWN = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--link-journal=no"]
_PACKAGES = (
    "ca-certificates cron curl dbus make openssh-client postfix postgresql python3 python3-venv rabbitmq-server sudo "
    "systemd systemd-sysv tzdata"
)
"""The previous release runs on Debian's Python."""
_INSTALL_PACKAGES = f"""
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
echo 'postfix postfix/main_mailer_type select Local only' | debconf-set-selections
echo 'postfix postfix/mailname string pmp.example.org' | debconf-set-selections
apt-get update
DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends {_PACKAGES}
apt-get clean
rm /usr/sbin/policy-rc.d
systemctl mask apt-daily.timer apt-daily-upgrade.timer
echo server >/etc/hostname
echo '127.0.0.1 localhost server' >/etc/hosts
"""
_CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
_NETWORK_VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "PIP_INDEX_URL")


def prepare_debian() -> Path:
    """Return the folder of a server that has never been booted."""
    folder = CACHE / "debian"
    if not folder.is_dir():
        print("Downloading Debian 13 into .cache/server (once, 250 MB)", flush=True)
        unfinished = CACHE / "unfinished"
        shutil.rmtree(unfinished, ignore_errors=True)
        unfinished.mkdir(parents=True)
        _run_quietly(["debootstrap", "--variant=minbase", "trixie", unfinished])
        shutil.copy("/etc/hosts", unfinished / "etc/hosts")
        _run_in(unfinished, _INSTALL_PACKAGES)
        unfinished.rename(folder)
    version = (ROOT / ".python-version").read_text().strip()
    if not (folder / f"usr/local/bin/python{version}").is_symlink():
        _install_python(folder)
    return folder


def _install_python(debian: Path) -> None:
    """Follow the manual before the server boots, because it then has no network. The umask is a hardened server's."""
    commands = Passage((ROOT / "docs/operations/install.md").read_text()).section("Install Python").lines()
    micromamba = f"--bind-ro={shutil.which('micromamba')}:/usr/local/bin/micromamba"
    _run_with_mirrors(debian, "\n".join(["umask 027", *commands]), micromamba)


def build_bundle(debian: Path, commit: str) -> Path:
    """Run ``make bundle`` on a commit, and return the archive."""
    checkout = CACHE / "checkout"
    tree_hash = subprocess.check_output(["git", "rev-parse", f"{commit}^{{tree}}"], cwd=ROOT, text=True).strip()
    folder = CACHE / "bundles" / tree_hash
    if not folder.is_dir():
        print(f"Building the bundle of {commit}", flush=True)
        shutil.rmtree(checkout, ignore_errors=True)  # Another commit's .venv may have another Python.
        checkout.mkdir()
        _run_quietly(["git", "archive", f"--output={CACHE}/source.tar", commit])
        _run_quietly(["tar", "-C", checkout, "-xf", CACHE / "source.tar"])
        _run_with_mirrors(debian, "make -C /mnt bundle", f"--bind={checkout}:/mnt")
        folder.parent.mkdir(exist_ok=True)
        (checkout / "dist").rename(folder)
    (archive,) = folder.glob("*.tar.gz")
    return archive


def _run_with_mirrors(debian: Path, script: str, mount: str) -> None:
    """Run a script with this machine's host names and certificates, which may lead to mirrors of the package indexes."""
    variables = [f"--setenv={name}={_CERTIFICATES}" for name in ("PIP_CERT", "CURL_CA_BUNDLE")]
    _run_in(debian, script, *variables, mount, "--bind-ro=/etc/hosts", f"--bind-ro={_CERTIFICATES}")


def _run_in(folder: Path, script: str, *options: str) -> None:
    """Run a script in a folder that is not booted, with this machine's network."""
    variables = [f"--setenv={name}={os.environ[name]}" for name in _NETWORK_VARIABLES if name in os.environ]
    _run_quietly(
        [*NSPAWN, "--pipe", "--resolv-conf=replace-host", *variables, *options, "-D", folder, "sh", "-ec", script]
    )


def _run_quietly(argv: list[str | Path]) -> None:
    done = subprocess.run(
        argv,
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    if done.returncode:
        raise SystemExit(f"{done.stdout[-3000:]}\n{argv[0]} exited with {done.returncode}.")
