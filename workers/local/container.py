"""Run a server in Docker with testcontainers.

The reaper of testcontainers (Ryuk) stays off: it opens a port on all addresses, and whoever reaches that port can have containers
removed. ``container_guard`` removes the container instead, even if this process is killed.
"""

from __future__ import annotations

import os
import secrets
import socket
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from itertools import zip_longest
from typing import IO, Any, Protocol, cast
from urllib.parse import urlsplit

from messages.errors import Misconfigured
from workers.local import container_guard
from workers.local.private import Say

ENGINE = "unix:///var/run/docker.sock"
HOST = "127.0.0.1"
ENGINE_SECONDS = 2  # after this time there is no engine
READY_SECONDS = 90

Answers = Callable[[str, int], bool]


@dataclass(frozen=True)
class Volume:
    """A volume of Docker that keeps the data of a server for its next container."""

    name: str
    path: str
    """Where the server has its data in the container."""
    is_new: bool
    lock: int
    """An open file with a lock that says that nobody else uses the volume. It stays open until the container is gone."""


class Container(Protocol):
    """A container of Docker's library, which has no types."""

    name: str
    status: str

    def reload(self) -> None:
        """Read ``status`` again."""

    def start(self) -> None:
        """Start the container."""

    def stop(self, *, timeout: int) -> None:
        """Stop the container. Kill it after ``timeout`` seconds."""

    def kill(self) -> None:
        """Send SIGKILL."""

    def wait(self) -> object:
        """Wait for its end."""


class ContainerNode:
    """A container whose ports are open on this machine only. A restart keeps their numbers."""

    def __init__(self, container: Container, ports: Mapping[int, int], answers: Answers) -> None:
        self._container = container
        self._answers = answers
        self.host = HOST
        self.ports = ports
        self._wait_until_it_answers()

    @property
    def pid(self) -> int | None:
        """None, because the process belongs to Docker."""
        return None

    def start(self) -> None:
        """Start the server on the same ports with the same data. Return when it answers."""
        self._container.start()
        self._wait_until_it_answers()

    def stop(self) -> None:
        """Stop the server in an orderly way."""
        self._container.stop(timeout=30)

    def kill(self) -> None:
        """Kill the server (SIGKILL)."""
        self._container.kill()
        self._container.wait()

    def _wait_until_it_answers(self) -> None:
        deadline = time.monotonic() + READY_SECONDS
        port = next(iter(self.ports.values()))
        while not self._answers(self.host, port):
            self._container.reload()
            if self._container.status in {"exited", "dead"}:
                raise Misconfigured(f"The container {self._container.name} ended before it answered.")
            if time.monotonic() > deadline:
                raise Misconfigured(f"The container {self._container.name} does not answer on port {port}.")
            time.sleep(0.2)


@contextmanager
def container(
    image: str,
    ports: tuple[int, ...],
    environment: dict[str, str],
    answers: Answers,
    say: Say,
    wanted: Sequence[int] = (),
    *,
    volume: Volume | None = None,
) -> Iterator[ContainerNode | None]:
    """Run a container while the block runs. Yield None if there is no Docker, or if it fails. Then nothing is left behind.

    The first of the ``ports`` in the container shows when the server answers. ``wanted`` has their numbers on this machine, if
    these are free. Without a ``volume`` the data end with the container.
    """
    if not engine_answers():
        yield None
        return
    name = volume.name if volume else f"pmp-{secrets.token_hex(6)}"
    published = {port: _free_port(number) for port, number in zip_longest(ports, wanted[: len(ports)], fillvalue=0)}
    with ExitStack() as stack:
        try:
            box = _described(stack, image, name, published, environment)
            guard = stack.enter_context(_guarded(name, volume, say))
            if volume is not None:
                _attach(box, volume, say)
            say(f"Docker: starting {image}. The first start downloads it.")
            node = ContainerNode(_started(box), published, answers)
            guard.write(b"keep")
        except Exception as error:  # noqa: BLE001 - whatever fails here, a private server may still run
            say(f"Docker could not run {image} ({_reason(error)}). Trying a private server.")
        else:
            yield node
            return
    yield None


def _described(
    stack: ExitStack, image: str, name: str, published: Mapping[int, int], environment: dict[str, str]
) -> Any:
    """Return the container of testcontainers, not yet created."""
    from testcontainers.core.container import DockerContainer  # noqa: PLC0415 - slow

    # RabbitMQ finds its data by the host name.
    box: Any = DockerContainer(image, name=name, env=dict(environment), hostname="pmp")
    stack.callback(box.get_docker_client().client.close)
    # `with_bind_ports` accepts no address, but the ports must be open on this machine only.
    box.ports = {f"{inside}/tcp": (HOST, outside) for inside, outside in published.items()}
    return box


def _attach(box: Any, volume: Volume, say: Say) -> None:
    """Give the container its volume. Docker creates one that is missing."""
    if not volume.is_new:
        container_guard.remove(volume.name)  # a power failure leaves the last container behind
        if volume.name not in {one.name for one in box.get_docker_client().client.volumes.list()}:
            say(f"warning: This Docker has no volume {volume.name}. Messages that waited in it are not here.")
    box.with_volume_mapping(volume.name, volume.path, "rw")


def _started(box: Any) -> Container:
    from testcontainers.core.config import testcontainers_config as config  # noqa: PLC0415 - slow

    before, config.ryuk_disabled = config.ryuk_disabled, True
    try:
        return cast(Container, box.start().get_wrapped_container())
    finally:
        config.ryuk_disabled = before


@contextmanager
def _guarded(name: str, volume: Volume | None, say: Say) -> Iterator[IO[bytes]]:
    """Have the container removed when the block or this process ends. Yield the pipe to ``container_guard``."""
    with_volume = ["--with-volume"] if volume and volume.is_new else []
    guard = subprocess.Popen(  # noqa: S603 - a file of this package
        [sys.executable, "-P", container_guard.__file__, name, *with_volume],
        bufsize=0,
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        pass_fds=[volume.lock] if volume else [],
        start_new_session=True,  # Ctrl-C reaches only this process, which finishes its messages first
    )
    assert guard.stdin is not None
    try:
        yield guard.stdin
    finally:
        guard.stdin.close()
        if guard.wait() != 0:
            say(f"Docker did not remove the container. Run `docker rm --force {name}`.")


def _reason(error: Exception) -> str:
    """Return the cause of a failure in one short line. Errors of Docker's library have the words of the engine."""
    text = str(getattr(error, "explanation", None) or error)
    return textwrap.shorten(text, 200, placeholder=" …").rstrip(".") or type(error).__name__


def _engine_address() -> str:
    """Return the address that testcontainers uses. Docker Desktop and Colima name theirs in Docker's current context."""
    with suppress(ImportError, ValueError):  # the start of the container says what is wrong with the library
        from testcontainers.core.docker_client import get_docker_host  # noqa: PLC0415 - slow

        return get_docker_host() or ENGINE
    return os.environ.get("DOCKER_HOST") or ENGINE


def is_on_this_machine(address: str) -> bool:
    """Tell whether an engine runs here. The ports of another machine's containers would be open only there."""
    engine = urlsplit(address)
    return engine.scheme == "unix" or (engine.scheme in {"tcp", "http"} and engine.hostname in {"localhost", HOST})


def engine_answers() -> bool:
    """Tell whether Docker answers on this machine."""
    with suppress(ValueError):  # not an address
        return is_on_this_machine(address := _engine_address()) and _answers_ping(address)
    return False


def _answers_ping(address: str) -> bool:
    engine = urlsplit(address)
    unix = engine.scheme == "unix"
    with socket.socket(socket.AF_UNIX if unix else socket.AF_INET) as wire:
        wire.settimeout(ENGINE_SECONDS)
        try:
            wire.connect(engine.path if unix else (engine.hostname or "localhost", engine.port or 2375))
            wire.sendall(b"GET /_ping HTTP/1.0\r\nHost: docker\r\n\r\n")
            return b" 200 " in wire.recv(64)
        except OSError:
            return False


def _free_port(wanted: int) -> int:
    """Return the wanted port if it is free, or else any free port."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((HOST, wanted))
        except OSError:
            return _free_port(0)
        return int(probe.getsockname()[1])
