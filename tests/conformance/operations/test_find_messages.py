"""Operators find messages by ticket, registration or file, because callers do not know message ids."""

import pytest

from store.contract import Store, Transaction
from store.messaging import deferred, inbox, outbox
from store.messaging.outbox import OutgoingMessage, SendingOutcome, State
from store.operations import audit, message_history
from store.operations.audit import AuditEntry
from tests.conformance.examples import NOW, WEEK, received_message

REFERENCES = {
    "T-4711": ["opened"],
    "T2026-000001": ["opened"],
    "REG-1": ["submitted", "waits"],
    "week.dat": ["file"],
    "CONTROL-7": ["file"],
    "opened": ["opened"],
    "": [],
    "REG": [],
    "%": [],
}


async def _fill(tx: Transaction) -> None:
    names = ("opened", "submitted", "waits", "file")
    seqs = await inbox.claim_all(tx, [received_message(name) for name in names], NOW)
    about = {"opened": "T-4711", "submitted": "REG-1", "file": "file"}
    entries = [AuditEntry("portal", "a.kind", "done", message_id=name, record=record) for name, record in about.items()]
    await audit.append(tx, entries, now=NOW, keys=audit.AuditKeys())
    await deferred.put(
        tx, seq=seqs["portal", "waits"], envelope=received_message("waits"), code="registration_unknown", text="It waits.",
        attempts=1, now=NOW, due_at=NOW, gives_up_at=NOW + WEEK, waits_for="registration_id:REG-1",
    )  # fmt: skip
    ticket = await tx.row(
        "tickets.insert", ticket_id="T-4711", category="low", requester_name="Bo", requester_email="bo@example.org",
        requester_phone=None, subject="s", description="d", opened_at="", seq=seqs["portal", "opened"],
    )  # fmt: skip
    assert ticket is not None
    await tx.run("tickets.number", no=ticket["no"], number="T2026-000001")
    await tx.run(
        "submissions.insert", sender="portal", transaction_control="CONTROL-7", status="accepted", verdict="accepted",
        version="5.0", file_name="week.dat", body_bytes=1, report="{}", created_at="", content_digest="", received_at="",
        seq=seqs["portal", "file"],
    )  # fmt: skip


@pytest.mark.parametrize(("reference", "found"), REFERENCES.items())
async def test_messages_are_found_by_what_they_are_about(store: Store, reference: str, found: list[str]) -> None:
    """By the id or number of a record, by transaction number and by file name. Waiting messages are found, too."""
    await store.write(_fill)
    stories = await store.read(lambda tx: message_history.trace(tx, reference))
    assert [story.message_id for story in stories] == found


async def test_unsent_messages_are_listed(store: Store) -> None:
    """Newest first, by channel and name."""

    async def unit(tx: Transaction) -> list[list[str]]:
        staged = [OutgoingMessage("mail", name, "a@example.org", {}) for name in ("sent", "refused", "held", "due")]
        await outbox.stage_all(tx, [*staged, OutgoingMessage("event", "due", "due", {})], NOW)
        leased = await outbox.lease(tx, "mail", now=NOW, leased_until=NOW + WEEK, leased_by="relay", limit=3)
        states: tuple[State, ...] = ("sent", "refused", "held")
        settled = [SendingOutcome(one.no, state, 1, NOW, "") for one, state in zip(leased, states, strict=True)]
        await outbox.settle_all(tx, settled, "relay", NOW)
        found = [
            await outbox.list_unsent(tx),
            await outbox.list_unsent(tx, channel="event"),
            await outbox.list_unsent(tx, name="held"),
            await outbox.list_unsent(tx, limit=1),
        ]
        return [[row["name"] for row in rows] for rows in found]

    assert await store.write(unit) == [["due", "due", "held", "refused"], ["due"], ["held"], ["due"]]
