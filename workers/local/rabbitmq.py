"""Find or start a RabbitMQ: the one of the settings, or one in Docker, or a private node."""

from __future__ import annotations

import fcntl
import os
import secrets
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from messages.errors import Misconfigured
from workers.local.container import Volume, container, engine_answers
from workers.local.private import Node, Say, private_node, write_private

IMAGE = "rabbitmq:4.2-management"  # RabbitMQ opens the data of a kept volume only if no release series is skipped
DATA_IN_IMAGE = "/var/lib/rabbitmq"
LOCK_SECONDS = 15  # after a process was killed, its broker needs a moment to stop
AMQP_PORT, MANAGEMENT_PORT = 5672, 15672
PROTOCOL_HEADER, METHOD_FRAME = b"AMQP\x00\x00\x09\x01", b"\x01"  # AMQP 0-9-1, 4.2.2 and 4.2.3


@dataclass(frozen=True)
class Broker:
    """A running RabbitMQ. Its addresses contain the login."""

    amqp_url: str
    management_url: str | None
    how: str
    """A text that says where this broker comes from."""
    node: Node | None = field(default=None, repr=False)
    keeps: bool = True
    """Whether the next broker has the same messages in its queues."""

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
        kept: the folder with the data of a private node, or the name of Docker's volume. Without it nothing is kept.
            A site stays with the way in which it began. If that way fails, ``say`` tells where its messages wait.

    Raises:
        Misconfigured: no broker can run here. The text says what to do.
    """
    if url := os.environ.get("PMP_AMQP_URL"):
        how = "RabbitMQ: the one in PMP_AMQP_URL"
        say(how)
        yield Broker(url, os.environ.get("PMP_MANAGEMENT_URL"), how)
        return
    volume = _volume_name(kept)
    has_node_data = kept is not None and (kept / "data").is_dir()
    # The variable tells the script of the private node which way to use.
    if "PMP_PRIVATE_RABBITMQ" not in os.environ and (volume or not has_node_data) and engine_answers():
        with _in_docker(say, kept) as broker:
            if broker is not None:
                if has_node_data:
                    say(
                        "warning: This site also ran without Docker, and messages may still wait there. To handle them, "
                        f"run `PMP_PRIVATE_RABBITMQ= pmp up` until the queues are empty. Then delete {kept}/data."
                    )
                yield broker
                return
    if volume:
        say(
            f"warning: This site ran in Docker before. Messages that still waited stay in the volume {volume}. "
            "They are handled when `pmp up` runs with Docker again."
        )
    with private_node("private-rabbitmq", say, kept=kept) as node:
        yield Broker(node.facts["amqp"], node.facts["management"], node.how, keeps=kept is not None, node=node)


@contextmanager
def _in_docker(say: Say, kept: Path | None) -> Iterator[Broker | None]:
    """Provide a broker in a container while the block runs, or None if Docker cannot run it."""
    password, wanted = _same_as_before(kept)
    login = {"RABBITMQ_DEFAULT_USER": "guest", "RABBITMQ_DEFAULT_PASS": password}
    ports = (AMQP_PORT, MANAGEMENT_PORT)
    with ExitStack() as stack:
        volume = None if kept is None else stack.enter_context(_locked_volume(kept))
        box = stack.enter_context(container(IMAGE, ports, login, answers_amqp, say, wanted, volume=volume))
        if box is None:
            yield None
            return
        numbers = [box.ports[port] for port in ports]
        if kept is not None:
            (kept / "ports").write_text(" ".join(map(str, numbers)))
            if volume is not None and volume.is_new:
                (kept / "volume").write_text(volume.name)
        how = f"RabbitMQ: {IMAGE} in Docker" + (f", with its data in the volume {volume.name}" if volume else "")
        say(how)
        places = [f"guest:{password}@{box.host}:{number}" for number in numbers]
        yield Broker(f"amqp://{places[0]}/", f"http://{places[1]}", how, keeps=volume is not None, node=box)


def _volume_name(kept: Path | None) -> str:
    """Return the name of the site's volume. It is empty if the site never ran in Docker."""
    return (kept / "volume").read_text().strip() if kept is not None and (kept / "volume").is_file() else ""


@contextmanager
def _locked_volume(kept: Path) -> Iterator[Volume]:
    """Provide the site's volume to this process alone. A private node takes the same lock.

    Raises:
        Misconfigured: another broker uses the folder.
    """
    deadline = time.monotonic() + LOCK_SECONDS
    with (kept / "lock").open("a") as lock:
        while not _takes(lock.fileno()):
            if time.monotonic() > deadline:
                raise Misconfigured(f"Another server uses {kept}. Stop it, or set PMP_AMQP_URL to its address.")
            time.sleep(0.1)
        known = _volume_name(kept)
        yield Volume(known or f"pmp-rabbitmq-{secrets.token_hex(6)}", DATA_IN_IMAGE, not known, lock.fileno())


def _takes(lock: int) -> bool:
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _same_as_before(kept: Path | None) -> tuple[str, list[int]]:
    """Return the password and the ports of the last broker here. So clients can keep their settings.

    ``deploy/private-rabbitmq`` uses the same files.
    """
    if kept is None:
        return secrets.token_hex(16), []
    with suppress(FileExistsError):
        write_private(kept / "password", secrets.token_hex(16))
    ports = (kept / "ports").read_text() if (kept / "ports").is_file() else ""
    return (kept / "password").read_text().strip(), [int(port) for port in ports.split()]


def answers_amqp(host: str, port: int) -> bool:
    """Tell whether RabbitMQ is ready. It accepts connections last, and answers with a method frame."""
    try:
        with socket.create_connection((host, port), timeout=2) as wire:
            wire.sendall(PROTOCOL_HEADER)
            return wire.recv(1) == METHOD_FRAME
    except OSError:
        return False
