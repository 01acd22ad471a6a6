"""Build a message's entry for the audit trail: the sender, the acting person, the record and the changed fields (rule 60)."""

from collections.abc import Sequence

from handlers.patients.lookup import derive_patient_key
from messages.envelope import Envelope
from messages.message import Message
from messages.patient import NamedPatient
from store.operations.audit import AuditEntry, Change


def build_audit_entry(
    envelope: Envelope, message: Message | None, outcome: str, changes: Sequence[Change] = (), record: str = ""
) -> AuditEntry:
    """Return the entry of a message with this outcome. Without a decoded message it names no person and no record.

    ``record`` is the record that the handler names. Otherwise it is the one that the message names.
    """
    if message is None:
        return AuditEntry(envelope.sender, envelope.kind, outcome, message_id=envelope.message_id)
    actor_field = message.acting  # This names the field that holds the person on whose behalf the sender acts.
    actor = getattr(message, actor_field) if actor_field else ""
    return AuditEntry(
        envelope.sender,
        envelope.kind,
        outcome,
        on_behalf=actor or "",
        message_id=envelope.message_id,
        record=record or _identify_record(envelope, message, outcome),
        changes=changes,
    )


def _identify_record(envelope: Envelope, message: Message, outcome: str) -> str:
    record = message.record
    if isinstance(record, NamedPatient):  # The audit trail names no patient for a refused query (rule 24).
        return derive_patient_key(record) if outcome in ("done", "repeated") else ""
    return envelope.message_id if record is None else str(record)
