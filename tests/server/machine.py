"""Boot a copy of the Debian folder, and run commands in it. The server has only a loopback interface."""

import os
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.helpers.servers import wait_until
from tests.server.image import CACHE, NSPAWN

_COMMAND_SECONDS = 600
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"


class Server:
    """A server, and the shell of its operator."""

    def __init__(self, folder: Path, debian: Path) -> None:
        self.folder = folder
        self._debian = debian
        self.umask = "022"
        self.placeholders: dict[str, str] = {}
        """The words of the manual that the operator replaces, such as PASSWORD."""

    def set_up(self) -> None:
        """Boot a copy of the Debian folder, in place of whatever the server had."""
        shutil.rmtree(self.folder, ignore_errors=True)
        subprocess.run(["cp", "--archive", "--reflink=auto", self._debian, self.folder], check=True)
        self.boot()

    def boot(self) -> None:
        options = ["--boot", "--private-network", "--resolv-conf=off", "--console=read-only"]
        variables = os.environ | {"SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"}
        self._nspawn = subprocess.Popen(
            [*NSPAWN, *options, "-D", self.folder], env=variables, stdout=subprocess.DEVNULL
        )
        wait_until(
            lambda: self._find_systemd() and self.attempt("test -S /run/systemd/private").returncode == 0,
            "systemd",
            seconds=60,
        )
        self.attempt("systemctl is-system-running --wait")

    def power_off(self) -> None:
        self._nspawn.terminate()  # This begins an orderly shutdown.
        self._nspawn.wait(_COMMAND_SECONDS)

    def attempt(self, command: str, *, user: str = "root", typed: str = "") -> subprocess.CompletedProcess[str]:
        """Run a shell command in the user's home folder."""
        for word, value in self.placeholders.items():
            command = re.sub(rf"\b{word}\b", value, command)
        script = f"umask {self.umask}; set -o pipefail; cd ~ 2>/dev/null; {command}"
        argv = ["nsenter", "--all", "--root", "--wd", "--target", self._find_systemd(), "runuser", "-u", user, "--"]
        return subprocess.run(
            [*argv, "bash", "-c", script], env={"PATH": _PATH, "LANG": "C.UTF-8"}, input=typed, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=_COMMAND_SECONDS, check=False,
        )  # fmt: skip

    def run(self, *commands: str, user: str = "root", typed: str = "") -> str:
        """Run commands that must succeed, and return the output of the last one."""
        for command in commands:
            done = self.attempt(command, user=user, typed=typed)
            assert done.returncode == 0, f"`{command}` exited with {done.returncode}:\n{done.stdout[-3000:]}"
        return done.stdout

    def wait_for(self, command: str, *, user: str = "root") -> None:
        """Repeat a command until it succeeds."""
        repeat = f"for attempt in $(seq 80); do {{ {command}\n}} && exit; sleep 3; done; exit 1"
        self.run(repeat, user=user)

    def write(self, path: str, text: str) -> None:
        """Write a file. An existing file keeps its owner and mode, and everyone can read a new one."""
        self.run(f"umask 022; cat >{shlex.quote(path)}", typed=text)

    def edit(self, path: str, replacements: dict[str, str]) -> None:
        text = self.run(f"cat {path}")
        for old, new in replacements.items():
            assert old in text, f"{path} lacks {old!r}."
            text = text.replace(old, new)
        self.write(path, text)

    def _find_systemd(self) -> str:
        """Return the ID of the server's first process, or an empty string while it is being started."""
        assert self._nspawn.poll() is None, "systemd-nspawn has ended."
        found = ["pgrep", "--parent", str(self._nspawn.pid), "--exact", "systemd"]
        return subprocess.run(found, stdout=subprocess.PIPE, text=True, check=False).stdout.strip()


@contextmanager
def new_server(debian: Path) -> Iterator[Server]:
    """Provide a booted server while the block runs. If the block fails, print the end of the services' log."""
    with tempfile.TemporaryDirectory(dir=CACHE) as parent:
        server = Server(Path(parent, "server"), debian)
        server.set_up()
        try:
            yield server
        except AssertionError:
            print(server.attempt("journalctl --lines 30 --unit 'pmp*' --unit 'postfix*' --unit cron").stdout)
            raise
        finally:
            server.power_off()


@contextmanager
def own_control_group() -> Iterator[None]:
    """Move this process into a new control group below its present one, which systemd-nspawn may then manage."""
    mount = next(
        path for path in map(Path, ("/sys/fs/cgroup/unified", "/sys/fs/cgroup")) if (path / "cgroup.procs").exists()
    )
    (present,) = (line[4:] for line in Path("/proc/self/cgroup").read_text().splitlines() if line.startswith("0::"))
    group = mount / present / f"pmp-server-{os.getpid()}"
    group.mkdir()
    (group / "cgroup.procs").write_text(str(os.getpid()))
    try:
        yield
    finally:
        (group.parent / "cgroup.procs").write_text(str(os.getpid()))
        for folder, _, _ in os.walk(group, topdown=False):
            Path(folder).rmdir()
