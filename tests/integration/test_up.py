"""``pmp up`` as an operator has it: one command, a private broker, commands from another terminal, and an end without remains."""

import asyncio
import base64
import gzip
import http.client
import json
import os
import pty
import re
import signal
import socket
import stat
import subprocess
from collections.abc import Mapping
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import urlsplit

import aio_pika
import pytest
from aio_pika.abc import AbstractChannel, AbstractQueue

from tests.helpers.servers import processes_of, wait_until
from tests.helpers.sftp import Clients
from tests.integration.local_site import END_SECONDS, PMP, SAMPLE, environment, pmp, running


@pytest.fixture(autouse=True)
def _no_docker(monkeypatch, tmp_path):
    """Use the private node. In Docker each site would leave a volume behind."""
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")


def own_addresses():
    """Return free addresses that no other site takes meanwhile: not the usual ports, and none that the system hands out."""
    ports = (port for port in range(20_000 + os.getpid() % 1000 * 10, 32_000) if is_free(port))
    roles = ("PORTAL", "ENTRANCE", "SFTP", "CONSOLE", "HEALTH")
    return {f"PMP_{role}_LISTEN": f"127.0.0.1:{next(ports)}" for role in roles}


def is_free(port):
    with suppress(OSError), socket.create_server(("127.0.0.1", port)):
        return True
    return False


def measured_queues(addresses):
    """Return the queues whose length is in the metrics."""
    with closing(http.client.HTTPConnection(addresses["PMP_HEALTH_LISTEN"], timeout=10)) as connection:
        connection.request("GET", "/metrics")
        return set(re.findall(r'pmp_queue_messages\{queue="(.+?)"', connection.getresponse().read().decode()))


@pytest.mark.release
@pytest.mark.server
def test_an_operator_works_beside_it_ends_it_and_starts_it_again(tmp_path: Path) -> None:
    """A gzipped file is taken, status and doctor answer, and nothing that was started outlives Ctrl-C.

    Two processes cannot use one folder. A message that RabbitMQ confirmed is found by the next one. The broker also ends if its
    process is killed. ``test_broker_restarted`` checks what it keeps then.
    """
    addresses = own_addresses()
    file = tmp_path / "week.dat.gz"
    file.write_bytes(gzip.compress(SAMPLE.read_bytes()))
    with running(tmp_path, **addresses) as (process, variables):
        code, out = pmp(tmp_path, {}, "submit", str(file), "--json")
        answer = json.loads(out)
        assert (code, answer["status"], answer["result"]["pharmacies"][0]["stored"]) == (0, "accepted", 3)
        plain = json.loads(pmp(tmp_path, variables, "submit", str(SAMPLE), "--json")[1])
        assert plain["result"] == answer["result"]
        assert pmp(tmp_path, {}, "doctor")[0] == 0
        clients = Clients(tmp_path, urlsplit(variables["SFTP_URL"]).port)
        clients.trust_server(".local/sftp-host-key")
        with clients.paramiko(variables["RABBITMQ_USER"], variables["RABBITMQ_PASSWORD"]) as sftp:
            sftp.put(SAMPLE, "CT/sample.dat")
        wait_until(
            lambda: '"upload-' in pmp(tmp_path, {}, "messages", "--state", "done", "--json")[1], "the upload is handled"
        )
        assert "EXAMPLE OPIOID" in pmp(tmp_path, {}, "drugs", "list")[1]
        key = f"{variables['SEALING_KEY_ID']} {variables['SEALING_PUBLIC_KEY']}\n"
        assert pmp(tmp_path, {}, "keys", "public") == (0, key)
        assert published_by_http(tmp_path, variables, "ticket.opened", "m1") == {"routed": True}
        wait_until(lambda: '"done"' in pmp(tmp_path, variables, "trace", "m1", "--json")[1], "the ticket is there")
        url = variables["PMP_AMQP_URL"]
        for wrong in (url.replace(variables["RABBITMQ_PASSWORD"], "guest"), f"{url}no-such-vhost"):
            assert pmp(tmp_path, {"PMP_AMQP_URL": wrong}, "submit", str(SAMPLE))[0] == 78
        code, out = pmp(tmp_path, {}, "status", "--json")
        queues = json.loads(out)["queues"]
        assert (code, {queue["consumers"] for queue in queues}) == (0, {1})
        wait_until(lambda: measured_queues(addresses) == {queue["name"] for queue in queues}, "all queues are measured")
        assert pmp(tmp_path, variables, "reconcile")[0] == 0
        asyncio.run(publish_to_queue(variables["PMP_AMQP_URL"], b"before Ctrl-C"))
        assert pmp(tmp_path, {}, "up")[0] == 78
        process.send_signal(signal.SIGINT)
        assert process.wait(END_SECONDS) == 0
    assert_nothing_is_left(tmp_path)
    assert stat.S_IMODE((tmp_path / ".local" / "rabbitmq").stat().st_mode) == 0o700
    assert not (tmp_path / ".local" / "env").exists()
    former = variables
    with running(tmp_path, **addresses) as (process, variables):
        assert variables == former, "clients need not be set anew"
        assert asyncio.run(read_from_queue(variables["PMP_AMQP_URL"])) == b"before Ctrl-C"
        process.kill()
    assert_nothing_runs(tmp_path)


@pytest.mark.release
@pytest.mark.server
def test_a_terminal_shows_the_summary_without_routine_log_lines(tmp_path):
    """The file is stored by the child process, which must be as quiet as its parent."""
    screen, terminal = pty.openpty()
    variables = environment(tmp_path, **own_addresses())
    with subprocess.Popen([*PMP, "up"], stdout=terminal, stderr=terminal, cwd=tmp_path, env=variables) as process:
        os.close(terminal)
        shown = b""
        try:
            while b"Ready." not in shown:
                shown += os.read(screen, 4096)
            assert pmp(tmp_path, {}, "submit", str(SAMPLE))[0] == 0
            process.send_signal(signal.SIGINT)
            assert process.wait(END_SECONDS) == 0
            with suppress(OSError):  # On Linux, reading fails when the last process has closed the terminal.
                while more := os.read(screen, 4096):
                    shown += more
        finally:
            process.kill()
            os.close(screen)
    assert b"prescriber@example.org" in shown
    assert b'"level": "info"' not in shown


def published_by_http(folder: Path, variables: Mapping[str, str], kind: str, message_id: str) -> object:
    """A message made in a portal without AMQP, of nothing but what ``pmp kinds show`` says."""
    shown = json.loads(pmp(folder, {}, "kinds", "show", kind, "--json")[1])
    properties = {one["name"]: one["value"] for one in shown["properties"] if one["required"]}
    there = urlsplit(variables["PMP_MANAGEMENT_URL"])
    own = {"message_id": message_id, "user_id": there.username, "delivery_mode": 2}
    given = {name: properties[name] for name in ("type", "content_type")} | own
    body = {"properties": given, "routing_key": properties["routing key"], "payload": json.dumps(shown["sample"])}
    login = base64.b64encode(f"{there.username}:{there.password}".encode()).decode()
    with closing(http.client.HTTPConnection(there.hostname or "", there.port)) as connection:
        connection.request(
            "POST", f"/api/exchanges/%2F/{properties['exchange']}/publish",
            json.dumps(body | {"payload_encoding": "string"}), {"Authorization": f"Basic {login}"},
        )  # fmt: skip
        return json.loads(connection.getresponse().read())


async def publish_to_queue(url: str, body: bytes) -> None:
    async with await aio_pika.connect(url) as connection, connection.channel() as channel:
        await no_workers_queue(channel)
        persistent = aio_pika.Message(body, delivery_mode=aio_pika.DeliveryMode.PERSISTENT)
        await channel.default_exchange.publish(persistent, "left")


async def read_from_queue(url: str) -> bytes:
    async with await aio_pika.connect(url) as connection, connection.channel() as channel:
        message = await (await no_workers_queue(channel)).get(timeout=10, no_ack=True)
        assert message is not None
        return message.body


async def no_workers_queue(channel: AbstractChannel) -> AbstractQueue:
    """What is published to it is still there when the workers end."""
    return await channel.declare_queue("left", durable=True, arguments={"x-queue-type": "quorum"})


def assert_nothing_is_left(folder: Path) -> None:
    """No process and no folder of a broker."""
    assert_nothing_runs(folder)
    wait_until(lambda: not any(folder.glob("pmp-rabbitmq-*")), "no folder is left of it")


def assert_nothing_runs(folder: Path) -> None:
    wait_until(lambda: not processes_of(folder), "nothing of it runs")
