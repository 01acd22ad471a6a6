"""`pmp mail bounce` publishes what reports say, and deletes none before RabbitMQ has it."""

import io
import json
import os
import subprocess
import sys

import pytest

from messages.errors import BrokerAway
from notifier.delivery_reports import EMAIL_BYTES_READ_MAX
from tests.unit.notifier.delivery_reports import GONE, REPORT, changed, failed, report_of
from workers.client import Publisher


@pytest.fixture
def published(site, monkeypatch):
    found = []

    async def connect(_):
        pass

    async def publish(_, message, *, message_id):
        found.append((message.address, message_id))

    monkeypatch.setenv("PMP_AMQP_URL", "amqp://127.0.0.1:1/")
    monkeypatch.setattr(Publisher, "connect", connect)
    monkeypatch.setattr(Publisher, "publish", publish)
    return found


@pytest.fixture
def maildir(tmp_path):
    mails = {
        "cur/damaged": changed("Status: 5.1.1", "Status: ?"), "cur/delay": changed("Action: failed", "Action: delayed"),
        "new/failure": REPORT, "new/reply": b"Subject: Thanks\n\nHello", "tmp/unfinished": REPORT,
    }  # fmt: skip
    for name, content in mails.items():
        (tmp_path / "box" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "box" / name).write_bytes(content)
    return tmp_path / "box"


def test_a_maildir_and_a_pipe_give_the_same_message(pmp, published, maildir, monkeypatch):
    code, out, errors = pmp("mail", "bounce", str(maildir), "--delete", "--json")
    assert (code, json.loads(out)) == (1, {"published": 1, "without_failure": 1, "not_reports": 1, "unreadable": 1})
    assert "damaged: The delivery report has no failure code in the Status" in errors
    assert {file.name for file in maildir.glob("*/*")} == {"damaged", "reply", "unfinished"}
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(REPORT)))
    assert pmp("mail", "bounce", "-")[0] == 0
    assert published == [(GONE, published[0][1])] * 2


def test_a_report_stays_while_rabbitmq_is_away(pmp, published, maildir, monkeypatch):
    async def away(_):
        raise BrokerAway("RabbitMQ does not answer.")

    monkeypatch.setattr(Publisher, "connect", away)
    assert pmp("mail", "bounce", str(maildir / "new"), "--delete")[0] == 69
    assert (maildir / "new" / "failure").exists()


ENVELOPE = b"From MAILER-DAEMON Mon Dec 21 10:00:04 2026\n"
REPLY = b"Subject: Thanks\n\nHello\n\nFrom now on I am away.\n"
ADA, BO = (report_of(failed(f"{name}@example.org")) for name in ("ada", "bo"))


def mbox_of(*mails):
    return b"".join(ENVELOPE + mail + b"\n" for mail in mails)


@pytest.fixture
def mbox(tmp_path):
    (tmp_path / "bounces").write_bytes(mbox_of(ADA, BO))
    return tmp_path / "bounces"


def addresses(published):
    return [address.partition("@")[0] for address, _ in published]


@pytest.mark.parametrize("form", [bytes, lambda box: box.replace(b"\n", b"\r\n"), lambda box: b"\xef\xbb\xbf\n" + box])
@pytest.mark.parametrize("source", ["bounces", "."])
def test_an_mbox_is_read_to_its_end_and_stays_the_same_file(pmp, published, tmp_path, form, source):
    mbox = tmp_path / "mail" / "bounces"
    mbox.parent.mkdir()
    mbox.write_bytes(form(mbox_of(ADA, REPORT + b"x" * 3 * EMAIL_BYTES_READ_MAX, BO)))
    with mbox.open("rb") as waiting_server:
        assert pmp("mail", "bounce", str(mbox.parent / source), "--delete")[0] == 0
        assert waiting_server.read() == b""
    assert addresses(published) == ["ada", "gone.example", "bo"]
    assert list(mbox.parent.iterdir()) == [mbox]


@pytest.mark.long
def test_an_mbox_keeps_what_was_not_understood(pmp, published, mbox):
    damaged, large = changed("Status: 5.1.1", "Status: ?"), REPLY + b"line\n" * (EMAIL_BYTES_READ_MAX // 2)
    mbox.write_bytes(mbox_of(ADA, large, damaged, BO, REPLY))
    code, _, errors = pmp("mail", "bounce", str(mbox), "--delete")
    assert (code, addresses(published)) == (1, ["ada", "bo"])
    assert "email 3: The delivery report has no failure code in the Status" in errors
    assert mbox.read_bytes() == mbox_of(large, damaged, REPLY)


def test_an_mbox_is_only_read_without_delete_and_from_a_pipe(pmp, published, mbox, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(mbox.read_bytes())))
    assert (pmp("mail", "bounce", str(mbox))[0], pmp("mail", "bounce", "--delete")[0]) == (0, 0)
    assert (addresses(published), mbox.read_bytes()) == (["ada", "bo"] * 2, mbox_of(ADA, BO))


@pytest.mark.parametrize(
    "content",
    [ADA + BO.replace(b"Content", b"From: a@example.org\nContent", 1), ADA + mbox_of(BO), ADA.removesuffix(b"--b--\n"),
     report_of(failed("ada@example.org"), "X-Note: " + "x" * EMAIL_BYTES_READ_MAX, "", failed("bo@example.org")),
     mbox_of(ADA, BO).replace(b"\n", b"\r")],
    ids=["joined", "no first envelope", "unfinished", "oversized", "CR"],
)  # fmt: skip
def test_a_report_that_was_read_in_part_stays(pmp, published, mbox, content):
    mbox.write_bytes(content)
    assert pmp("mail", "bounce", str(mbox), "--delete")[0] == 1
    assert (addresses(published), mbox.read_bytes()) == (["ada"], content)


@pytest.mark.parametrize(("name", "left"), [("bounces", mbox_of(BO)), ("report.eml", mbox_of(ADA, BO))])
def test_mail_that_arrives_after_reading_stays(pmp, published, tmp_path, monkeypatch, name, left):
    async def deliver(*_, **__):
        with (tmp_path / name).open("ab") as server:
            server.write(mbox_of(BO))

    (tmp_path / name).write_bytes(mbox_of(ADA))
    monkeypatch.setattr(Publisher, "publish", deliver)
    assert pmp("mail", "bounce", name, "--delete")[0] == 0
    assert (tmp_path / name).read_bytes() == left


def test_a_locked_mbox_is_refused_and_kept(pmp, published, mbox, monkeypatch):
    monkeypatch.setattr("notifier.mailboxes._LOCK_WAIT_SECONDS", 0)
    hold = "import fcntl; box = open('bounces', 'a'); fcntl.lockf(box, fcntl.LOCK_EX); print(flush=True); input()"
    with subprocess.Popen([sys.executable, "-c", hold], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        server.stdout.readline()
        assert pmp("mail", "bounce", str(mbox), "--delete")[0] == 69
        server.communicate(b"\n")
    lock_file = mbox.with_suffix(".lock")
    lock_file.touch()
    assert pmp("mail", "bounce", str(mbox), "--delete")[0] == 69
    assert (published, mbox.read_bytes()) == ([], mbox_of(ADA, BO))
    os.utime(lock_file, (0, 0))  # left by a crash
    assert pmp("mail", "bounce", str(mbox), "--delete")[0] == 0
    assert (mbox.read_bytes(), lock_file.exists()) == (b"", False)


def test_an_mbox_stays_whole_on_a_full_disk(pmp, published, mbox, monkeypatch):
    def fill_disk(descriptor, chunk, offset, write=os.pwrite):
        write(descriptor, chunk[:5], offset)
        raise OSError(28, "No space left on device")

    mbox.write_bytes(mbox_of(ADA, REPLY))
    monkeypatch.setattr(os, "pwrite", fill_disk)
    code, _, errors = pmp("mail", "bounce", str(mbox), "--delete")
    assert (code, "No space left" in errors, mbox.read_bytes()) == (1, True, mbox_of(ADA, REPLY))
