"""Run a server in Docker with testcontainers.

The testcontainers reaper (Ryuk) is disabled, because it opens a port on all addresses, and anyone who reaches that port
can have containers removed. A separate guard process removes the container instead, even if this process is killed.
"""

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

from frontends.local import container_guard
from frontends.local.private import Say
from messages.errors import Misconfigured

ENGINE = "unix:///var/run/docker.sock"
HOST = "127.0.0.1"
ENGINE_SECONDS = 2  # if Docker does not respond within this time, it counts as absent
READY_SECONDS = 90

type ReadinessProbe = Callable[[str, int], bool]
"""A readiness probe: takes a host and a port, and returns whether the server responds."""


@dataclass(frozen=True)
class Volume:
    """A volume of Docker that keeps the data of a server for its next container."""

    name: str
    path: str
    """Where the server has its data in the container."""
    is_new: bool
    lock: int
    """The descriptor of a locked file, which keeps others from using the volume. It stays open until the container is gone."""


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

    def __init__(self, container: Container, ports: Mapping[int, int], answers: ReadinessProbe) -> None:
        self._container = container
        self._is_ready = answers
        self.host = HOST
        self.ports = ports
        self._wait_until_ready()

    @property
    def pid(self) -> int | None:
        """None, because the process belongs to Docker."""
        return None

    def start(self) -> None:
        """Start the server on the same ports with the same data. Return when it answers."""
        self._container.start()
        self._wait_until_ready()

    def stop(self) -> None:
        """Stop the server in an orderly way."""
        self._container.stop(timeout=30)

    def kill(self) -> None:
        """Kill the server (SIGKILL)."""
        self._container.kill()
        self._container.wait()

    def _wait_until_ready(self) -> None:
        deadline = time.monotonic() + READY_SECONDS
        port = next(iter(self.ports.values()))
        while not self._is_ready(self.host, port):
            self._container.reload()
            if self._container.status in {"exited", "dead"}:
                raise Misconfigured(f"The container {self._container.name} exited before it was ready.")
            if time.monotonic() > deadline:
                raise Misconfigured(f"The container {self._container.name} is not responding on port {port}.")
            time.sleep(0.2)


@contextmanager
def run_container(
    image: str,
    ports: tuple[int, ...],
    environment: dict[str, str],
    is_ready: ReadinessProbe,
    say: Say,
    preferred_ports: Sequence[int] = (),
    *,
    volume: Volume | None = None,
) -> Iterator[ContainerNode | None]:
    """Run a container while the block runs. Yield None, and leave nothing behind, if Docker is absent or fails.

    ``ports`` are the ports inside the container, and the first one is probed for readiness. The preferred host ports
    are used if they are free. Without a ``volume``, the data is lost when the container ends.
    """
    if not is_docker_available():
        yield None
        return
    name = volume.name if volume else f"pmp-{secrets.token_hex(6)}"
    port_pairs = zip_longest(ports, preferred_ports[: len(ports)], fillvalue=0)  # 0 asks for any free port
    port_mapping = {port: _choose_port(preferred) for port, preferred in port_pairs}
    with ExitStack() as stack:
        try:
            test_container = _configure_container(stack, image, name, port_mapping, environment)
            guard = stack.enter_context(_run_cleanup_guard(name, volume, say))
            if volume is not None:
                _attach_volume(test_container, volume, say)
            say(f"Docker: starting {image}. The image is downloaded on first use.")
            node = ContainerNode(_start_without_reaper(test_container), ports=port_mapping, answers=is_ready)
            guard.write(b"keep")  # the server started, so the guard must not delete a new volume
        except Exception as error:  # noqa: BLE001 - whatever fails here, a private server may still run
            say(f"Docker could not run {image} ({_summarize_error(error)}). Trying a local server instead.")
        else:
            yield node
            return
    yield None


def _configure_container(
    stack: ExitStack, image: str, name: str, port_mapping: Mapping[int, int], environment: dict[str, str]
) -> Any:
    """Return the container of testcontainers, not yet created."""
    from testcontainers.core.container import DockerContainer  # noqa: PLC0415 - slow

    # RabbitMQ finds its data by the host name.
    test_container: Any = DockerContainer(image, name=name, env=dict(environment), hostname="pmp")
    stack.callback(test_container.get_docker_client().client.close)
    # `with_bind_ports` accepts no address, but the ports must be open on this machine only.
    test_container.ports = {
        f"{container_port}/tcp": (HOST, host_port) for container_port, host_port in port_mapping.items()
    }
    return test_container


def _attach_volume(test_container: Any, volume: Volume, say: Say) -> None:
    """Give the container its volume. Docker creates one that is missing."""
    if not volume.is_new:
        container_guard.remove(volume.name)  # a power failure leaves the last container behind
        if volume.name not in {existing.name for existing in test_container.get_docker_client().client.volumes.list()}:
            say(
                f"warning: The Docker volume {volume.name} was not found. Any messages that "
                "were queued in it are unavailable."
            )
    test_container.with_volume_mapping(volume.name, volume.path, "rw")


def _start_without_reaper(test_container: Any) -> Container:
    from testcontainers.core.config import testcontainers_config as config  # noqa: PLC0415 - slow

    was_disabled = config.ryuk_disabled
    config.ryuk_disabled = True
    try:
        return cast(Container, test_container.start().get_wrapped_container())
    finally:
        config.ryuk_disabled = was_disabled


@contextmanager
def _run_cleanup_guard(name: str, volume: Volume | None, say: Say) -> Iterator[IO[bytes]]:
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


def _summarize_error(error: Exception) -> str:
    """Return the cause of a failure in one short line. The Docker library puts the engine's own message in ``explanation``."""
    text = str(getattr(error, "explanation", None) or error)
    return textwrap.shorten(text, 200, placeholder=" …").rstrip(".") or type(error).__name__


def _engine_address() -> str:
    """Return the address that testcontainers uses. Docker Desktop and Colima name theirs in Docker's current context."""
    with suppress(ImportError, ValueError):  # the start of the container says what is wrong with the library
        from testcontainers.core.docker_client import get_docker_host  # noqa: PLC0415 - slow

        return get_docker_host() or ENGINE
    return os.environ.get("DOCKER_HOST") or ENGINE


def is_on_this_machine(address: str) -> bool:
    """Return whether an engine runs here. The ports of another machine's containers would be open only there."""
    engine = urlsplit(address)
    return engine.scheme == "unix" or (engine.scheme in {"tcp", "http"} and engine.hostname in {"localhost", HOST})


def is_docker_available() -> bool:
    """Return whether Docker answers on this machine."""
    with suppress(ValueError):  # not an address
        address = _engine_address()
        return is_on_this_machine(address) and _answers_ping(address)
    return False


def _answers_ping(address: str) -> bool:
    engine = urlsplit(address)
    is_unix_socket = engine.scheme == "unix"
    with socket.socket(socket.AF_UNIX if is_unix_socket else socket.AF_INET) as connection:
        connection.settimeout(ENGINE_SECONDS)
        try:
            connection.connect(engine.path if is_unix_socket else (engine.hostname or "localhost", engine.port or 2375))
            connection.sendall(b"GET /_ping HTTP/1.0\r\nHost: docker\r\n\r\n")
            return b" 200 " in connection.recv(64)
        except OSError:
            return False


def _choose_port(preferred: int) -> int:
    """Return the wanted port if it is free, or else any free port."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((HOST, preferred))
        except OSError:
            return _choose_port(0)
        return int(probe.getsockname()[1])
