"""Bring the treatment marks of stored records in line with the registry and the drug table (rule 43).

Doses, review duties, alerts and measures all go by the mark, which a record gets when it is stored. This job reaches the
records from before a dispenser was marked or exempted as a program, or before that was taken back. It also protects a
dispenser whose stored records turn out to be methadone for dependence, once the drug table has their product (rule 98).

*Protected* records are hidden from law enforcement, for which a mere suspicion is enough. The *mark* needs more, because it
removes a fill's MME: the registry's word that the dispenser is a program, or a basis in the record itself.
"""

from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Literal, NamedTuple

from handlers.context import Context
from handlers.dispensing.checks.exemptions import may_be_treatment
from handlers.dispensing.registry._early_signs import search_early_records
from handlers.dispensing.registry.stored_marks import find_declared_exemption, list_products, store_exemption
from handlers.dispensing.registry.treatment_programs import is_for_dependence, is_protected, protect_stored_records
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
from store.dispensing.drugs import Drug
from store.dispensing.extracts import IMPORTED
from store.dispensing.pharmacy_numbers import PharmacyMatch
from store.dispensing.program_numbers import MarksChange, PendingCheck
from store.dispensing.treatment_statuses import PROGRAM, TREATMENT_MARK
from store.reviews import catch_up, projection_progress


class _Correction(NamedTuple):
    """A record whose mark is wrong, and the exemption that it should have."""

    row: Row
    reason: Literal["treatment"] | None


async def update_treatment_marks(context: Context) -> AsyncIterator[None]:
    """Check the records under each number that is pending, and have its patients recounted if a mark has changed."""
    async for _ in search_early_records(context):
        yield
    for pending in await program_numbers.load_pending_checks(context.tx):
        async for _ in _check_number(context, pending):
            yield
        yield


async def _check_number(context: Context, pending: PendingCheck) -> AsyncIterator[None]:
    """Correct the marks under one number, and yield after each page. The check stays pending if a record has to wait."""
    tx = context.tx
    projected_seq = (await projection_progress.progress(tx)).passed_seq
    match = (await pharmacy_numbers.find_pharmacies(tx, [pending.number])).get(pending.number)
    dispenser = match.dispenser if match else None
    check = replace(pending, is_program=1) if _is_used_by_program(match, pending) else pending
    is_complete = True
    async for page in exempt_records.page_active(tx, check.number):
        if await _has_unprotected_methadone_treatment(tx, check, page):
            await change(context, partial(_protect, check=check))
        corrections = await _find_corrections(tx, check, dispenser, page)
        # The projection may be about to copy the old mark of a newer record, so that one waits for the next run.
        ready = [correction for correction in corrections if correction.row["seq"] <= projected_seq]
        is_complete &= len(ready) == len(corrections)
        await _apply_corrections(context, check, dispenser, ready, upto_seq=projected_seq)
        yield
    if is_complete:
        await change(context, partial(_finish, check=check))


def _is_used_by_program(match: PharmacyMatch | None, check: PendingCheck) -> bool:
    """Return whether a registered program uses the number today. It may have begun to after its entry was stored."""
    if match is None or match.kind == "former":
        return False
    return match.dispenser.dispenser == check.dispenser and match.dispenser.facility == PROGRAM


async def _has_unprotected_methadone_treatment(tx: Transaction, check: PendingCheck, rows: Sequence[Row]) -> bool:
    """Return whether the dispenser has methadone for dependence among these records, under a number that is not protected."""
    if check.is_program or await is_protected(tx, [check.number]):
        return False
    if await number_holders.was_given_up_as(tx, check.number, check.dispenser, "denied"):
        return False
    table = await _load_drugs(tx, rows)
    methadone = {product for product, drug in table.items() if is_methadone(drug)}
    methadone_rows = (row for row in rows if not methadone.isdisjoint(list_products(row)))
    treatment_rows = [row for row in methadone_rows if is_for_dependence(row["original"])]
    return bool(treatment_rows and await number_holders.select_own_rows(tx, check.dispenser, treatment_rows))


async def _find_corrections(
    tx: Transaction, check: PendingCheck, dispenser: Dispenser | None, rows: Sequence[Row]
) -> list[_Correction]:
    """Return a correction for each of the dispenser's records that has the mark and should not, or the reverse."""
    if not check.is_program:  # Then only an exemption can add a mark.
        is_exempt = await _has_treatment_exemption(tx, check, dispenser)
        rows = [row for row in rows if _has_mark(row) or (is_exempt and _is_in_treatment_exemption(row, dispenser))]
    if not rows:
        return []
    rows = await number_holders.select_own_rows(tx, check.dispenser, rows)
    table = await _load_drugs(tx, rows)
    is_number_protected = await is_protected(tx, [check.number])
    corrections = []
    for row in rows:
        is_from_program = bool(check.is_program) or (is_number_protected and _has_own_basis(row, dispenser))
        needs_mark = is_from_program and _may_be_treatment(row, table)
        if needs_mark != _has_mark(row):
            corrections.append(_Correction(row, "treatment" if needs_mark else None))
    return corrections


async def _has_treatment_exemption(tx: Transaction, check: PendingCheck, dispenser: Dispenser | None) -> bool:
    """Return whether the records' owner has a program's exemption, and nobody has decided that it is not a program."""
    if dispenser is None or dispenser.dispenser != check.dispenser:
        return False
    has_exemption = any(exemption.reason == "treatment" for exemption in dispenser.exemptions)
    return has_exemption and await treatment_statuses.load_status(tx, dispenser.dispenser) != "denied"


def _has_own_basis(row: Row, dispenser: Dispenser | None) -> bool:
    """Return whether a record may have its mark from its own fields, an import or an exemption, and not from the registry."""
    is_imported = IMPORTED in row["marks"].split()
    return is_for_dependence(row["original"]) or is_imported or _is_in_treatment_exemption(row, dispenser)


def _is_in_treatment_exemption(row: Row, dispenser: Dispenser | None) -> bool:
    return dispenser is not None and find_declared_exemption(row, dispenser) == "treatment"


def _may_be_treatment(row: Row, table: Mapping[str, Drug]) -> bool:
    listed_drugs = [table[product] for product in list_products(row) if product in table]
    treatment_type = read_original(row["original"])("DSP24")
    return may_be_treatment(listed_drugs, treatment_type)


def _has_mark(row: Row) -> bool:
    return TREATMENT_MARK in row["marks"]


async def _load_drugs(tx: Transaction, rows: Sequence[Row]) -> Mapping[str, Drug]:
    return await drugs.load_by_ndc(tx, {product for row in rows for product in list_products(row)}) or {}


async def _apply_corrections(
    context: Context,
    check: PendingCheck,
    dispenser: Dispenser | None,
    corrections: Sequence[_Correction],
    *,
    upto_seq: int,
) -> None:
    if corrections:
        await change(context, partial(_record_change, check=check, upto_seq=upto_seq))
    for correction in corrections:
        await change(context, partial(_store_mark, correction=correction, dispenser=dispenser, check=check))


async def _store_mark(
    context: Context, correction: _Correction, dispenser: Dispenser | None, check: PendingCheck
) -> None:
    await store_exemption(context, correction.row, dispenser, correction.reason, is_repair=check.is_repair)


async def _protect(context: Context, check: PendingCheck) -> None:
    await protect_stored_records(context.tx, check.dispenser, check.number)


async def _record_change(context: Context, check: PendingCheck, upto_seq: int) -> None:
    await program_numbers.record_change(context.tx, check, MarksChange(context.today, upto_seq))


async def _finish(context: Context, check: PendingCheck) -> None:
    if await program_numbers.finish_check(context.tx, check):
        await catch_up.queue_dispenser_recount(context.tx, [check.number])
