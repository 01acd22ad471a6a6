"""`pmp mail bounce` publishes what reports say, and deletes none before RabbitMQ has it."""

import io
import json

import pytest

from messages.errors import BrokerAway
from tests.unit.notifier.test_delivery_reports import GONE, REPORT, changed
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
    assert "damaged: The report has no Status" in errors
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
