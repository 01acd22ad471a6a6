"""Share servers between tests, wait for conditions, and find running processes."""

import asyncio
import base64
import fcntl
import json
import os
import pickle
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, AsyncExitStack, ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from subprocess import PIPE, STDOUT
from typing import Any
from unittest.mock import patch
from urllib.parse import urlsplit, urlunsplit

from tenacity import retry, retry_if_exception, stop_after_delay, wait_fixed

from frontends.local.private import Node, Say
from frontends.local.rabbitmq import Broker, private_rabbitmq
from messages.errors import Misconfigured
from tests.helpers.postgres import Database, own_database

RIGHTS_OF_A_WORKER = {
    "configure": r"^pmp\.doctor\.",  # queues for test messages of the doctor
    "write": r"^(pmp\.inbound$|pmp\.events$|amq\.default$|pmp\.doctor\.)",  # answers use the default exchange
    "read": r"^pmp\.",
}
"""The least permissions that a broker user of the workers needs."""


@contextmanager
def shared_server[Server: (Broker, Database)](
    folder: Path, name: str, started: AbstractContextManager[Server]
) -> Iterator[Server]:
    """Provide one server to all processes of a test run.

    The first process starts it. At the end it waits until no other process uses the server, and stops it.
    """
    address = folder / name
    with ExitStack() as stack:
        users = stack.enter_context((folder / f"{name}.users").open("a"))
        fcntl.flock(users, fcntl.LOCK_SH)
        with (folder / f"{name}.start").open("a") as start:
            fcntl.flock(start, fcntl.LOCK_EX)
            if address.exists():
                server: Server = pickle.loads(address.read_bytes())
            else:
                server = stack.enter_context(started)
                address.write_bytes(pickle.dumps(replace(server, node=None)))
                stack.callback(address.unlink)
                stack.callback(fcntl.flock, users, fcntl.LOCK_EX)
        yield server


@contextmanager
def announced_rabbitmq(say: Say) -> Iterator[Broker]:
    """Provide a broker whose management API is ready, and print its version."""
    with private_rabbitmq(say) as broker:
        overview = json.loads(ask_management(broker, "GET", "/api/overview"))
        say(f"RabbitMQ version: {overview['rabbitmq_version']}")
        yield broker


@contextmanager
def fresh_vhost(broker: Broker) -> Iterator[str]:
    """Provide the AMQP address of a new vhost while the block runs."""
    name = f"test-{uuid.uuid4().hex[:12]}"
    parts = urlsplit(broker.amqp_url)
    ask_management(broker, "PUT", f"/api/vhosts/{name}")
    try:
        rights = b'{"configure": ".*", "write": ".*", "read": ".*"}'
        ask_management(broker, "PUT", f"/api/permissions/{name}/{parts.username}", rights)
        yield urlunsplit(parts._replace(path=f"/{name}"))
    finally:
        ask_management(broker, "DELETE", f"/api/vhosts/{name}")


@contextmanager
def local_rabbitmq(say: Say) -> Iterator[Broker]:
    """Provide a broker whose process and files a test can reach, even on a machine that has Docker."""
    with ExitStack() as stack:
        with patch.dict(os.environ, PMP_PRIVATE_RABBITMQ=os.environ.get("PMP_PRIVATE_RABBITMQ", "")):
            broker = stack.enter_context(private_rabbitmq(say))
        yield broker


def variables_of(node: Node) -> dict[str, str]:
    """Return the environment of a server that this process has started."""
    pairs = Path(f"/proc/{node.pid}/environ").read_text().split("\0")
    return dict(pair.split("=", 1) for pair in pairs if "=" in pair)


async def rabbitmqctl(node: Node, *argv: str) -> None:
    """Run a command on a broker that this process has started. The broker's own variables name its node and its programs."""
    variables = variables_of(node) | {"ERL_AFLAGS": ""}
    program = Path(variables["ERL_LIBS"].split(":")[0]).parent / "sbin" / "rabbitmqctl"
    process = await asyncio.create_subprocess_exec(program, *argv, env=variables, stdout=PIPE, stderr=STDOUT)
    said, _ = await process.communicate()
    assert process.returncode == 0, said.decode()


def _is_server_error(error: BaseException) -> bool:
    if not isinstance(error, urllib.error.HTTPError) or error.code < 500:
        return False
    error.close()
    return True


# RabbitMQ 4 accepts connections a few seconds before its management API works.
@retry(retry=retry_if_exception(_is_server_error), wait=wait_fixed(0.2), stop=stop_after_delay(30), reraise=True)
def ask_management(broker: Broker, method: str, path: str, body: bytes | None = None) -> bytes:
    """Return the answer of the management API. A refusal raises an error."""
    if broker.management_url is None:
        raise Misconfigured("Tests need RabbitMQ's management API: set PMP_MANAGEMENT_URL besides PMP_AMQP_URL.")
    parts = urlsplit(broker.management_url)
    request = urllib.request.Request(
        f"{parts.scheme}://{parts.hostname}:{parts.port}{path}",
        data=body,
        method=method,
        headers={
            "Authorization": "Basic " + base64.b64encode(f"{parts.username}:{parts.password}".encode()).decode(),
            "Content-Type": "application/json",
        },
    )
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))  # as the workers' own client does
    with without_proxy.open(request, timeout=30) as answer:
        return bytes(answer.read())


@contextmanager
def fresh_database(server: Database, *, empty: bool = False) -> Iterator[str]:
    """Provide the address of a new database while the block runs. It has all tables, or none if it is ``empty``."""
    name, template = f"test_{uuid.uuid4().hex[:12]}", "template1" if empty else server.template
    with asyncio.Runner() as runner:
        database = AsyncExitStack()
        url = runner.run(database.enter_async_context(own_database(server.url, name, template=template)))
        try:
            yield url
        finally:
            runner.run(database.aclose())


def wait_until(condition: Callable[[], bool], what: str, *, seconds: float = 90) -> None:
    """Return when the condition is true. Fail with the text ``what`` after the time limit. It blocks the event loop."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(0.02)


def processes_of(folder: Path) -> list[str]:
    """Return the commands of all processes that use this folder."""
    return [command for process in Path("/proc").iterdir() if (command := _command_in(process, str(folder)))]


def _command_in(process: Path, folder: str) -> str:
    if not process.name.isdigit() or int(process.name) == os.getpid():
        return ""
    try:
        command = (process / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
        environment = (process / "environ").read_bytes().decode(errors="replace")
    except OSError:
        return ""  # it has ended, or it belongs to another user
    return command if folder in command or folder in environment else ""


def time_passes(seconds: float) -> None:
    """Move the clock of the running loop forward. Time limits that end before then expire now."""
    loop, left_at = asyncio.get_running_loop(), time.monotonic()
    arrived_at = loop.time() + seconds
    loop.time = lambda: arrived_at + time.monotonic() - left_at  # type: ignore[method-assign]


async def patience_ends(waiting: asyncio.Task[Any], *, limit_seconds: float) -> None:
    """Move the clock forward until the task gives up."""
    while not waiting.done():
        time_passes(limit_seconds)
        await asyncio.sleep(0)
