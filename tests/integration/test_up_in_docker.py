"""``pmp up`` where Docker answers. The engine is a stand-in, whose container is a real RabbitMQ."""

import json
import signal

import pytest

from frontends.local.private import run_private_server, write_owner_only_file
from tests.helpers.docker_engine import docker_engine, host_port
from tests.integration.local_site import END_SECONDS, SAMPLE, pmp, running


@pytest.mark.release
@pytest.mark.server
def test_a_file_is_accepted_and_only_the_volume_stays(tmp_path, monkeypatch):
    def rabbitmq(request):
        """Run a private node with the password and the ports of the request."""
        values = dict(one.split("=") for one in request["Env"])
        write_owner_only_file(tmp_path / "volume" / "password", values["RABBITMQ_DEFAULT_PASS"])
        write_owner_only_file(tmp_path / "volume" / "ports", f"{host_port(request, 5672)} {host_port(request, 15672)}")
        return run_private_server("private-rabbitmq", print, data_dir=tmp_path / "volume")

    with docker_engine(rabbitmq) as engine:
        monkeypatch.setenv("DOCKER_HOST", engine.address)
        monkeypatch.delenv("PMP_PRIVATE_RABBITMQ", raising=False)
        with running(tmp_path) as (process, _):
            code, out = pmp(tmp_path, {}, "submit", str(SAMPLE), "--json")
            assert (code, json.loads(out)["status"], len(engine.running)) == (0, "accepted", 1)
            process.send_signal(signal.SIGINT)
            assert process.wait(END_SECONDS) == 0
        assert (engine.containers, engine.volumes) == ({}, {(tmp_path / ".local/rabbitmq/volume").read_text()})
