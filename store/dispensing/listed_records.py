"""Read which records a pharmacy has stored or must correct, without their patients and drugs (rules 42, 47)."""

from collections.abc import Collection, Sequence
from datetime import date
from typing import NamedTuple

from store.contract import Row, Transaction
from store.dispensing.dispensations import name_key_columns
from store.dispensing.dispensers import Period
from store.fill_rows import FillKey


class UncorrectedRecord(NamedTuple):
    """A record that has an open error. A value is empty if it was itself invalid."""

    dispenser: str
    prescription_number: str
    filled_on: str


async def load_page(
    tx: Transaction,
    number: str,
    period: Period,
    *,
    senders: Collection[str] | None,
    owner: str | None,
    after: FillKey | None,
    limit: int,
) -> Sequence[Row]:
    """Return the records that were filled in a period, by date and key, each with the message that last changed it.

    Args:
        tx: The transaction.
        number: The number under which the records are stored.
        period: The first and the last date filled.
        senders: If given, one of them must have sent a version of the record.
        owner: If given, the record must belong to the dispenser with this key (see ``number_holders.py``).
        after: The last record of the previous page.
        limit: The largest number of records.
    """
    from_on, to_on = period
    after = after or FillKey(number, "", "", 0, "", 0)
    return await tx.rows(
        "listed_records.page",
        **name_key_columns(after),
        from_on=max(from_on.isoformat(), after.filled_on),
        to_on=to_on,
        takes_any_sender=int(senders is None),
        senders=sorted(senders or ()),
        owner=owner or "",
        limit=limit,
    )


async def find_first_reportable_day(tx: Transaction, numbers: Collection[str], period: Period) -> date | None:
    """Return the first day of a period on which an active record was filled that is neither exempt nor unreportable."""
    from_on, to_on = period
    (row,) = await tx.rows("listed_records.first_reportable_day", numbers=list(numbers), from_on=from_on, to_on=to_on)
    return date.fromisoformat(row["filled_on"]) if row["filled_on"] else None


async def load_uncorrected(tx: Transaction, numbers: Collection[str], *, sender: str) -> list[UncorrectedRecord]:
    """Return the records with an open error under these numbers. Under the empty number, only the sender's count."""
    rows = await tx.rows("listed_records.uncorrected", numbers=sorted(numbers), sender=sender)
    return [UncorrectedRecord(*row) for row in rows]
