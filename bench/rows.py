"""Write the rows of the comparison programs: inbox, record and reply, with one commit for each message."""

import hashlib
import json
import sqlite3
from datetime import UTC, datetime
from pathlib import Path

from messages.dispensation import DispensationRecordSubmitted
from store.contract import format_db_timestamp

_INBOX = (
    "INSERT INTO inbox (sender, message_id, kind, digest, body_bytes, state, traceparent, received_at, settled_at) "
    "VALUES (?, ?, ?, ?, ?, 'done', '', ?, ?) ON CONFLICT DO NOTHING"
)
_RECORD = (
    "INSERT INTO dispensations (dispenser, prescription_number, filled_on, fill_number, quantity, partial_fill, state, "
    "received_on, written_on, days_supply, product_id, prescriber_dea, prescriber_npi, patient_last_name, "
    "patient_first_name, patient_born_on, patient_gender, patient_zip, species, payment_type, original, warnings, "
    "revision, seq) VALUES (?, ?, ?, ?, ?, ?, 'active', ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, '[]', 1, ?) "
    "ON CONFLICT (dispenser, prescription_number, filled_on, fill_number, quantity, partial_fill) DO UPDATE SET "
    "original = excluded.original, revision = revision + 1, seq = excluded.seq"
)
_REPLY = (
    "INSERT INTO outbox (channel, name, destination, correlation_id, facts, seq, state, attempts, created_at, due_at) "
    "VALUES ('answer', 'pmp.answer', 'bench', ?, ?, ?, 'sent', 1, ?, ?)"
)


def opened(path: Path) -> sqlite3.Connection:
    """Open the file with the settings of the store."""
    connection = sqlite3.connect(path, isolation_level=None, timeout=30, check_same_thread=False)
    connection.execute("PRAGMA journal_mode=WAL")
    connection.execute("PRAGMA synchronous=FULL")
    connection.execute("PRAGMA cache_size=-8192")
    connection.execute("PRAGMA wal_autocheckpoint=4000")
    return connection


def keep(connection: sqlite3.Connection, message_id: str, body: bytes) -> bytes:
    """Validate a message, and store its rows in one transaction. Return the body of the reply."""
    record = DispensationRecordSubmitted.model_validate_json(body)
    now = format_db_timestamp(datetime.now(UTC))
    digest = hashlib.blake2b(body, digest_size=16).hexdigest()
    patient, prescriber = record.patient, record.prescriber
    reply = json.dumps({"status": "accepted", "message_id": message_id, "kind": record.kind, "faults": []})
    connection.execute("BEGIN IMMEDIATE")
    taken = connection.execute(_INBOX, ("app:bench", message_id, record.kind, digest, len(body), now, now))
    if taken.rowcount:
        seq = taken.lastrowid
        connection.execute(
            _RECORD,
            (
                record.dispenser.dea, record.prescription_number, str(record.filled_on), record.fill_number,
                str(record.quantity), record.partial_fill, now[:10], str(record.written_on), record.days_supply,
                record.product_id, prescriber.dea or "", prescriber.npi or "", patient.last_name, patient.first_name,
                str(patient.date_of_birth), patient.gender, patient.zip, patient.species or "", record.payment_type,
                body.decode(), seq,
            ),
        )  # fmt: skip
        connection.execute(_REPLY, (message_id, reply, seq, now, now))
    connection.execute("COMMIT")
    return reply.encode()
