"""`pmp reconcile` finds what a message did and somebody removed or changed behind the system's back."""

from __future__ import annotations

import pytest

from messages.envelope import ASAP, Envelope
from store.operations import overview
from store.operations.audit import AuditKeys
from store.operations.overview import Reconciliation
from tests.conformance.change import change
from tests.helpers import records
from tests.helpers.pharmacy_files import dispensing, file
from tests.unit.workers.processing import Bench, bench, registration, threads, ticket, withdrawal

__all__ = ["bench", "threads"]


async def reconciled(bench: Bench) -> Reconciliation:
    return await bench.store.read(overview.reconcile)


async def fill(bench: Bench) -> None:
    """Messages of every outcome, records one by one and together, and a file."""
    one, two, three = (records.envelope(records.record(str(number))) for number in (1, 2, 3))
    again = records.envelope(records.record("1"))
    for batch in ([ticket("T-1"), ticket("T-1", "again")], [one], [two, three, again], [withdrawal("REG-9")]):
        await bench.process(*batch)
    await bench.process(registration(bench, "REG-1"), withdrawal("REG-1"))
    body = file("F1", dispensing("11"), dispensing("12"), dispensing("13"))
    await bench.process(Envelope("file", "dispensation.file_submitted", "portal", body, ASAP))


async def test_rule_50_what_messages_did_is_there(bench: Bench) -> None:
    """Whatever their outcome, and however many were handled at once."""
    await fill(bench)
    found = await reconciled(bench)
    assert (found.offences, found.is_clean) == ((), True)
    assert {"done", "refused", "waiting"} <= found.inbox.keys()
    assert bench.counted.rows("SELECT count(*) FROM dispensations") == [(6,)]


@pytest.mark.parametrize(
    ("damage", "rule"),
    [
        ("DELETE FROM inbox WHERE message_id = 'again'", "only_in_trail_refused"),
        ("DELETE FROM inbox WHERE message_id = 'file'", "only_in_trail"),
        ("DELETE FROM tickets", "row_missing"),
        ("UPDATE tickets SET description = 'another'", "row_missing"),
        ("DELETE FROM ticket_history", "row_missing"),
        ("DELETE FROM registrations", "row_missing"),
        ("DELETE FROM submissions", "row_missing"),
        ("DELETE FROM dispensations WHERE prescription_number = '1'", "row_missing"),
        ("DELETE FROM dispensations WHERE prescription_number = '2'", "row_missing"),
        ("DELETE FROM dispensations WHERE prescription_number = '12'", "row_missing"),
        ("DELETE FROM outbox WHERE channel = 'mail' AND name = 'ticket.opened'", "row_missing"),
        ("DELETE FROM audit WHERE no = (SELECT max(no) FROM audit)", "not_in_trail"),
        ("UPDATE audit SET changes = replace(changes, 'tickets.insert', 'tickets.add')", "write_unknown"),
        ("DELETE FROM audit", "not_in_trail"),
    ],
)
async def test_rule_50_tampering_is_found(bench: Bench, damage: str, rule: str) -> None:
    """Each is seen by its own rule; the store's other parts still agree."""
    await fill(bench)
    await change(str(bench.counted.path), damage)
    assert rule in {one.rule for one in (await reconciled(bench)).offences}


async def test_rule_60_rows_are_found_under_older_keys(bench: Bench) -> None:
    """A changed key makes no row look changed."""
    await fill(bench)
    keys = AuditKeys({"2027": b"a new key", "": b""})
    assert (await bench.store.read(lambda tx: overview.reconcile(tx, keys))).offences == ()
