"""Run a private RabbitMQ or PostgreSQL server that ends with this process, using the shell scripts ``scripts/private-*``.

The script reads commands (``start``, ``stop``, ``kill``) from a pipe. It answers each with a status line, such as
``ready pid=123 amqp=…``, and may print progress lines before that. When this process ends for any reason, the pipe
closes and the script stops the server.
"""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Protocol

from frontends.local.next_step import explain_rabbitmq_install, list_os_names
from messages.errors import Misconfigured

Say = Callable[[str], None]
"""A callback that prints a line for the user."""

SCRIPTS = Path(__file__).resolve().with_name("scripts")
SHELL = Path("/bin/sh")
UNAVAILABLE = 69  # the exit code of a script if this machine lacks the server or a tool
STATUS_WORDS = frozenset({"ready", "stopped", "killed", "failed"})
SHUTDOWN_SECONDS = 30  # a server needs a second; a download stops at its next line


class Node(Protocol):
    """A server that this process has started. Tests can stop, kill and start it again.

    Its data, ports and name stay the same. Each function returns when its work is done.
    """

    @property
    def pid(self) -> int | None:
        """The process of the server, or None for a container."""

    def start(self) -> None:
        """Start the server. Return when it answers."""

    def stop(self) -> None:
        """Stop the server in an orderly way."""

    def kill(self) -> None:
        """Kill the server (SIGKILL), as in a power failure."""


class PrivateNode:
    """A server that one of the scripts runs.

    ``facts`` holds the values of the last ``ready`` line. ``how`` is the last progress line, which says where the
    server came from.
    """

    def __init__(self, script: subprocess.Popen[str], say: Say) -> None:
        self._script = script
        self._say = say
        self.how = ""
        self.facts: Mapping[str, str] = {}
        self._parse_ready_line(self._read_status())

    @property
    def pid(self) -> int | None:
        """The process of the server. It changes with each start."""
        return int(self.facts["pid"])

    def start(self) -> None:
        """Start the server on the same ports with the same data. Return when it answers."""
        self._parse_ready_line(self._send_command("start"))

    def stop(self) -> None:
        """Stop the server in an orderly way."""
        self._send_command("stop")

    def kill(self) -> None:
        """Kill the server (SIGKILL)."""
        self._send_command("kill")

    def _send_command(self, command: str) -> str:
        assert self._script.stdin is not None
        self._script.stdin.write(f"{command}\n")
        self._script.stdin.flush()
        return self._read_status()

    def _read_status(self) -> str:
        """Return the text after the script's next status word. Other lines are shown to the user."""
        assert self._script.stdout is not None
        for line in self._script.stdout:
            status, _, details = line.strip().partition(" ")
            if status == "failed":
                raise Misconfigured(details)
            if status in STATUS_WORDS:
                return details
            self.how = line.strip()
            self._say(self.how)
        raise Misconfigured(f"The local server's script exited with code {self._script.wait()} and no error message.")

    def _parse_ready_line(self, details: str) -> None:
        self.facts = dict(pair.split("=", 1) for pair in details.split())


def write_owner_only_file(file: Path, content: str) -> None:
    """Write a new file that only its owner can ever read.

    Raises:
        FileExistsError: the file exists. It does not change.
    """
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with os.fdopen(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as stream:
        stream.write(content)


@contextmanager
def run_private_server(script: str, say: Say, *, data_dir: Path | None = None) -> Iterator[PrivateNode]:
    """Run a private server with ``scripts/<script>`` while the block runs. Its data stay in the folder ``data_dir``, if given.

    Raises:
        Misconfigured: the server cannot run here. The text says what to do.
    """
    path = SCRIPTS / script
    if not path.is_file():
        raise Misconfigured(f"{path} is missing. Run from a source checkout, or reinstall the package.")
    if not SHELL.is_file():
        raise _unavailable_error(script, f"A local server requires {SHELL}.")
    folder_arguments = [] if data_dir is None else ["--in", str(data_dir.resolve())]
    with subprocess.Popen(  # noqa: S603 - a script of this package
        [str(SHELL), str(path), *folder_arguments],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=os.environ | {"PYTHON": sys.executable},
        start_new_session=True,  # Ctrl-C reaches only this process, which then stops the server
    ) as process:
        try:
            yield PrivateNode(process, say)
        except Misconfigured as error:
            _stop_script(process)
            if process.returncode == UNAVAILABLE:
                raise _unavailable_error(script, str(error)) from None
            raise
        finally:
            _stop_script(process)


def _unavailable_error(script: str, cause: str) -> Misconfigured:
    """Return the error for a server that cannot be had. For the broker, it has the next step on this system."""
    return Misconfigured(
        f"{cause} {explain_rabbitmq_install(list_os_names())}" if script == "private-rabbitmq" else cause
    )


def _stop_script(process: subprocess.Popen[str]) -> None:
    """End the script and its server."""
    assert process.stdin is not None
    with suppress(BrokenPipeError):
        process.stdin.close()
    try:
        process.wait(SHUTDOWN_SECONDS)
    except subprocess.TimeoutExpired:
        process.terminate()
