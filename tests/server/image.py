"""Prepare the file system of a Debian 13 server, and build bundles with its Python. Both are cached in ``.cache/server``."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

ROOT = Path(__file__).parents[2]
CACHE = (ROOT / ".cache").resolve() / "server"
NSPAWN = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--link-journal=no"]
_PACKAGES = (
    "ca-certificates cron curl dbus make openssh-client postfix postgresql python3 python3-venv rabbitmq-server sudo "
    "systemd systemd-sysv tzdata"
)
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
OLD_PYTHON = "3.11"
"""The Python of Debian 12. It stays installed after an upgrade to Debian 13, until the operator removes it."""
_INSTALL_OLD_PYTHON = f"""
sed s/trixie/bookworm/ /etc/apt/sources.list >/etc/apt/sources.list.d/bookworm.list
apt-get update
DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends python{OLD_PYTHON}
rm /etc/apt/sources.list.d/bookworm.list
apt-get clean
"""
_REPACK_FOR_OLD_PYTHON = f"""
cd /mnt
tar -xzf *.tar.gz
cd pmp-*/
pip=$(echo wheels/pip-*.whl)
python{OLD_PYTHON} "$pip/pip" --quiet download --only-binary :all: --find-links wheels -r pmp.lock -d wheels
echo {OLD_PYTHON} >python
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
    if not (folder / f"usr/bin/python{OLD_PYTHON}").exists():
        _run_in(folder, _INSTALL_OLD_PYTHON)
    return folder


def build_bundle(debian: Path, commit: str) -> Path:
    """Run ``make bundle`` on a commit, and return the archive."""
    checkout = CACHE / "checkout"
    tree_hash = subprocess.check_output(["git", "rev-parse", f"{commit}^{{tree}}"], cwd=ROOT, text=True).strip()
    folder = CACHE / "bundles" / tree_hash
    if not folder.is_dir():
        print(f"Building the bundle of {commit}", flush=True)
        checkout.mkdir(exist_ok=True)
        _run_quietly(["sh", "-c", 'rm -rf "$0"/*', checkout])  # This keeps .venv.
        _run_quietly(["git", "archive", f"--output={CACHE}/source.tar", commit])
        _run_quietly(["tar", "-C", checkout, "-xf", CACHE / "source.tar"])
        _run_with_pip(debian, "make -C /mnt bundle", checkout)
        folder.parent.mkdir(exist_ok=True)
        (checkout / "dist").rename(folder)
    (archive,) = folder.glob("*.tar.gz")
    return archive


def repack_for_old_python(debian: Path, archive: Path) -> Path:
    """Return the same build as a bundle for ``OLD_PYTHON``. Adding its wheels is much faster than ``make bundle``."""
    repacked = archive.parent / OLD_PYTHON / archive.name
    if not repacked.exists():
        with tempfile.TemporaryDirectory(dir=CACHE) as work:
            copy = Path(shutil.copy(archive, work))
            _run_with_pip(debian, _REPACK_FOR_OLD_PYTHON, copy.parent)
            _run_quietly(["tar", "-C", work, "-czf", copy, archive.name.removesuffix(".tar.gz")])
            repacked.parent.mkdir(exist_ok=True)
            copy.rename(repacked)
    return repacked


def _run_with_pip(debian: Path, script: str, folder: Path) -> None:
    """Run a script with the folder in /mnt. This machine's host names and certificates may lead to a mirror of the index."""
    mounts = [f"--bind={folder}:/mnt", "--bind-ro=/etc/hosts", f"--bind-ro={_CERTIFICATES}"]
    _run_in(debian, script, f"--setenv=PIP_CERT={_CERTIFICATES}", *mounts)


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
