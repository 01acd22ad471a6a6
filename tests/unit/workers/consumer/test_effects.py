"""`pmp reconcile` finds what a message did and somebody removed or changed behind the system's back."""

import pytest

from messages.envelope import ASAP, Envelope
from store.contract import Transaction
from store.dispensing import contact_changes
from store.operations import audit, failures, overview
from store.operations.audit import AuditEntry, AuditKeys
from store.operations.overview import Reconciliation
from store.operations.recording import Recording
from tests.conformance.change import change
from tests.helpers import records
from tests.helpers.pharmacy_files import dispensing, file
from tests.unit.workers.processing import ProcessorBench, bench, registration, threads, ticket, withdrawal

__all__ = ["bench", "threads"]


async def reconciled(bench: ProcessorBench) -> Reconciliation:
    return await bench.store.read(overview.reconcile)


async def fill(bench: ProcessorBench) -> None:
    """Messages of every outcome, records one by one and together, and a file."""
    one, two, three = (records.envelope(records.record(str(number))) for number in (1, 2, 3))
    again = records.envelope(records.record("1"))
    for batch in ([ticket("T-1"), ticket("T-1", "again")], [one], [two, three, again], [withdrawal("REG-9")]):
        await bench.process(*batch)
    await bench.process(registration(bench, "REG-1"), withdrawal("REG-1"))
    body = file("F1", dispensing("11"), dispensing("12"), dispensing("13"))
    await bench.process(Envelope("file", "dispensation.file_submitted", "portal", body, ASAP))


async def test_rule_50_what_messages_did_is_there(bench: ProcessorBench) -> None:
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
async def test_rule_50_tampering_is_found(bench: ProcessorBench, damage: str, rule: str) -> None:
    """Each is seen by its own rule; the store's other parts still agree."""
    await fill(bench)
    await change(str(bench.counted.path), damage)
    assert rule in {one.rule for one in (await reconciled(bench)).offences}


async def test_rule_60_rows_are_found_under_older_keys(bench: ProcessorBench) -> None:
    """A changed key makes no row look changed."""
    await fill(bench)
    keys = AuditKeys({"2027": b"a new key", "": b""})
    assert (await bench.store.read(lambda tx: overview.reconcile(tx, keys))).offences == ()


@pytest.mark.parametrize("is_bulk", [False, True])
async def test_a_parameter_named_added_is_not_the_marker_of_a_bulk_insert(bench: ProcessorBench, is_bulk: bool) -> None:
    """A change of a pharmacy's contacts has such a parameter. Its row is checked like any other."""

    async def change_contacts(tx: Transaction) -> None:
        recording = Recording(tx, AuditKeys().first)
        if is_bulk:
            await recording.insert_all("contact_changes.insert", [("AB1234563", "[]", "[]", "portal", "2026-11-24")])
        else:
            new_contact = contact_changes.ContactChange(("robin@example.org",), (), "portal", bench.clock())
            await contact_changes.insert_change(recording, "AB1234563", new_contact)
        entry = AuditEntry("portal", "dispenser.changed", "done", changes=recording.changes)
        await audit.append(tx, [entry], now=bench.clock(), keys=AuditKeys())

    await bench.store.write(change_contacts)
    assert (await reconciled(bench)).offences == ()
    await change(str(bench.counted.path), "DELETE FROM contact_changes")
    assert [(one.rule, one.count) for one in (await reconciled(bench)).offences] == [("row_missing", 1)]


async def test_rows_that_a_recovery_does_not_restore_are_not_missed(bench: ProcessorBench) -> None:
    """An SFTP server reports its failures by message, so the audit trail names a row that the journal leaves out."""

    async def report_failure(tx: Transaction) -> None:
        recording = Recording(tx, AuditKeys().first)
        await failures.record(recording, "uploads_wait sftp-1", "2 SFTP uploads not forwarded", bench.clock())
        entry = AuditEntry("sftp", "dispensation.uploads_delayed", "done", changes=recording.changes)
        await audit.append(tx, [entry], now=bench.clock(), keys=AuditKeys())

    await bench.store.write(report_failure)
    await change(str(bench.counted.path), "DELETE FROM troubles")
    assert (await reconciled(bench)).offences == ()
