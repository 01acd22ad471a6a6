"""Record every view of patient data, so that the audits of the patient and of the viewer both show it (rules 60, 104, 124).

Code that returns patient data calls ``record_view``. ``handlers.history.auditing.audit_omissions`` states the exemptions.
"""

import json
from collections.abc import Collection, Iterable
from datetime import datetime
from typing import Final

from handlers.context import AnyContext
from handlers.patients.keys import split_patient_id
from messages.message import normalize_address
from messages.values.operators import build_operator_id
from store.accounts import accounts
from store.contract import Transaction
from store.history import releases, searches, views
from store.history.releases import Release
from store.history.requests import Request
from store.history.views import View, ViewKind
from store.operations.audit import Change, Operator
from store.operations.recording import Recording
from store.reviews import reviews

_NO_MESSAGE_SEQ: Final = 0
_NO_RECORDS: Final = ("", "")
"""The key and the suffix for a view of a typed name."""


async def record_view(tx: Transaction, view: View, patient_ids: Iterable[str], *, now: datetime, seq: int) -> None:
    """Record that the viewer saw each of these patients. Each entry has one patient, so that it reveals no other.

    Reports, candidates and queries have tables of their own, and all other kinds of view share one. There, a view with
    ``criteria`` is of a typed name, and is stored under no patient.
    """
    distinct_ids = list(dict.fromkeys(patient_ids))
    if view.kind == "report":
        await _record_release(tx, view, distinct_ids, now=now, seq=seq)
    elif view.kind == "candidate":  # The stored request has all other details.
        await searches.log_offers(tx, view.request_id, distinct_ids)
    elif view.kind == "query":
        await _record_queries(tx, view, distinct_ids, now=now, seq=seq)
    elif view.criteria:
        await views.insert(tx, view, [_NO_RECORDS], now=now, seq=seq)
    else:
        await views.insert(tx, view, map(split_patient_id, distinct_ids), now=now, seq=seq)


async def _record_release(tx: Transaction, view: View, patient_ids: list[str], *, now: datetime, seq: int) -> None:
    release = Release(
        request_id=view.request_id,
        account_id=view.viewer_id,
        role=view.role,
        on_behalf_of=view.on_behalf_of,
        case_number=view.case_number,
        reason=view.reason,
    )
    await releases.insert(tx, release, patient_ids, now=now, seq=seq)


async def _record_queries(tx: Transaction, view: View, patient_ids: list[str], *, now: datetime, seq: int) -> None:
    for key, suffix in map(split_patient_id, patient_ids):
        await reviews.log_query(
            tx,
            key,
            part=suffix,
            requester_id=view.viewer_id,
            on_behalf_of=view.on_behalf_of or None,
            case_number=view.case_number or None,
            now=now,
            seq=seq,
        )


async def record_message_view(
    context: AnyContext, kind: ViewKind, patient_ids: Collection[str], **details: str
) -> None:
    """Record that the person behind this message saw these patients. ``details`` are further fields of ``View``."""
    if patient_ids or details.get("criteria"):
        viewer_id, role = await identify_viewer(context)
        view = View(kind=kind, viewer_id=viewer_id, role=role, **details)
        await record_view(context.tx, view, patient_ids, now=context.now, seq=context.seq)


async def record_listed_persons(context: AnyContext, request: Request, listed: str, numbers: Collection[int]) -> None:
    """Record the other persons in a reply. ``listed`` has the request's persons as JSON, and ``numbers`` those in this reply."""
    if not numbers:
        return
    # Each entry is a patient ID and that person's description, which is JSON itself.
    persons = [(patient_id, json.loads(description)) for patient_id, description in json.loads(listed or "[]")]
    patient_ids = [patient_id for patient_id, person in persons if person["no"] in numbers]
    supervisor_id = request.on_behalf_of if context.message.requester == request.requester_id else ""
    await record_message_view(
        context, "similar", patient_ids, on_behalf_of=supervisor_id, case_number=request.case_number
    )


async def record_operator_view(
    tx: Transaction, kind: ViewKind, patient_ids: Collection[str], *, operator: Operator, reason: str, now: datetime
) -> list[Change]:
    """Record that a command shows these patients. Return the changes, which belong into the command's audit entry."""
    view = View(
        kind=kind,
        viewer_id=build_operator_id(operator.name),
        role="System operator",
        operator=operator.name,
        reason=reason,
    )
    recording = Recording(tx, operator.audit_keys.first)
    await record_view(recording, view, patient_ids, now=now, seq=_NO_MESSAGE_SEQ)
    return recording.changes


async def identify_viewer(context: AnyContext) -> tuple[str, str]:
    """Return the account ID and the role of a message's acting person. An administrator without an account has an address."""
    person = getattr(context.message, context.message.acting)
    if "@" in person:
        account = await accounts.find_by_address(context.tx, person)
        return (account.account_id, account.role) if account else (normalize_address(person), "Admin")
    account = await accounts.get(context.tx, person)
    return person, account.role if account else ""
