"""Store prescribers' additional DEA numbers, so that the records under all of them count as one prescriber's (rule 21).

Each additional number "counts as" its account's main number. The table holds numbers without punctuation (``number_key``).
Dispensation records have a dash before the suffix that identifies a prescriber within an institution: AB1234563-X12.
"""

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
    """Add a number to an account. The main number (``counts_as``) of the account's first one applies to all later ones."""
    keys = {"number_key": plain_number(number), "counts_as": plain_number(counts_as)}
    if await tx.run("further_numbers.add", account_id=account_id, **keys):
        await recount(tx, [as_reported(keys["number_key"])])


async def remove(tx: Transaction, account_id: str, number: str) -> None:
    """Remove an additional number from an account."""
    await tx.run("further_numbers.remove", account_id=account_id, number_key=plain_number(number))
    await recount(tx, [number])


async def count_as(tx: Transaction, account_id: str, number: str) -> None:
    """Make this the main number for an account's additional numbers, because the earlier one was wrong."""
    await tx.run("further_numbers.count_as", account_id=account_id, counts_as=plain_number(number))
    await recount(tx, await of_account(tx, account_id))


async def of_account(tx: Transaction, account_id: str) -> list[str]:
    """Return an account's additional numbers, as records have them. One of them may be its main number by now."""
    rows = await tx.rows("further_numbers.of_account", account_id=account_id)
    return [as_reported(row["number_key"]) for row in rows]


async def recount(tx: Transaction, numbers: Iterable[str]) -> None:
    """Queue the patients with records under these numbers for recalculation, because their prescriber has changed."""
    for number in numbers:
        for month in await treatments.months(tx):
            rows = await tx.rows("further_numbers.patients", month=month, number=number)
            await treatments.mark(tx, (row["patient_key"] for row in rows))


async def counted_as(tx: Transaction, numbers: Iterable[str]) -> dict[str, str]:
    """Return the main number for each of these numbers that is an additional number of an open account."""
    keys = {number.replace("-", "") for number in numbers}
    rows = await tx.rows("further_numbers.counted_as", numbers=json.dumps(sorted(keys))) if keys else ()
    return {as_reported(row["number_key"]): as_reported(row["counts_as"]) for row in rows}


async def by_person(tx: Transaction, records: Sequence[PatientRecord]) -> Sequence[PatientRecord]:
    """Return the records in the same order, with each additional number replaced by its prescriber's main number."""
    main_numbers = await counted_as(tx, {record.prescriber for record in records})
    if not main_numbers:
        return records
    return [
        record._replace(prescriber=main_numbers[record.prescriber]) if record.prescriber in main_numbers else record
        for record in records
    ]
