"""Find or start a RabbitMQ broker: the one in the environment, one in Docker, or a private node run by a shell script.

A site's broker folder keeps the password and ports between runs. It also holds either the private node's ``data`` or a
file with the name of the Docker ``volume``.
"""

import fcntl
import os
import secrets
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from frontends.local.container import Volume, is_docker_available, run_container
from frontends.local.private import Node, Say, run_private_server, write_owner_only_file
from messages.errors import Misconfigured
from messages.files import presence

IMAGE = "rabbitmq:4.2-management"  # RabbitMQ opens the data of a kept volume only if no release series is skipped
DATA_IN_IMAGE = "/var/lib/rabbitmq"
LOCK_SECONDS = 15  # after a process was killed, its broker needs a moment to stop
AMQP_PORT = 5672
MANAGEMENT_PORT = 15672
PROTOCOL_HEADER = b"AMQP\x00\x00\x09\x01"  # AMQP 0-9-1, 4.2.2 and 4.2.3
METHOD_FRAME = b"\x01"  # AMQP 0-9-1, 4.2.2 and 4.2.3
_NODE_DATA_WARNING = (
    "warning: This site has also run without Docker, and messages may still be queued there. To process them, run "
    "`PMP_PRIVATE_RABBITMQ= pmp up` until the queues are empty. Then delete {folder}/data."
)
_VOLUME_WARNING = (
    "warning: This site previously ran in Docker. Any queued messages remain in the volume {volume}. They "
    "will be processed the next time `pmp up` runs with Docker."
)


@dataclass(frozen=True)
class Broker:
    """A running RabbitMQ. Its addresses contain the login."""

    amqp_url: str
    management_url: str | None
    how: str
    """A text that says where this broker comes from."""
    node: Node | None = field(default=None, repr=False)
    keeps: bool = True
    """Whether queued messages survive until the next run."""

    @property
    def pid(self) -> int | None:
        """The process of the server, if this process started it."""
        return self.node.pid if self.node else None

    def start(self) -> None:
        """Start the broker on the same port with the same data. Block until it answers."""
        self._own_node().start()

    def stop(self) -> None:
        """Stop the broker in an orderly way."""
        self._own_node().stop()

    def kill(self) -> None:
        """Kill the broker (SIGKILL), as in a power failure."""
        self._own_node().kill()

    def _own_node(self) -> Node:
        if self.node is None:
            raise Misconfigured("This process did not start this RabbitMQ, so it cannot stop it. Unset PMP_AMQP_URL.")
        return self.node


@contextmanager
def private_rabbitmq(say: Say, *, kept: Path | None = None) -> Iterator[Broker]:
    """Provide a broker while the block runs.

    Args:
        say: receives a line about the broker.
        kept: the site's broker folder. Without it, nothing is kept for the next run. A site continues to use Docker or the
            private node, whichever it started with. If that fails, the user is told where the queued messages are.

    Raises:
        Misconfigured: no broker can run here. The text says what to do.
    """
    if url := os.environ.get("PMP_AMQP_URL"):
        description = "RabbitMQ: using the server in PMP_AMQP_URL"
        say(description)
        yield Broker(url, os.environ.get("PMP_MANAGEMENT_URL"), description)
        return
    volume = _read_volume_name(kept)
    has_node_data = kept is not None and presence.is_dir(kept / "data")
    if _should_try_docker(has_volume=bool(volume), has_node_data=has_node_data):
        with _run_in_docker(say, kept) as broker:
            if broker is not None:
                if has_node_data:
                    say(_NODE_DATA_WARNING.format(folder=kept))
                yield broker
                return
    if volume:
        say(_VOLUME_WARNING.format(volume=volume))
    with run_private_server("private-rabbitmq", say, data_dir=kept) as node:
        # ``facts`` has the values that the script printed when the server was ready.
        yield Broker(
            amqp_url=node.facts["amqp"],
            management_url=node.facts["management"],
            how=node.how,
            keeps=kept is not None,
            node=node,
        )


def _should_try_docker(*, has_volume: bool, has_node_data: bool) -> bool:
    """Prefer Docker, unless the user asks for the private node, or only that node has the site's messages."""
    is_node_forced = "PMP_PRIVATE_RABBITMQ" in os.environ  # Its value tells the script where to get RabbitMQ.
    return not is_node_forced and (has_volume or not has_node_data) and is_docker_available()


@contextmanager
def _run_in_docker(say: Say, folder: Path | None) -> Iterator[Broker | None]:
    """Provide a broker in a container while the block runs, or None if Docker cannot run it."""
    password, preferred_ports = _load_password_and_ports(folder)
    login = {"RABBITMQ_DEFAULT_USER": "guest", "RABBITMQ_DEFAULT_PASS": password}
    ports = (AMQP_PORT, MANAGEMENT_PORT)
    with ExitStack() as stack:
        volume = None if folder is None else stack.enter_context(_lock_volume(folder))
        node = stack.enter_context(
            run_container(
                IMAGE,
                ports,
                environment=login,
                is_ready=answers_amqp,
                say=say,
                preferred_ports=preferred_ports,
                volume=volume,
            )
        )
        if node is None:
            yield None
            return
        host_ports = [node.ports[port] for port in ports]
        if folder is not None:
            (folder / "ports").write_text(" ".join(map(str, host_ports)))
            if volume is not None and volume.is_new:
                (folder / "volume").write_text(volume.name)
        description = f"RabbitMQ: {IMAGE} in Docker"
        if volume:
            description += f", with its data in the volume {volume.name}"
        say(description)
        amqp_port, management_port = host_ports
        yield Broker(
            amqp_url=f"amqp://guest:{password}@{node.host}:{amqp_port}/",
            management_url=f"http://guest:{password}@{node.host}:{management_port}",
            how=description,
            keeps=volume is not None,
            node=node,
        )


def _read_volume_name(folder: Path | None) -> str:
    """Return the name of the site's volume. It is empty if the site never ran in Docker."""
    return (folder / "volume").read_text().strip() if folder and presence.is_file(folder / "volume") else ""


@contextmanager
def _lock_volume(folder: Path) -> Iterator[Volume]:
    """Provide the site's volume to this process alone. A private node takes the same lock.

    Raises:
        Misconfigured: another broker uses the folder.
    """
    deadline = time.monotonic() + LOCK_SECONDS
    with (folder / "lock").open("a") as lock:
        while not _try_lock(lock.fileno()):
            if time.monotonic() > deadline:
                raise Misconfigured(f"Another server is using {folder}. Stop it, or set PMP_AMQP_URL to its address.")
            time.sleep(0.1)
        existing_name = _read_volume_name(folder)
        name = existing_name or f"pmp-rabbitmq-{secrets.token_hex(6)}"
        yield Volume(name=name, path=DATA_IN_IMAGE, is_new=not existing_name, lock=lock.fileno())


def _try_lock(lock: int) -> bool:
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _load_password_and_ports(folder: Path | None) -> tuple[str, list[int]]:
    """Return the password and the ports of the last broker here. So clients can keep their settings.

    ``deploy/private-rabbitmq`` uses the same files.
    """
    if folder is None:
        return secrets.token_hex(16), []
    with suppress(FileExistsError):
        write_owner_only_file(folder / "password", secrets.token_hex(16))
    ports = (folder / "ports").read_text() if (folder / "ports").is_file() else ""
    return (folder / "password").read_text().strip(), [int(port) for port in ports.split()]


def answers_amqp(host: str, port: int) -> bool:
    """Return whether RabbitMQ is ready. It accepts connections last, and answers with a method frame."""
    try:
        with socket.create_connection((host, port), timeout=2) as connection:
            connection.sendall(PROTOCOL_HEADER)
            return connection.recv(1) == METHOD_FRAME
    except OSError:
        return False
