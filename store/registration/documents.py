"""Store references to the documents of a registration, and how they were judged. They are never deleted (rules 4 and 62)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from messages.approval import ApprovalDocumentJudged
from messages.registration import RegistrationDocumentReceived
from store.contract import Row, Transaction
from store.fields import run_with, values_of


@dataclass(frozen=True, slots=True)
class Document:
    """The last document of its type, with its deficiencies."""

    document_id: str
    state: Literal["received", "accepted", "deficient"]
    lacks: tuple[str, ...]


async def insert(tx: Transaction, message: RegistrationDocumentReceived, *, seq: int) -> bool:
    """Store a reference to a document. Return False if the registration already has a document with this id."""
    is_new = await run_with(tx, "documents.insert", message, seq=seq) == 1
    if is_new and message.administrator is not None:
        await run_with(tx, "documents.added_by", message, added_by=message.administrator)
    return is_new


async def judge(tx: Transaction, message: ApprovalDocumentJudged, *, now: datetime) -> bool:
    """Store an administrator's decision about a document. Return False if there is no such document."""
    lacks, by = " ".join(message.deficiencies), message.administrator
    values = values_of("documents.judge", message, state=message.verdict, lacks=lacks, judged_by=by, judged_at=now)
    return await tx.run("documents.judge", **values) == 1


async def judge_again(tx: Transaction, registration_id: str) -> None:
    """Take back the acceptance of the identity documents, because the form now names another person."""
    await tx.run("documents.judge_again", registration_id=registration_id)


async def latest(tx: Transaction, registration_id: str) -> Mapping[str, Document]:
    """Return the last document of each type."""
    rows = await tx.rows("documents.latest", registration_id=registration_id)
    return {r["document"]: Document(r["document_id"], r["state"], tuple((r["lacks"] or "").split())) for r in rows}


async def listed(tx: Transaction, registration_id: str) -> Sequence[Row]:
    """Return all documents of a registration, oldest first."""
    return await tx.rows("documents.listed", registration_id=registration_id)
