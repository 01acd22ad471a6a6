"""Emails over a limit are refused or delayed. Urgent ones are always sent."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from notifier.transport import Refused
from store.engines.sqlite import SqliteStore
from store.messaging import bounces, outbox
from store.messaging.bounces import Bounce
from store.messaging.outbox import OutgoingMessage
from store.messaging.recipients import RecipientRules
from tests.helpers.databases import sqlite_with_tables
from tests.helpers.mail_server import MailServer
from tests.helpers.people import example_renderer
from tests.helpers.site import Counted
from tests.unit.workers.relay.bench import FACTS
from workers.relay.mail import MailSender

NOW = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)
BO = "bo@example.org"
CRITICAL = {
    "number": "T2026-000001",
    "requester_name": "Bo Lee",
    "requester_email": BO,
    "since_text": "2026-11-24 10:00 EST",
    "resolve_by_text": "2026-11-24 14:00 EST",
}


async def _relay(path: Path, server: MailServer, now: datetime = NOW) -> tuple[SqliteStore, MailSender]:
    store = await sqlite_with_tables(path)
    renderer = example_renderer()
    return store, MailSender(store, renderer, server, lambda: now, "one", 120, RecipientRules(2, renderer.urgent))


def test_the_list_of_urgent_notices() -> None:
    """Alerts, critical tickets, misconduct reports, and what is valid for minutes only (rules 22, 25, 36, 37, 74)."""
    assert example_renderer().urgent == {
        "ticket.critical", "conduct.reported", "account.password_reset", "account.email_change_confirm", "account.locked",
        "administrators.need", "account.entry_link", "ticket.reply_received",
    }  # fmt: skip


async def test_the_outbox_says_why_a_marked_address_gets_no_mail(tmp_path: Path) -> None:
    server = MailServer()
    store, relay = await _relay(tmp_path / "pmp.db", server)
    try:
        await store.write(lambda tx: bounces.suppress(tx, Bounce(BO, "permanent", NOW, 1)))
        staged = [
            OutgoingMessage("mail", "ticket.opened", BO, FACTS, key="k1"),
            OutgoingMessage("mail", "ticket.critical", BO, CRITICAL, key="k2"),
        ]
        await store.write(lambda tx: outbox.stage_all(tx, staged, NOW))
        await relay.run_once()
    finally:
        await store.close()
    assert server.recipients == [BO]  # the urgent one
    rows = Counted(store.path).rows("SELECT state, reply FROM outbox ORDER BY no")
    assert rows == [("refused", "undeliverable: earlier emails to this address bounced"), ("sent", "250 queued")]


async def test_a_refused_mail_does_not_mark_the_address(tmp_path: Path) -> None:
    """The next email is tried, after a recheck of the first."""
    server = MailServer([Refused(550, "no such mailbox")] * 2)
    store, relay = await _relay(tmp_path / "pmp.db", server)
    try:
        for number in range(2):
            staged = [OutgoingMessage("mail", "ticket.opened", BO, FACTS, key=f"k{number}")]
            await store.write(lambda tx, staged=staged: outbox.stage_all(tx, staged, NOW))  # type: ignore[misc]
            await relay.run_once()
        assert await store.read(bounces.count_suppressed) == 0
    finally:
        await store.close()
    assert [row[0] for row in Counted(store.path).rows("SELECT state FROM outbox ORDER BY no")] == [
        "refused",
        "sent",
    ]


async def test_mails_over_the_limit_are_sent_an_hour_later(tmp_path: Path) -> None:
    """The urgent one is sent at once."""
    server = MailServer()
    for hours, carried in ((0, 3), (1, 5), (2, 6)):
        now = NOW + timedelta(hours=hours, seconds=hours)
        store, relay = await _relay(tmp_path / "pmp.db", server, now)
        try:
            if not hours:
                staged = [OutgoingMessage("mail", "ticket.opened", BO, FACTS, key=f"k{number}") for number in range(5)]
                staged.append(OutgoingMessage("mail", "ticket.critical", BO, CRITICAL, key="k9"))
                await store.write(lambda tx, staged=staged: outbox.stage_all(tx, staged, NOW))  # type: ignore[misc]
            await relay.run_once()
        finally:
            await store.close()
        assert len(server.recipients) == carried
