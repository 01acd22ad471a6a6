"""Run a server that ends together with this process, with the scripts ``scripts/private-*``.

The script reads a pipe from this process. When this process ends for any reason, the pipe closes and the script stops the server.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Protocol

from messages.errors import Misconfigured
from workers.local.next_step import names_of_system, next_step

Say = Callable[[str], None]

SCRIPTS = Path(__file__).resolve().with_name("scripts")
SHELL = Path("/bin/sh")
UNAVAILABLE = 69  # the exit code of a script if this machine lacks the server or a tool
ANSWERS = frozenset({"ready", "stopped", "killed", "failed"})
LEAVE_SECONDS = 30  # a server needs a second; a download stops at its next line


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
    """A server that one of the scripts runs. ``facts`` has the values of its last ready line."""

    def __init__(self, script: subprocess.Popen[str], say: Say) -> None:
        self._script = script
        self._say = say
        self.how = ""
        self.facts: Mapping[str, str] = {}
        self._read_facts(self._answer())

    @property
    def pid(self) -> int | None:
        """The process of the server. It changes with each start."""
        return int(self.facts["pid"])

    def start(self) -> None:
        """Start the server on the same ports with the same data. Return when it answers."""
        self._read_facts(self._order("start"))

    def stop(self) -> None:
        """Stop the server in an orderly way."""
        self._order("stop")

    def kill(self) -> None:
        """Kill the server (SIGKILL)."""
        self._order("kill")

    def _order(self, order: str) -> str:
        assert self._script.stdin is not None
        self._script.stdin.write(f"{order}\n")
        self._script.stdin.flush()
        return self._answer()

    def _answer(self) -> str:
        """Return the next answer of the script. Other lines are for people."""
        assert self._script.stdout is not None
        for line in self._script.stdout:
            word, _, rest = line.strip().partition(" ")
            if word == "failed":
                raise Misconfigured(rest)
            if word in ANSWERS:
                return rest
            self.how = line.strip()
            self._say(self.how)
        raise Misconfigured(
            f"The script of a private server ended with exit code {self._script.wait()} and gave no reason."
        )

    def _read_facts(self, rest: str) -> None:
        self.facts = dict(fact.split("=", 1) for fact in rest.split())


def write_private(file: Path, content: str) -> None:
    """Write a new file that only its owner can ever read.

    Raises:
        FileExistsError: the file exists. It does not change.
    """
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with os.fdopen(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as made:
        made.write(content)


@contextmanager
def private_node(script: str, say: Say, *, kept: Path | None = None) -> Iterator[PrivateNode]:
    """Run a private server with ``scripts/<script>`` while the block runs. Its data stay in the folder ``kept``, if given.

    Raises:
        Misconfigured: the server cannot run here. The text says what to do.
    """
    path = SCRIPTS / script
    if not path.is_file():
        raise Misconfigured(f"{path} is missing. Run from a checkout, or install the package again.")
    if not SHELL.is_file():
        raise _unavailable(script, f"A private server needs {SHELL}.")
    within = [] if kept is None else ["--in", str(kept.resolve())]
    with subprocess.Popen(  # noqa: S603 - a script of this package
        [str(SHELL), str(path), *within],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=os.environ | {"PYTHON": sys.executable},
        start_new_session=True,  # Ctrl-C reaches only this process, which then stops the server
    ) as process:
        try:
            yield PrivateNode(process, say)
        except Misconfigured as error:
            _end(process)
            if process.returncode == UNAVAILABLE:
                raise _unavailable(script, str(error)) from None
            raise
        finally:
            _end(process)


def _unavailable(script: str, cause: str) -> Misconfigured:
    """Return the error for a server that cannot be had. For the broker, it has the next step on this system."""
    return Misconfigured(f"{cause} {next_step(names_of_system())}" if script == "private-rabbitmq" else cause)


def _end(process: subprocess.Popen[str]) -> None:
    """End the script and its server."""
    assert process.stdin is not None
    with suppress(BrokenPipeError):
        process.stdin.close()
    try:
        process.wait(LEAVE_SECONDS)
    except subprocess.TimeoutExpired:
        process.terminate()
