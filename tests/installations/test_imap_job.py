"""The IMAP job publishes every bounce in a real mailbox, and deletes no other email."""

import pytest

from deploy.kubernetes.bounces import read_imap
from frontends.cli import main
from messages.errors import BrokerAway, NotAuthorised
from tests.helpers.mail_sink import certificate
from tests.helpers.ports import free_port
from tests.helpers.repository import ROOT
from tests.installations.dovecot import dovecot_mailbox, list_uids

pytestmark = pytest.mark.tool
BOUNCE = (ROOT / "tests/unit/notifier/reports/postfix_unknown_user.eml").read_bytes()
UNREADABLE = b"Content-Type: multipart/report; report-type=delivery-status\n\nIt names nobody.\n"
READ_RECEIPT = b"Content-Type: multipart/report; report-type=disposition-notification\n\nIt was read.\n"
LETTER = b"Subject: Out of office\n\nBack on Monday.\n"


class Broker:
    def __init__(self):
        self.error = None
        self.message_ids = []

    async def connect(self):
        if self.error:
            raise self.error

    async def publish(self, _message, message_id):
        self.message_ids.append(message_id)

    async def close(self):
        pass


@pytest.fixture
def broker(tmp_path, monkeypatch):
    """Run the job's command in this process, with two emails at a time."""
    broker = Broker()
    certificate(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PMP_AMQP_URL", f"amqp://pmp:made-up@127.0.0.1:{free_port()}/pmp")
    monkeypatch.setattr("frontends.cli.operators.bounces.Publisher", lambda *_, **__: broker)
    monkeypatch.setattr(read_imap.subprocess, "call", lambda words: main([*map(str, words[1:])]))
    monkeypatch.setattr(read_imap, "_EMAILS_AT_ONCE", 2)
    return broker


def test_neither_flags_nor_failures_nor_other_reports_hide_a_bounce(broker, tmp_path):
    with dovecot_mailbox(tmp_path) as (mailbox, _):
        assert read_imap._publish_all(mailbox) == 0
        emails = [(UNREADABLE, None), (READ_RECEIPT, None), (LETTER, r"\Deleted"), (BOUNCE, r"\Seen"), (BOUNCE, None)]
        for content, flag in emails:
            mailbox.append("INBOX", flag, None, content)
        for broker.error, exit_code in ((NotAuthorised("It is refused."), 1), (BrokerAway("It is down."), 69)):
            assert (read_imap._publish_all(mailbox), list_uids(mailbox)) == (exit_code, [1, 2, 3, 4, 5])
        broker.error = None
        assert (read_imap._publish_all(mailbox), list_uids(mailbox)) == (1, [1, 2, 3])
    first, repeated = broker.message_ids
    assert first == repeated


@pytest.mark.parametrize(("flag", "remaining"), [(None, [1]), (r"\Deleted", [1, 2])])
def test_a_server_that_cannot_delete_single_emails_loses_none(broker, tmp_path, flag, remaining):
    with dovecot_mailbox(tmp_path, capabilities="IMAP4rev1") as (mailbox, _):
        mailbox.append("INBOX", flag, None, LETTER)
        mailbox.append("INBOX", None, None, BOUNCE)
        assert (read_imap._publish_all(mailbox), list_uids(mailbox), len(broker.message_ids)) == (0, remaining, 1)


def test_a_delay_notice_is_kept_and_downloaded_only_once(broker, tmp_path, capsys):
    with dovecot_mailbox(tmp_path) as (mailbox, _):
        mailbox.append("INBOX", None, None, BOUNCE.replace(b"Action: failed", b"Action: delayed"))
        mailbox.append("INBOX", None, None, BOUNCE)
        assert (read_imap._publish_all(mailbox), list_uids(mailbox), len(broker.message_ids)) == (0, [1], 1)
        assert "Bounces published: 1." in capsys.readouterr().out
        assert (read_imap._publish_all(mailbox), list_uids(mailbox), capsys.readouterr().out) == (0, [1], "")


def test_a_server_without_keywords_has_its_bounces_published(broker, tmp_path, monkeypatch):
    monkeypatch.setattr(read_imap, "_WITHOUT_BOUNCE", "(\\Unsupported)")  # Dovecot then answers BAD, as Exchange does.
    with dovecot_mailbox(tmp_path) as (mailbox, _):
        with pytest.raises(mailbox.error, match="BAD"):
            mailbox.uid("SEARCH", "UNKEYWORD", read_imap._WITHOUT_BOUNCE)
        mailbox.append("INBOX", None, None, BOUNCE.replace(b"Action: failed", b"Action: delayed"))
        mailbox.append("INBOX", r"\Seen", None, BOUNCE)
        assert (read_imap._publish_all(mailbox), list_uids(mailbox), len(broker.message_ids)) == (0, [1], 1)
