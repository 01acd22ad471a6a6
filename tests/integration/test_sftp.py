"""Pharmacies send files to `pmp sftp` with unchanged clients. Each answered upload is stored once, and no broken one."""

import asyncio
import io
import json
import shutil
import signal
import stat
import uuid
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

import asyncssh
import paramiko
import pytest

from messages.dispenser import DispenserRegistered
from tests.helpers.forked import Forked, run_pmp
from tests.helpers.pharmacy_files import dispensing, file
from tests.helpers.ports import free_port
from tests.helpers.servers import ask_management, fresh_database, fresh_vhost, wait_until
from tests.helpers.sftp import Clients
from tests.helpers.site import SubprocessSite, site_on, until
from tests.helpers.tcp_proxy import TcpProxy
from tests.helpers.tools import unavailable
from workers.broker.definitions import build_permissions
from workers.client import Publisher

SAMPLE = Path(__file__).parents[2] / "messages/samples/dispensation.file_submitted.dat"
PASSWORD = "made-up: p@ss/word"
VISTA = "cd CT\nput sample.dat ELM_20261225010000.UP\nrename ELM_20261225010000.UP ELM_20261225010000.DAT\nexit\n"
"""The commands of the VA's VistA (PSOSPMU1.m)."""


@dataclass
class Server:
    site: SubprocessSite
    clients: Clients
    elm: str
    """The broker user of the key login ``vista``."""
    oak: str
    process: Forked | None = None

    @property
    def spool(self):
        return self.site.folder / "spool"

    def variables(self, amqp_url=None):
        key = (self.site.folder / "key.rfc4716").read_text()
        return {
            "PMP_AMQP_URL": amqp_url or self.site.amqp_url,
            "PMP_SFTP_LISTEN": f"127.0.0.1:{self.clients.port}",
            "PMP_SFTP_HOST_KEY": str(self.site.folder / "host-key"),
            "PMP_SFTP_SPOOL": str(self.spool),
            "PMP_SFTP_CLIENTS": json.dumps({"vista": {"user": self.elm, "password": PASSWORD, "keys": [key]}}),
        }

    async def start(self, amqp_url=None):
        log = self.site.folder / "sftp.log"
        log.write_text("")
        self.process = Forked(
            "frontends.cli:main", ["sftp"], self.variables(amqp_url), stdout=log, stderr=log, cwd=self.site.folder
        )
        self.site.processes.append(self.process)
        await until(lambda: "Ready" in log.read_text() or self.process.returncode is not None, "SFTP is ready")
        assert self.process.returncode is None, log.read_text()

    def connect(self, user):
        return asyncssh.connect(
            "127.0.0.1", self.clients.port, username=user, password=PASSWORD, config=None, client_keys=None,
            agent_path=None, known_hosts=str(self.site.folder / "known_hosts"),
        )  # fmt: skip

    def submissions(self, prefix):
        query = "SELECT file_name, sender, verdict FROM submissions WHERE file_name LIKE ? ORDER BY file_name"
        return self.site.counted.rows(query, f"{prefix}%")

    def settle(self):
        """Return when the workers have handled all that was sent. Senders take turns, so a later file may overtake others."""
        name = uuid.uuid4().hex
        with self.clients.paramiko(self.oak, PASSWORD) as sftp:
            wait_until(lambda: not list(self.spool.glob("*.data")), "the spool is empty", seconds=60)
            sftp.putfo(io.BytesIO(report(name[:12])), f"CT/{name}")
        wait_until(lambda: self.submissions(name), "the last file is stored", seconds=60)
        wait_until(lambda: not self.site.counted.number("SELECT count(*) FROM backlog"), "none waits", seconds=60)


def report(number):
    return file(number, dispensing(number))


@pytest.fixture(scope="module", params=["sqlite", "postgres"])
def server(request, rabbitmq, tmp_path_factory):
    folder = tmp_path_factory.mktemp("sftp")
    key = asyncssh.generate_private_key("ssh-rsa")
    key.write_private_key(folder / "id")
    key.write_public_key(folder / "key.rfc4716", "rfc4716")
    (folder / "id").chmod(0o600)
    shutil.copyfile(SAMPLE, folder / "sample.dat")
    with ExitStack() as stack:
        url = stack.enter_context(fresh_vhost(rabbitmq))
        store = None
        if request.param == "postgres":
            store = stack.enter_context(fresh_database(request.getfixturevalue("postgres")))
        site, vhost = site_on(rabbitmq, url, folder, store), urlsplit(url).path[1:]
        asyncio.run(site.declared())
        senders = {f"{name}-{vhost}": ["dispensation.file_submitted"] for name in ("elm", "oak")}
        for user in senders:
            ask_management(
                rabbitmq, "PUT", f"/api/users/{user}", json.dumps({"password": PASSWORD, "tags": ""}).encode()
            )
            stack.callback(ask_management, rabbitmq, "DELETE", f"/api/users/{user}")
        for what, rows in build_permissions(senders, vhost=vhost).items():
            for row in rows:
                path = f"/api/{what.replace('_', '-')}/{vhost}/{row['user']}"
                ask_management(rabbitmq, "PUT", path, json.dumps(row).encode())
        site.more["PMP_PUBLISHERS"] = json.dumps(senders | site.publishers)
        stack.callback(lambda: asyncio.run(site.stop_all()))
        running = Server(site, Clients(folder, free_port()), *senders)
        asyncio.run(site.launch("worker"))
        asyncio.run(running.start())
        running.clients.trust_server()
        yield running


def test_openssh_with_a_key_renames_and_a_second_run_has_no_effect(server):
    for _ in range(2):
        code, said = server.clients.openssh(VISTA, "vista@prodpmpsftp")
        assert code == 0, said
    server.settle()

    assert server.submissions("ELM_") == [("ELM_20261225010000.DAT", server.elm, "accepted")]
    assert stat.S_IMODE(server.spool.stat().st_mode) == 0o700
    assert "ELM_" not in (server.site.folder / "sftp.log").read_text()


def test_paramiko_with_a_password_and_new_content_under_the_same_name(server):
    with server.clients.paramiko(f"{server.oak}@prodpmpsftp", PASSWORD) as sftp:
        sftp.mkdir("CT")
        for number in ("P1", "P2"):
            sftp.putfo(io.BytesIO(report(number)), "/ct/paramiko.dat")  # It then compares the size.
        sftp.chmod("CT/paramiko.dat", 0o644)
        assert sftp.listdir("CT") == ["paramiko.dat"]
    server.settle()

    assert server.submissions("paramiko") == [("paramiko.dat", server.oak, "accepted")] * 2


def test_curl_with_a_password(server):
    if "sftp" not in server.clients.run("curl", "-q", "--version").stdout:
        unavailable("A curl with SFTP", "the installed one hides Debian's.")
    (server.site.folder / "curl.dat").write_bytes(report("C1"))
    (server.site.folder / ".ssh").mkdir(exist_ok=True)
    shutil.copy(server.site.folder / "known_hosts", server.site.folder / ".ssh")

    with pytest.MonkeyPatch.context() as patch:
        for name in ("HOME", "CURL_HOME"):
            patch.setenv(name, str(server.site.folder))
        patch.delenv("SSH_AUTH_SOCK", raising=False)
        ran = server.clients.run(
            "curl", "-q", "-sS", "--noproxy", "*", "-u", f"{server.oak}:{PASSWORD}", "-T", "curl.dat",
            f"sftp://127.0.0.1:{server.clients.port}/CT/",
        )  # fmt: skip

    assert ran.returncode == 0, ran.stderr
    server.settle()
    assert server.submissions("curl") == [("curl.dat", server.oak, "accepted")]


def test_a_client_that_dies_in_mid_file_submits_nothing(server):
    """Killing ``sftp`` ends its input in good order. A cut connection does not."""

    def has_begun():
        return any(data.stat().st_size for data in server.spool.glob("*.data"))

    server.settle()
    (server.site.folder / "long.dat").write_bytes(SAMPLE.read_bytes() * 2000)
    with server.clients.start_openssh("put long.dat CT/half-1.dat\n", "vista", "-l", "800") as client:
        wait_until(has_begun, "a part has arrived")
        client.kill()
    wait_until(lambda: not list(server.spool.glob("*.data")), "the part is deleted")
    with server.clients.paramiko(server.oak, PASSWORD) as sftp:
        half = sftp.open("CT/half-2.dat", "wb", bufsize=0)
        half.write(report("H2"))
        assert has_begun()
        sftp.get_channel().get_transport().close()
    server.settle()

    assert server.submissions("half") == []


def test_other_names_other_folders_and_a_shell_are_refused(server):
    with server.clients.paramiko(server.oak, PASSWORD) as sftp:
        sftp.putfo(io.BytesIO(report("O1")), "CT/oak.tmp")
    commands = [
        "rename CT/oak.tmp CT/taken.dat", "rm CT/oak.tmp", "get CT/oak.tmp", "mkdir NY", "cd NY", "put sample.dat NY/a.dat",
        "put sample.dat ../a.dat", "put sample.dat CT/../../a.dat", "ln -s a CT/link",
    ]  # fmt: skip
    _, said = server.clients.openssh("".join(f"-{command}\n" for command in commands) + "ls CT\n", "vista")
    *answers, listing = [part.partition("\n")[2] for part in said.split("sftp> ")[1:]]

    assert len(answers) == len(commands)
    assert all("No such file" in answer or "not found" in answer or "denied" in answer for answer in answers), said
    assert listing == ""
    for command in ([], ["true"]):
        ran = server.clients.run("ssh", *server.clients.options(), "vista@127.0.0.1", *command)
        assert (ran.returncode, "request failed" in ran.stderr) == (255, True), ran.stderr
    for user, password in ((server.oak, "wrong"), ("vista", PASSWORD)):
        with pytest.raises(paramiko.AuthenticationException), server.clients.paramiko(user, password):
            pass
    assert server.clients.openssh("ls\n", server.oak)[0] == 255  # The key belongs to another login.

    with server.clients.paramiko(server.oak, PASSWORD) as sftp:
        sftp.rename("CT/oak.tmp", "CT/oak.dat")
    server.settle()
    assert server.submissions("oak") == [("oak.dat", server.oak, "accepted")]
    assert server.submissions("taken") == server.submissions("a.dat") == []


async def fifty_uploads(server, prefix, fault):
    """Return the names whose upload was answered. The fault comes after the twentieth."""
    answered = []

    async def send(sftp, number):
        name = f"{prefix}{number:02}"
        first_name = f"CT/{name}.part" if number % 2 else f"CT/{name}"
        async with sftp.open(first_name, "wb") as opened:
            await opened.write(report(name))
        if number % 2:
            await sftp.rename(first_name, f"CT/{name}")
        answered.append(name)
        if len(answered) == 20:
            fault()

    async def send_some(first):
        with suppress(asyncssh.Error, OSError):
            sftp = await connection.start_sftp_client()
            for number in range(first, 50, 5):
                await send(sftp, number)

    async with server.connect(server.oak) as connection:
        await asyncio.gather(*map(send_some, range(5)))
    return answered


async def stored_after(server, prefix):
    for record in server.spool.glob("*.json"):
        if json.loads(record.read_text())["name"].endswith(".part"):
            record.unlink()  # As the runbook says. Their rename was never answered.
    await asyncio.to_thread(server.settle)
    stored = server.submissions(prefix)
    assert {verdict for *_, verdict in stored} == {"accepted"}
    names = [name for name, *_ in stored]
    assert len(names) == len(set(names))
    return set(names)


async def test_answered_uploads_survive_a_killed_server(server):
    answered = await fifty_uploads(server, "K", server.process.kill)
    await server.process.wait()
    await server.start()

    assert 20 <= len(answered) < 50
    assert set(answered) <= await stored_after(server, "K")


async def test_answered_uploads_survive_a_broker_that_goes_away(server):
    assert await server.site.stop(server.process, signal.SIGTERM) == 0
    broker = urlsplit(server.site.amqp_url)
    async with TcpProxy(broker.hostname, broker.port) as proxy:

        def go_away():
            proxy.is_away = True
            proxy.cut_all()

        await server.start(server.site.amqp_url.replace(f"{broker.hostname}:{broker.port}", f"127.0.0.1:{proxy.port}"))
        answered = await fifty_uploads(server, "B", go_away)
        code, said = await asyncio.to_thread(server.clients.openssh, VISTA, "vista")
        listed = await run_pmp(["sftp", "--waiting", "--json"], server.variables(), cwd=server.site.folder)
        proxy.is_away = False

        assert 20 <= len(answered) < 50
        assert code == 1, said  # VistA does not reach `exit`, so it keeps the file.
        assert {row["login"] for row in json.loads(listed[1])} == {server.oak}
        assert set(answered) <= await stored_after(server, "B")
        await server.site.stop(server.process)
    await server.start()


async def test_a_login_from_publishers_add_works_at_once_and_until_its_password_is_replaced(server, rabbitmq, request):
    """This comes last, because a site with a registered pharmacy refuses the records of all others."""
    site, name = server.site, f"new-{server.oak}"
    pharmacy = DispenserRegistered(
        dea="AB1234563", name="EXAMPLE", dispenser_kind="pharmacy", contact_email="a@example.org"
    )
    async with Publisher(site.amqp_url, app_id="office") as office:
        await office.publish(pharmacy)
    await until(lambda: site.counted.number("SELECT count(*) FROM dispensers") == 1, "the pharmacy is registered")
    site.more["PMP_MANAGEMENT_URL"] = site.management_url
    _, said = await site.pmp("publishers", "add", name, "--dispenser", "AB1234563", "--why", "new", "--json")
    request.addfinalizer(lambda: ask_management(rabbitmq, "DELETE", f"/api/users/{name}"))

    with server.clients.paramiko(name, json.loads(said)["password"]) as sftp:
        sftp.putfo(io.BytesIO(file("N1", dispensing("N1"), PHA01="", PHA02="")), "CT/new.dat")

    await until(lambda: server.submissions("new"), "the file is stored")
    assert server.submissions("new") == [("new.dat", name, "accepted")]

    other = {"dea": "AS1234563", "submitters": (name,)}
    body = file("N2", dispensing("N2"), PHA01="", PHA02="", PHA03=other["dea"])
    with server.clients.paramiko(name, json.loads(said)["password"]) as sftp:
        sftp.putfo(io.BytesIO(body), "CT/again.dat")
        await until(lambda: server.submissions("again"), "the file of an unknown pharmacy is refused")
        async with Publisher(site.amqp_url, app_id="office") as office:
            await office.publish(pharmacy.model_copy(update=other))
        await until(lambda: site.counted.number("SELECT count(*) FROM dispensers") == 2, "the other one is registered")
        sftp.putfo(io.BytesIO(body), "CT/again.dat")

    await until(lambda: len(server.submissions("again")) == 2, "the same file is checked anew")
    assert {status for *_, status in server.submissions("again")} == {"refused", "accepted"}

    body = file("N3", dispensing("N3"), PHA01="", PHA02="")
    with server.clients.paramiko(name, json.loads(said)["password"]) as former_holder:
        _, printed = await site.pmp("publishers", "password", name, "--why", "new vendor")
        assert "sftp_clients" in printed
        for _ in range(12):  # That is more than the limit on failed logins, which must not delay the new password.
            with pytest.raises(PermissionError):
                former_holder.putfo(io.BytesIO(body), "CT/former.dat")
        with server.clients.paramiko(name, printed.split()[1]) as sftp:
            sftp.putfo(io.BytesIO(body), "CT/current.dat")
        with pytest.raises(PermissionError):
            former_holder.putfo(io.BytesIO(body), "CT/former.dat")

    await until(lambda: server.submissions("current"), "the file of the new password is stored")
    assert server.submissions("former") == []
