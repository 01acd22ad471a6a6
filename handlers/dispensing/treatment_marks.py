"""Bring the treatment marks of stored records in line with the registry and the drug table (rule 43).

Doses, review duties, alerts and measures all go by the mark, which a record gets when it is stored. This job reaches the
records from before a dispenser was marked or exempted as a program, or before that was taken back. It also finds the signs of
a program among the records that were stored before the drug table had their product (rule 98).
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from functools import partial

from handlers.context import Context
from handlers.dispensing._early_signs import search_early_records
from handlers.dispensing.exemptions import DEPENDENCY_TREATMENT, may_be_treatment
from handlers.dispensing.stored_marks import find_declared_exemption, list_products, store_exemption
from handlers.dispensing.treatment_programs import is_for_dependence, is_protected, protect_stored_records
from handlers.drugs.derived_fields import is_methadone
from handlers.patients.originals import read_original
from handlers.sweeps import change
from store.contract import Row, Transaction
from store.dispensing import (
    drugs,
    exempt_records,
    number_holders,
    pharmacy_numbers,
    program_numbers,
    treatment_statuses,
)
from store.dispensing.dispensers import Dispenser
from store.dispensing.extracts import IMPORTED
from store.dispensing.pharmacy_numbers import PharmacyMatch
from store.dispensing.program_numbers import MarksChange, PendingCheck
from store.dispensing.treatment_statuses import PROGRAM, TREATMENT_MARK
from store.reviews import catch_up, projection_progress


async def update_treatment_marks(context: Context) -> AsyncIterator[None]:
    """Check the records under each number that is pending, and have its patients recounted if a mark has changed."""
    tx = context.tx
    async for _ in search_early_records(context):
        yield
    for pending in await program_numbers.load_pending_checks(tx):
        projected_seq = (await projection_progress.progress(tx)).passed_seq
        match = (await pharmacy_numbers.find_pharmacies(tx, [pending.number])).get(pending.number)
        dispenser = match.dispenser if match else None
        check = replace(pending, is_program=1) if _is_used_by_program(match, pending) else pending
        is_complete = True
        async for page in exempt_records.page_active(tx, check.number):
            if await _has_new_sign(tx, check, page):
                await change(context, partial(_protect, check=check))
            wrong_rows = await _select_wrongly_marked(tx, check, dispenser, page)
            # The projection may be about to copy the old mark of a newer record, so that one waits for the next run.
            ready_rows = [row for row in wrong_rows if row["seq"] <= projected_seq]
            is_complete &= len(ready_rows) == len(wrong_rows)
            if ready_rows:
                await change(context, partial(_record_change, check=check, upto_seq=projected_seq))
            for row in ready_rows:
                await change(context, partial(_reverse_mark, row=row, dispenser=dispenser, check=check))
            yield
        if is_complete:
            await change(context, partial(_finish, check=check))
        yield


def _is_used_by_program(match: PharmacyMatch | None, check: PendingCheck) -> bool:
    """Return whether a registered program uses the number today. It may have begun to after its entry was stored."""
    if match is None or match.kind == "former":
        return False
    return match.dispenser.dispenser == check.dispenser and match.dispenser.facility == PROGRAM


async def _has_new_sign(tx: Transaction, check: PendingCheck, rows: Sequence[Row]) -> bool:
    """Return whether the dispenser has methadone for dependence among these records, under a number that is not protected."""
    if check.is_program or await is_protected(tx, [check.number]):
        return False
    table = await drugs.load_by_ndc(tx, {product for row in rows for product in list_products(row)}) or {}
    methadone = {product for product, drug in table.items() if is_methadone(drug)}
    signs = [row for row in rows if not methadone.isdisjoint(list_products(row)) and is_for_dependence(row["original"])]
    return bool(signs and await number_holders.select_own_rows(tx, check.dispenser, signs))


async def _protect(context: Context, check: PendingCheck) -> None:
    await protect_stored_records(context.tx, check.dispenser, check.number)


async def _select_wrongly_marked(
    tx: Transaction, check: PendingCheck, dispenser: Dispenser | None, rows: Sequence[Row]
) -> list[Row]:
    """Return the dispenser's records that have the mark and should not, or the reverse."""
    if not check.is_program:
        # A mere sign never adds the mark, because that would remove the fill's MME.
        is_exempt = await _has_treatment_exemption(tx, check, dispenser)
        rows = [row for row in rows if TREATMENT_MARK in row["marks"] or (is_exempt and _is_declared(row, dispenser))]
    if not rows:
        return []
    rows = await number_holders.select_own_rows(tx, check.dispenser, rows)
    table = await drugs.load_by_ndc(tx, {product for row in rows for product in list_products(row)}) or {}
    is_hidden = await is_protected(tx, [check.number])
    wrong_rows = []
    for row in rows:
        listed_drugs = [table[product] for product in list_products(row) if product in table]
        is_from_program = bool(check.is_program) or (is_hidden and _is_claimed(row, dispenser))
        is_treatment = is_from_program and may_be_treatment(listed_drugs, read_original(row["original"])("DSP24"))
        if is_treatment != (TREATMENT_MARK in row["marks"]):
            wrong_rows.append(row)
    return wrong_rows


async def _has_treatment_exemption(tx: Transaction, check: PendingCheck, dispenser: Dispenser | None) -> bool:
    """Return whether the records' owner has a program's exemption, and nobody has decided that it is not a program."""
    if dispenser is None or dispenser.dispenser != check.dispenser:
        return False
    has_exemption = any(exemption.reason == "treatment" for exemption in dispenser.exemptions)
    return has_exemption and await treatment_statuses.load_status(tx, dispenser.dispenser) != "denied"


def _is_claimed(row: Row, dispenser: Dispenser | None) -> bool:
    """Return whether a record may have its mark from its own fields, an import or an exemption, and not from the registry."""
    original = read_original(row["original"])
    if original("DSP24") == DEPENDENCY_TREATMENT or IMPORTED in row["marks"].split():
        return True
    return _is_declared(row, dispenser)


def _is_declared(row: Row, dispenser: Dispenser | None) -> bool:
    return dispenser is not None and find_declared_exemption(row, dispenser) == "treatment"


async def _reverse_mark(context: Context, row: Row, dispenser: Dispenser | None, check: PendingCheck) -> None:
    reason = None if TREATMENT_MARK in row["marks"] else "treatment"
    await store_exemption(context, row, dispenser, reason, is_repair=check.is_repair)


async def _record_change(context: Context, check: PendingCheck, upto_seq: int) -> None:
    await program_numbers.record_change(context.tx, check, MarksChange(context.today, upto_seq))


async def _finish(context: Context, check: PendingCheck) -> None:
    if await program_numbers.finish_check(context.tx, check):
        await catch_up.queue_dispenser_recount(context.tx, [check.number])
