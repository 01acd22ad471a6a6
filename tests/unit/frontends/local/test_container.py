"""The real testcontainers starts RabbitMQ and PostgreSQL on a stand-in for Docker's engine.

Ports, variables and folders are those of docker-library/rabbitmq and docker-library/postgres.
"""

import hashlib
import json
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path
from socketserver import BaseRequestHandler, TCPServer
from types import SimpleNamespace

import pytest
from testcontainers.core.config import testcontainers_config

from frontends.local import container, rabbitmq
from frontends.local.rabbitmq import private_rabbitmq
from messages.errors import Misconfigured
from tests.helpers import postgres
from tests.helpers.docker_engine import docker_engine, host_port, serving
from tests.helpers.servers import wait_until

pytestmark = pytest.mark.long

PRIVATE = "a private server"


def first_byte_only(request):
    """Run a server that sends the first byte of the real one's answer."""
    inside, first = (5672, b"\x01") if request["Image"].startswith("rabbitmq") else (5432, b"R")

    class Server(TCPServer):
        allow_reuse_address = True

    class Handler(BaseRequestHandler):
        def handle(self):
            with suppress(OSError):
                self.request.recv(100)
                self.request.sendall(first)

    return serving(Server(("127.0.0.1", host_port(request, inside)), Handler))


@pytest.fixture
def engine(monkeypatch, tmp_path):
    """An engine that DOCKER_HOST names. The private servers only pretend."""

    @contextmanager
    def private_node(_script, _say, *, data_dir=None):
        if data_dir:
            (data_dir / "data").mkdir(parents=True, exist_ok=True)
        yield SimpleNamespace(facts={"amqp": "", "management": "", "url": ""}, how=PRIVATE)

    for name in ("PMP_AMQP_URL", "PMP_PRIVATE_RABBITMQ", "PMP_TEST_POSTGRES_URL", "PMP_PRIVATE_POSTGRES"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(rabbitmq, "run_private_server", private_node)
    monkeypatch.setattr(postgres, "run_private_server", private_node)
    monkeypatch.setattr(container, "ENGINE", f"unix://{tmp_path}/none")
    monkeypatch.setattr(testcontainers_config, "tc_properties", {})
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    with docker_engine(first_byte_only) as running:
        monkeypatch.setenv("DOCKER_HOST", running.address)
        yield running


def run_once(kept):
    """Start and stop a broker. Return where it ran, and the warnings."""
    said = []
    with private_rabbitmq(said.append, kept=kept) as broker:
        return broker.how, [line for line in said if line.startswith("warning")]


def test_rabbitmq_is_the_only_container_and_is_open_on_this_machine_only(engine):
    with private_rabbitmq([].append) as broker:
        (request,) = engine.created  # no reaper
        bindings = request["HostConfig"]["PortBindings"]
        assert {port: [one["HostIp"] for one in bound] for port, bound in bindings.items()} == {
            "5672/tcp": ["127.0.0.1"],
            "15672/tcp": ["127.0.0.1"],
        }
        assert not request["HostConfig"].get("PublishAllPorts")
        assert request["Image"].endswith("-management")
        values = dict(one.split("=") for one in request["Env"])
        login = f"{values['RABBITMQ_DEFAULT_USER']}:{values['RABBITMQ_DEFAULT_PASS']}"
        assert broker.amqp_url == f"amqp://{login}@127.0.0.1:{host_port(request, 5672)}/"
        assert broker.management_url == f"http://{login}@127.0.0.1:{host_port(request, 15672)}"
        for end in (broker.stop, broker.kill):
            end()
            assert not rabbitmq.answers_amqp("127.0.0.1", host_port(request, 5672))
            broker.start()
    assert (engine.containers, engine.volumes) == ({}, set())


def test_postgresql_is_open_on_this_machine_only(engine):
    with postgres.postgres_server([].append) as server:
        (request,) = engine.created
        port = host_port(request, 5432)
        assert request["HostConfig"]["PortBindings"] == {"5432/tcp": [{"HostIp": "127.0.0.1", "HostPort": str(port)}]}
        assert {"POSTGRES_USER=pmp", "POSTGRES_HOST_AUTH_METHOD=trust"} <= set(request["Env"])
        assert server.url == f"postgresql://pmp@127.0.0.1:{port}/postgres"
    engine.fault = "exit"
    with postgres.postgres_server([].append) as server:
        assert (server.how, engine.containers) == (PRIVATE, {})


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        ("library", "testcontainers"),
        ("pull", "rate limit"),
        ("pull_stream", "No such image"),
        ("create", "no space"),
        ("start", "already allocated"),
        ("exit", "exited"),
        ("silence", "is not responding"),
    ],
)
def test_any_failure_leaves_nothing_and_leads_to_the_private_node(engine, monkeypatch, tmp_path, fault, cause):
    engine.fault, said = fault, []
    monkeypatch.setattr(container, "READY_SECONDS", 0)
    if fault == "library":
        for module in ("container", "docker_client"):
            monkeypatch.setitem(sys.modules, f"testcontainers.core.{module}", None)
    with private_rabbitmq(said.append, kept=tmp_path) as broker:
        assert (broker.how, engine.containers, engine.volumes) == (PRIVATE, {}, set())
    assert cause in said[-1]
    assert "\n" not in said[-1]
    assert not (tmp_path / "volume").exists()


def test_an_error_of_the_caller_is_no_failure_of_docker_and_a_container_that_stays_is_named(engine):
    engine.fault, said = "remove", []
    with pytest.raises(KeyError), private_rabbitmq(said.append):
        raise KeyError
    (name,) = engine.containers
    assert f"docker rm --force {name}" in said[-1]


def test_a_site_keeps_its_volume_and_says_where_messages_wait(engine, tmp_path):
    how, warnings = run_once(tmp_path)
    (volume,) = engine.volumes
    assert (volume in how, warnings) == (True, [])
    assert engine.created[0]["HostConfig"]["Binds"] == [f"{volume}:/var/lib/rabbitmq:rw"]

    engine.containers[volume] = engine.created[0]  # left by a power failure
    assert run_once(tmp_path) == (how, [])
    assert engine.created[1] == engine.created[0]
    assert engine.created[0]["Hostname"]

    engine.fault = "start"
    elsewhere, (warning,) = run_once(tmp_path)
    assert (elsewhere, volume in warning, engine.volumes) == (PRIVATE, True, {volume})

    engine.fault = ""
    back, (warning,) = run_once(tmp_path)
    assert (back, str(tmp_path / "data") in warning) == (how, True)

    (tmp_path / "data").rmdir()
    engine.volumes.clear()
    _, (warning,) = run_once(tmp_path)
    assert f"volume {volume} was not found" in warning


def test_a_site_that_began_without_docker_stays_with_its_messages(engine, tmp_path):
    (tmp_path / "data").mkdir()
    assert (run_once(tmp_path), engine.created) == ((PRIVATE, []), [])


def test_a_site_has_one_container_which_ends_with_a_killed_process(engine, monkeypatch, tmp_path):
    script = (
        "import pathlib, sys; from frontends.local.rabbitmq import private_rabbitmq\n"
        "with private_rabbitmq([].append, kept=pathlib.Path(sys.argv[1])): print(flush=True); input()"
    )
    monkeypatch.setattr(rabbitmq, "LOCK_SECONDS", 0)
    monkeypatch.setenv("HOME", str(tmp_path))
    with subprocess.Popen(
        [sys.executable, "-c", script, tmp_path],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        cwd=Path(__file__).parents[4],
    ) as process:
        process.stdout.readline()
        with pytest.raises(Misconfigured, match="Another server"):
            run_once(tmp_path)
        assert len(engine.running) == 1
        process.kill()
    wait_until(lambda: not engine.containers, "the container is removed")
    assert engine.volumes == {(tmp_path / "volume").read_text()}


def test_the_engine_of_the_current_context_is_found(engine, monkeypatch, tmp_path):
    """Docker Desktop and Colima set no DOCKER_HOST."""
    monkeypatch.delenv("DOCKER_HOST")
    folder = tmp_path / "docker" / "contexts" / "meta" / hashlib.sha256(b"desktop-linux").hexdigest()
    folder.mkdir(parents=True)
    endpoints = {"docker": {"Host": engine.address, "SkipTLSVerify": False}}
    (folder / "meta.json").write_text(json.dumps({"Name": "desktop-linux", "Metadata": {}, "Endpoints": endpoints}))
    (tmp_path / "docker" / "config.json").write_text('{"currentContext": "desktop-linux"}')
    assert container.is_docker_available()


@pytest.mark.parametrize("address", ["ssh://me@localhost", "tcp://docker.example.org:2375", "nonsense"])
def test_an_engine_elsewhere_is_not_used(address):
    assert not container.is_on_this_machine(address)
