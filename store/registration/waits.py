"""Store what people were told about a registration, link request or role change that waits for them (rule 12)."""

from dataclasses import dataclass
from datetime import date, datetime

from store.contract import Transaction
from store.fields import build_from_row, run_with_attribute_parameters


@dataclass(frozen=True, slots=True)
class WaitRecord:
    """What was sent about the latest wait of one registration, link request or role change."""

    since: datetime
    """When that wait began."""
    expires_on: date | None = None
    """The latest expiration date that was granted, in this wait or an earlier one."""
    is_announced: bool = False
    """Whether an email has given an expiration date in this wait."""
    is_stranded: bool = False
    """Whether no supervisor was able to respond when the wait was last followed up."""
    reminded_on: date | None = None
    requester_count: int = 0
    """How often the requester has been reminded in this wait."""
    supervisor_count: int = 0


async def get(tx: Transaction, wait_key: str) -> WaitRecord | None:
    """Return the record of a wait, or None if nothing is stored about it."""
    row = await tx.row("waits.one", wait_key=wait_key)
    return None if row is None else build_from_row(WaitRecord, row)


async def put(tx: Transaction, wait_key: str, record: WaitRecord) -> None:
    """Store the record of a wait. Its expiration date can only become later."""
    flags = {"is_announced": int(record.is_announced), "is_stranded": int(record.is_stranded)}
    await run_with_attribute_parameters(tx, "waits.put", record, wait_key=wait_key, **flags)
