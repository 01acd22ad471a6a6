"""Log each release of a patient's fills: who received them, when and why (rules 104 and 112)."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime

from store.contract import Row, Transaction, format_db_timestamp


@dataclass(frozen=True, slots=True, kw_only=True)
class Release:
    """A reply that contained fills: who received it, for which request, and why. Fields that do not apply are empty."""

    request_id: str
    account_id: str
    role: str
    on_behalf_of: str = ""
    """The supervisor's account, if a delegate made the request."""
    case_number: str = ""
    reason: str = ""


async def insert(tx: Transaction, release: Release, patient_ids: Iterable[str], *, now: datetime, seq: int) -> None:
    """Log that these patients' fills were in the reply to the message with the sequence number ``seq``."""
    details = (
        format_db_timestamp(now),
        release.request_id,
        release.account_id,
        release.on_behalf_of,
        release.role,
        release.case_number,
        release.reason,
    )
    await tx.insert_all("releases.add", [(patient_id, seq, *details) for patient_id in sorted(set(patient_ids))])


async def load_by_patient_keys(tx: Transaction, keys: Collection[str], *, limit: int) -> Sequence[Row]:
    """Return the logged releases of the patients with these keys, newest first."""
    return await tx.rows("releases.of_keys", keys=sorted(keys), limit=limit)


async def patients(tx: Transaction, request_id: str) -> Sequence[str]:
    """Return the IDs of the patients whose fills were in the replies to a request."""
    return [row["patient_id"] for row in await tx.rows("releases.patients", request_id=request_id)]


async def load_reply_patients(tx: Transaction, request_id: str, *, seq: int) -> list[str]:
    """Return the IDs of the patients whose fills were in the reply to one message."""
    return [row["patient_id"] for row in await tx.rows("approvals.patients_of_page", request_id=request_id, seq=seq)]
