"""Store the further DEA numbers of prescribers, and count the records under all of them as one prescriber's (rule 21)."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence

from messages.values.identifiers import DEA_LENGTH, prescribing_number
from messages.values.typed import plain_number
from store.contract import Transaction
from store.reviews import treatments
from store.reviews.treatments import PatientRecord


def as_reported(number_key: str) -> str:
    """Return a normalized DEA number as records have it, with a dash before its suffix."""
    return prescribing_number(number_key[:DEA_LENGTH], number_key[DEA_LENGTH:])


async def add(tx: Transaction, account_id: str, number: str, *, counts_as: str) -> None:
    """Store a further number. The ``counts_as`` of an account's first one holds for all later ones."""
    keys = {"number_key": plain_number(number), "counts_as": plain_number(counts_as)}
    if await tx.run("further_numbers.add", account_id=account_id, **keys):
        await recount(tx, [as_reported(keys["number_key"])])


async def remove(tx: Transaction, account_id: str, number: str) -> None:
    """Take a further number from an account."""
    await tx.run("further_numbers.remove", account_id=account_id, number_key=plain_number(number))
    await recount(tx, [number])


async def count_as(tx: Transaction, account_id: str, number: str) -> None:
    """Count the further numbers of an account as this one, because the earlier main number was wrong."""
    await tx.run("further_numbers.count_as", account_id=account_id, counts_as=plain_number(number))
    await recount(tx, await of_account(tx, account_id))


async def of_account(tx: Transaction, account_id: str) -> list[str]:
    """Return the further numbers of an account, as records have them. One may be its main number by now."""
    rows = await tx.rows("further_numbers.of_account", account_id=account_id)
    return [as_reported(row["number_key"]) for row in rows]


async def recount(tx: Transaction, numbers: Iterable[str]) -> None:
    """Mark the patients who have records under these numbers, because those count for another prescriber now."""
    for number in numbers:
        for month in await treatments.months(tx):
            rows = await tx.rows("further_numbers.patients", month=month, number=number)
            await treatments.mark(tx, (row["patient_key"] for row in rows))


async def counted_as(tx: Transaction, numbers: Iterable[str]) -> dict[str, str]:
    """Return the number that each of these counts as, if it is a further number of an open account."""
    keys = {number.replace("-", "") for number in numbers}
    rows = await tx.rows("further_numbers.counted_as", numbers=json.dumps(sorted(keys))) if keys else ()
    return {as_reported(row["number_key"]): as_reported(row["counts_as"]) for row in rows}


async def by_person(tx: Transaction, records: Sequence[PatientRecord]) -> Sequence[PatientRecord]:
    """Return the records in the same order, with one number for each prescriber whose open account has several."""
    main = await counted_as(tx, {record.prescriber for record in records})
    if not main:
        return records
    return [
        record._replace(prescriber=main[record.prescriber]) if record.prescriber in main else record
        for record in records
    ]
