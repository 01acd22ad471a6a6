"""Private servers keep their data over a restart, and end with the process that started them."""

import os
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import aio_pika
import asyncpg
import pytest

from frontends.local import private
from frontends.local.rabbitmq import Broker, answers_amqp, private_rabbitmq
from messages.errors import Misconfigured
from tests.helpers.postgres import answers_postgres, postgres_server
from tests.helpers.servers import ask_management, processes_of, wait_until

ROOT = Path(__file__).parents[2]

HOLD = """
import sys
from {module} import {find}
with {find}(lambda line: None) as server:
    print(server.node.facts.get("amqp") or server.node.facts["url"], server.node.pid, flush=True)
    sys.stdin.read()
"""
ENDS = [  # test_up interrupts the parent of a broker
    ("tests.helpers.servers", "local_rabbitmq", answers_amqp, signal.SIGKILL),
    ("tests.helpers.postgres", "postgres_server", answers_postgres, signal.SIGKILL),
    ("tests.helpers.postgres", "postgres_server", answers_postgres, signal.SIGINT),
]
Answers = Callable[[str, int], bool]


async def test_the_broker_takes_a_message(amqp_url: str) -> None:
    """A published message comes back, on a vhost that is the test's own."""
    async with await aio_pika.connect(amqp_url) as connection, connection.channel() as channel:
        queue = await channel.declare_queue("q", durable=True, arguments={"x-queue-type": "quorum"})
        await channel.default_exchange.publish(aio_pika.Message(b"hello"), "q")
        async with queue.iterator(timeout=10) as arrived:
            assert (await anext(arrived)).body == b"hello"


def test_management_answers(rabbitmq: Broker) -> None:
    """The management API is there, for the doctor."""
    assert b"rabbitmq_version" in ask_management(rabbitmq, "GET", "/api/overview")


async def test_a_private_postgres_keeps_its_data_over_a_stop_and_a_kill(say: private.Say) -> None:
    """What was committed is there after a stop and after a SIGKILL."""
    with postgres_server(say) as postgres:
        await run_sql(postgres.url, "CREATE TABLE kept (id integer)")
        server = postgres.started_here()
        for end in (server.stop, server.kill):
            end()
            assert not answers_postgres(*address_of(postgres.url))
            server.start()
            await run_sql(postgres.url, "SELECT id FROM kept")


@pytest.mark.parametrize(("module", "find", "answers", "signal_number"), ENDS)
def test_a_server_ends_with_its_parent(
    module: str,
    find: str,
    answers: Answers,
    signal_number: signal.Signals,
    rabbitmq: Broker,
    no_addresses: None,
    open_folder: Path,
) -> None:
    """Killed or interrupted, the parent takes the server, its helpers and its folder with it.

    It runs beside the broker of the test run, and its end leaves that one alone.
    """
    parent = subprocess.Popen(
        [sys.executable, "-c", HOLD.format(module=module, find=find)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        cwd=ROOT,
        env=os.environ | {"TMPDIR": str(open_folder)},
    )
    with parent:
        assert parent.stdout is not None
        url = parent.stdout.readline().split()[0]
        assert answers(*address_of(url))
        assert address_of(url) != address_of(rabbitmq.amqp_url)
        parent.send_signal(signal_number)
    wait_until(lambda: not list(open_folder.iterdir()) and not processes_of(open_folder), "nothing is left of it")
    assert not answers(*address_of(url))
    assert answers_amqp(*address_of(rabbitmq.amqp_url))


def test_a_named_server_is_taken_as_it_is(monkeypatch: pytest.MonkeyPatch) -> None:
    """An address in the environment wins. The tests cannot stop such a server."""
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://broker.example.org/")
    said: list[str] = []
    with private_rabbitmq(said.append) as broker:
        assert broker.amqp_url == "amqp://broker.example.org/"
        assert said == ["RabbitMQ: using the server in PMP_AMQP_URL"]
        with pytest.raises(Misconfigured, match="cannot stop it"):
            broker.stop()


def test_without_its_script_a_private_server_is_refused_in_a_sentence(
    monkeypatch: pytest.MonkeyPatch, no_addresses: None, tmp_path: Path
) -> None:
    """The installation is damaged."""
    monkeypatch.setattr(private, "SCRIPTS", tmp_path)
    with (
        pytest.raises(Misconfigured, match="Run from a source checkout"),
        private.run_private_server("private-rabbitmq", print),
    ):
        pass


@pytest.fixture
def open_folder() -> Iterator[Path]:
    """A folder that a user without rights can reach, as PostgreSQL must when root starts it."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        Path(folder).chmod(0o755)
        yield Path(folder)


@pytest.fixture
def no_addresses(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The environment names no server."""
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")
    monkeypatch.delenv("PMP_AMQP_URL", raising=False)
    monkeypatch.delenv("PMP_TEST_POSTGRES_URL", raising=False)


async def run_sql(url: str, statement: str) -> None:
    connection = await asyncpg.connect(url)
    try:
        await connection.execute(statement)
    finally:
        await connection.close()


def address_of(url: str) -> tuple[str, int]:
    found = re.search(r"@([\w.]+):(\d+)", url)
    assert found is not None
    return found[1], int(found[2])
