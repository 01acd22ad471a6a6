"""Every way in gives the same verdict on a gzip file. The processor is real, and only RabbitMQ is left out."""

import asyncio
import gzip
from contextlib import nullcontext
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path

import httpx2
import pytest
import structlog

from frontends.cli import main
from frontends.cli.senders import submit, watch
from frontends.cli.senders.watched_folder import WatchedFolder
from frontends.http_api.app import HttpApi
from messages.codec import Limits
from messages.envelope import ASAP
from tests.helpers import sftp_server as sftp
from tests.portal.in_process import Portal
from tests.portal.pharmacies import Pharmacy, pharmacy, upload

pytestmark = pytest.mark.long

KIND = "dispensation.file_submitted"
DRUGS = b"ndc,name,schedule,class,monitoring,for_animals\n0406-0512-01,Example tablets,II,opioid,any_supply,no\n"
EMPTY = gzip.compress(b"")
MEBIBYTE = gzip.compress(b" " * 2**20)


def split(content):
    return gzip.compress(content[:40]) + gzip.compress(content[40:])


def with_wrong_checksum(content):
    packed = bytearray(split(content))
    packed[-5] ^= 1
    return bytes(packed)


READ = {
    "one member": gzip.compress,
    "two members": split,
    "a member for each byte": lambda content: b"".join(gzip.compress(bytes([byte])) for byte in content),
    "empty members": lambda content: EMPTY * 1000 + split(content) + EMPTY,
    "one byte of padding": lambda content: gzip.compress(content) + bytes(1),
    "a tape block of padding": lambda content: split(content) + bytes(10_240),
    "a member after padding": lambda content: gzip.compress(content) + bytes(8) + EMPTY,
}
REFUSED = {
    "only an empty member": lambda _: EMPTY,
    "text after the end": lambda content: gzip.compress(content) + b"\n",
    "cut in the trailer": lambda content: split(content)[:-1],
    "cut in the next header": lambda content: gzip.compress(content) + EMPTY[:5],
    "a wrong checksum": with_wrong_checksum,
}


@dataclass
class Ways:
    """Each way returns whether the file was taken whole."""

    portal: Portal
    own: Pharmacy
    folder: Path
    capsys: pytest.CaptureFixture
    browser: object

    @property
    def publisher(self):
        return self.portal.site.publisher

    async def pmp(self, *words):
        code = await asyncio.to_thread(main, list(map(str, words)))
        assert code in (0, 1), self.capsys.readouterr().err
        return code == 0

    async def check(self, file):
        return await self.pmp("check", file)

    async def import_fills(self, file):
        return await self.pmp("import", "fills", file, "--dry-run", "--why", "A test")

    async def submit(self, file):
        return await submit.submit(file) == 0

    async def watch(self, file):
        (version,) = WatchedFolder(file.parent, "CT", settled_seconds=0).look(0).new
        await watch._send(version, self.publisher, bytes_max=Limits().file_bytes_max, timeout_seconds=60)
        return f"{file.name}: accepted." in file.with_name(f"{file.name}.report.txt").read_text()

    async def amqp(self, file):
        answer = await self.publisher.ask_body(
            KIND, file.read_bytes(), content_type=ASAP, content_encoding="gzip", message_id="amqp"
        )
        return answer.status == "accepted"

    async def http(self, file):
        entrance = HttpApi("", self.portal.store, self.portal.processor.programme, Limits())
        entrance.login = lambda _: asyncio.sleep(0, self.publisher)
        entrance.sending = lambda _: nullcontext(self.publisher)
        headers = {"content-type": ASAP, "content-encoding": "gzip", "idempotency-key": "http"}
        async with httpx2.AsyncClient(transport=httpx2.ASGITransport(entrance.app()), base_url="http://pmp") as client:
            reply = await client.post(f"/messages/{KIND}", content=file.read_bytes(), headers=headers)
        return reply.json()["status"] == "accepted"

    async def sftp(self, file):
        broker, before = sftp.Broker(), self.fills()
        broker.publish_body = self.publisher.publish_body
        async with sftp.served(self.folder / "spool", broker, bytes_max=2**30) as server, server.client() as client:
            await sftp.put(client, "CT/a.gz", file.read_bytes())
        return self.fills() > before

    async def upload(self, file):
        before = self.fills()
        await upload(self.browser, (file.name, file.read_bytes()))
        return self.fills() > before

    def fills(self):
        return self.portal.counted.number("SELECT count(*) FROM dispensations")

    async def verdicts(self, pack, names):
        verdicts = {}
        for number, name in enumerate(names, 1):
            _, content = self.own.file(f"T{number}", self.own.record(str(number)))
            (self.folder / name).mkdir()
            (file := self.folder / name / "a.gz").write_bytes(pack(content))
            verdicts[name] = await getattr(self, name)(file)
        return verdicts

    async def drugs_load(self, pack):
        (file := self.folder / "drugs.gz").write_bytes(pack(DRUGS))
        return await self.pmp("drugs", "load", file, "--dry-run")


SENDING = ("check", "submit", "watch", "amqp", "http", "sftp", "upload")


@pytest.fixture
async def ways(portal, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PMP_STORE", str(tmp_path / "drugs.db"))
    monkeypatch.setenv("PMP_AMQP_URL", "amqps://unused.invalid/")
    monkeypatch.setattr(submit, "Publisher", lambda *_, **__: nullcontext(portal.site.publisher))
    monkeypatch.setattr(sftp, "LIMITS", Limits())
    person = await portal.person("Pharmacist")
    own = await pharmacy(portal, ("portal", "test"), email=person.email)
    yield Ways(portal, replace(own, now=own.now - timedelta(days=2)), tmp_path, capsys, await portal.browser(person))
    structlog.reset_defaults()


@pytest.mark.parametrize("form", READ | REFUSED)
async def test_every_way_in_has_the_same_verdict(ways, form, monkeypatch):
    pack = (READ | REFUSED)[form]
    verdicts = await ways.verdicts(pack, (*SENDING, "import_fills"))
    monkeypatch.delenv("PMP_AMQP_URL")
    assert await ways.pmp("migrate")
    verdicts["drugs load"] = await ways.drugs_load(pack)
    assert verdicts == dict.fromkeys(verdicts, form in READ)


@pytest.mark.parametrize("more", [gzip.compress(b"junk\n"), MEBIBYTE * 500 + EMPTY], ids=["other text", "a bomb"])
async def test_later_members_count_for_the_checks_and_limits_of_a_report(ways, more):
    """An import has checks and limits of its own."""
    verdicts = await ways.verdicts(lambda content: gzip.compress(content) + more, SENDING)
    assert verdicts == dict.fromkeys(verdicts, False)


async def test_a_check_without_a_login_keeps_its_limit_if_the_content_is_gzip(portal):
    app = HttpApi("", portal.store, portal.processor.programme, Limits()).app()
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(app), base_url="http://pmp") as client:
        reply = await client.post(f"/messages/{KIND}?check", content=MEBIBYTE * 2, headers={"content-type": ASAP})
    assert "larger than 1,000,000 bytes" in reply.text
