"""Store references to the documents that applicants upload, and the administrators' decisions about them.

They are never deleted (rules 4 and 62).
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.approval import ApprovalDocumentJudged
from messages.registration import RegistrationDocumentReceived
from store.contract import Row, Transaction
from store.fields import collect_parameters, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class Document:
    """The latest document of one type in a registration."""

    document_id: str
    state: Literal["received", "accepted", "deficient"]
    lacks: tuple[str, ...]
    """The codes of the deficiencies that an administrator found."""
    reason: str | None = None


async def insert(tx: Transaction, message: RegistrationDocumentReceived, *, seq: int) -> bool:
    """Store a reference to a document. Return False if the registration already has a document with this ID."""
    is_new = await run_with_attribute_parameters(tx, "documents.insert", message, seq=seq) == 1
    if is_new and message.administrator is not None:
        await run_with_attribute_parameters(tx, "documents.added_by", message, added_by=message.administrator)
    return is_new


async def record_decision(tx: Transaction, message: ApprovalDocumentJudged, *, now: datetime) -> bool:
    """Store an administrator's decision about a document. Return False if there is no such document."""
    # The IDs come from the message's fields of the same names. Its verdict is ``accepted`` or ``deficient``.
    values = collect_parameters(
        "documents.judge",
        message,
        state=message.verdict,
        lacks=" ".join(message.deficiencies),
        reason=message.reason if message.deficiencies else None,
        judged_by=message.administrator,
        judged_at=now,
    )
    return await tx.run("documents.judge", **values) == 1


async def reopen_identity_documents(tx: Transaction, registration_id: str) -> bool:
    """Take back the acceptance of the identity documents. Return whether any was accepted."""
    return await tx.run("documents.judge_again", registration_id=registration_id) > 0


async def latest(tx: Transaction, registration_id: str) -> Mapping[str, Document]:
    """Return the last document of each type."""
    documents_by_type = {}
    for row in await tx.rows("documents.latest", registration_id=registration_id):
        deficiencies = tuple((row["lacks"] or "").split())
        documents_by_type[row["document"]] = Document(row["document_id"], row["state"], deficiencies, row["reason"])
    return documents_by_type


async def list_all(tx: Transaction, registration_id: str) -> Sequence[Row]:
    """Return a row for each document of a registration, with its type, file details and state, oldest first."""
    return await tx.rows("documents.listed", registration_id=registration_id)
