"""Begin and end the protection of opioid treatment programs' records (rule 98).

``number_holders.find_treatment_numbers`` says which records are protected. A disclosure cannot be taken back, so any sign of a
program begins the protection, and only an answer to that sign ends it. Until somebody answers, administrators have a task.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from handlers.dispensing.exemptions import DEPENDENCY_TREATMENT
from handlers.dispensing.register_checks import PharmacyRegistration
from handlers.patients.originals import read_original
from messages.dispenser import DispenserChanged, DispenserRegistered
from store.contract import Transaction
from store.dispensing import dispensers, number_holders, pharmacy_numbers, program_numbers, treatment_statuses
from store.dispensing.dispensations import Content
from store.dispensing.dispensers import Dispenser
from store.dispensing.treatment_statuses import PROGRAM, TREATMENT_MARK, UNDECIDED, Status


class _Claim(NamedTuple):
    """A sign of a program. It is about either a dispenser's key or an unregistered number, and the other is empty."""

    dispenser: str
    number: str
    status: Status


async def is_protected(tx: Transaction, numbers: Collection[str]) -> bool:
    """Return whether the records under any of these numbers are protected."""
    return bool(await number_holders.find_treatment_numbers(tx, numbers))


async def is_undecided(tx: Transaction, dispenser: Dispenser) -> bool:
    """Return whether a dispenser is protected only until an administrator decides whether it is a program."""
    return dispenser.facility != PROGRAM and await treatment_statuses.load_status(tx, dispenser.dispenser) in UNDECIDED


async def counts_as_program(tx: Transaction, dispenser: Dispenser) -> bool:
    """Return whether a dispenser is a program, or is protected as one until that is decided."""
    return dispenser.facility == PROGRAM or await is_undecided(tx, dispenser)


async def protect_exempt_dispenser(tx: Transaction, dispenser: str, reason: str) -> None:
    """Protect a dispenser whose new exemption is a treatment program's. The protection outlasts the exemption."""
    if reason == "treatment":
        await treatment_statuses.set_status(tx, dispenser, "exemption")
        await _protect_other_sites(tx, dispenser)


async def protect_imported_program(tx: Transaction, dispenser: Dispenser) -> bool:
    """Protect a dispenser that an import calls a program without changing its type. Return whether the protection is new."""
    status = await treatment_statuses.load_status(tx, dispenser.dispenser)
    if status == "denied":
        return False
    await treatment_statuses.set_status(tx, dispenser.dispenser, "imported")
    await _protect_other_sites(tx, dispenser.dispenser)
    return status not in UNDECIDED


async def protect_records(tx: Transaction, runs: Iterable[tuple[PharmacyRegistration, Sequence[Content]]]) -> None:
    """Protect the senders of these records, and the unregistered numbers in them, if they are a program's.

    Another entry's NPI or NCPDP number in the records is remembered, because that entry may turn out to be a program.
    """
    claims: set[_Claim] = set()
    other_sites: set[tuple[str, str]] = set()
    for source, contents in runs:
        claims.update(_iter_claims(source, contents))
        await _check_former_numbers(tx, source, contents)
        await _follow_unregistered_numbers(tx, source, contents)
        await _watch_unlisted_products(tx, source, contents)
        for key in source.other_entries:
            other_sites.update((key, content.dispenser) for content in contents)
    await treatment_statuses.add_other_sites(tx, other_sites)
    for claim in sorted(claims):
        await _add_claim(tx, claim)


def _iter_claims(source: PharmacyRegistration, contents: Sequence[Content]) -> Iterator[_Claim]:
    sign = source.sign
    if sign is None and _reports_treatment(source, contents):
        sign = "records"
    if sign is None or not contents:
        return
    numbers = {content.dispenser for content in contents}
    if source.known is not None:
        yield _Claim(source.known.dispenser, "", sign)
        numbers.difference_update(source.known.numbers, source.known.shared_numbers)
    yield from (_Claim("", number, sign) for number in numbers)


def _reports_treatment(source: PharmacyRegistration, contents: Sequence[Content]) -> bool:
    """Return whether a record is marked, or is methadone for dependence. Unlike buprenorphine, only programs dispense that."""
    if any(TREATMENT_MARK in content.marks for content in contents):
        return True
    if not source.methadone:
        return False
    methadone = (content for content in contents if not source.methadone.isdisjoint(content.products))
    return any(is_for_dependence(content.original) for content in methadone)


def is_for_dependence(original: str) -> bool:
    """Return whether a record, as it was reported, gives opioid dependence as its purpose."""
    return read_original(original)("DSP24") == DEPENDENCY_TREATMENT


async def _follow_unregistered_numbers(
    tx: Transaction, source: PharmacyRegistration, contents: Sequence[Content]
) -> None:
    """Remember the DEA number that a program's entry lacks, so that a later drug table reaches the marks under it."""
    program = source.known
    if program is None or not source.is_program or program.dea:
        return
    numbers = {content.dispenser for content in contents}.difference(program.numbers, program.shared_numbers)
    await program_numbers.set_program(tx, program.dispenser, numbers, is_program=True)


async def _watch_unlisted_products(tx: Transaction, source: PharmacyRegistration, contents: Sequence[Content]) -> None:
    """Remember who reports an unlisted product for dependence, because a later drug table may show that it is methadone."""
    if source.listed_products is None:  # ``_early_signs.py`` reads these records once there is a table.
        return
    unlisted = (content for content in contents if not source.listed_products.issuperset(content.products))
    for number in sorted({content.dispenser for content in unlisted if is_for_dependence(content.original)}):
        await program_numbers.watch(tx, source.known.dispenser if source.known else "", number)


async def protect_stored_records(tx: Transaction, dispenser: str, number: str) -> None:
    """Protect a number whose stored records have turned out to be a sign. ``dispenser`` is their owner's key, or empty."""
    holder = await dispensers.get(tx, number)
    if holder is None:
        await _add_claim(tx, _Claim("", number, "records"))
    if owner := dispenser or (holder.dispenser if holder else ""):
        await _add_claim(tx, _Claim(owner, "", "records"))


async def _check_former_numbers(tx: Transaction, source: PharmacyRegistration, contents: Sequence[Content]) -> None:
    """Have the marks under former numbers checked, because a buyer's revision was checked under the buyer's own number."""
    dispenser = source.known
    if dispenser is None or not (dispenser.former_numbers or dispenser.shared_numbers):
        return
    numbers = {content.dispenser for content in contents}.difference(dispenser.current_numbers)
    numbers &= {*dispenser.former_numbers, *dispenser.shared_numbers}
    await program_numbers.request_check(tx, dispenser.dispenser, numbers, is_known_only=not source.is_program)


async def _add_claim(tx: Transaction, claim: _Claim) -> None:
    is_new = await treatment_statuses.add_claim(tx, dispenser=claim.dispenser, number=claim.number, status=claim.status)
    if is_new and claim.dispenser:
        await _protect_other_sites(tx, claim.dispenser)


async def _protect_other_sites(tx: Transaction, program: str) -> None:
    """Protect the stored fills that came with a protected dispenser's NPI or NCPDP number, as if they arrived now."""
    for number in await treatment_statuses.load_other_sites(tx, program):
        site = await dispensers.get(tx, number)
        if site is None:
            await _add_claim(tx, _Claim("", number, "shared"))
        else:
            await _add_claim(tx, _Claim(site.dispenser, "", "shared"))


async def apply_decision(
    tx: Transaction,
    message: DispenserRegistered | DispenserChanged,
    before: Dispenser | None,
    after: Dispenser,
    hidden_before: Collection[str],
) -> None:
    """Store what a registry message decides about being a program, if anything, after the entry has been stored.

    ``hidden_before`` has those of the dispenser's old and new numbers that were protected before the message.
    """
    is_none = message.facility == "none"
    has_none_changed = await treatment_statuses.set_type_none(tx, after.dispenser, is_none=is_none)
    if after.facility == PROGRAM:
        return
    is_new_type = before is not None and (after.facility != before.facility or has_none_changed)
    if not _is_decision(message, is_new_type=is_new_type):
        if before is not None and before.facility == PROGRAM:
            await treatment_statuses.set_status(tx, after.dispenser, "omitted")
        return
    is_sale = before is not None and not set(before.current_numbers).issubset(after.current_numbers)
    if is_sale and before is not None and await counts_as_program(tx, before):
        await _keep_seller_protected(tx, before, after, hidden_before)
    if await _has_sign(tx, before, after, hidden_before):
        await _deny(tx, after, is_sale=is_sale)


async def _keep_seller_protected(
    tx: Transaction, before: Dispenser, after: Dispenser, hidden_before: Collection[str]
) -> None:
    """Keep all of a seller's numbers protected. A decision that comes with a sale is only about the buyer."""
    sellers_numbers = set(before.numbers).difference(after.current_numbers)
    for number in sorted(sellers_numbers.intersection(hidden_before)):
        await number_holders.keep_protected(tx, number, before.dispenser)
    if before.facility == PROGRAM and not before.dea:  # Its records may be under a DEA number that it never registered.
        reported = await treatment_statuses.load_other_sites(tx, before.dispenser)
        unregistered = set(reported).difference(await dispensers.load_by_number(tx, reported) or {})
        await program_numbers.set_program(tx, before.dispenser, unregistered, is_program=True)


def _is_decision(message: DispenserRegistered | DispenserChanged, *, is_new_type: bool) -> bool:
    if message.facility is None:
        return False
    if message.keeps_protection is not None:
        return not message.keeps_protection
    # Scripts register their whole list again and again, and clients resend the whole entry to change any value.
    return isinstance(message, DispenserChanged) and is_new_type


async def _has_sign(
    tx: Transaction, before: Dispenser | None, after: Dispenser, hidden_before: Collection[str]
) -> bool:
    """Return whether there is a question to answer. A number that is hidden only as another dispenser's asks none."""
    if await is_undecided(tx, after):
        return True
    if before is None:
        return False
    own_numbers = set(before.current_numbers).difference(before.shared_numbers)
    return before.facility == PROGRAM or not own_numbers.isdisjoint(hidden_before)


async def _deny(tx: Transaction, dispenser: Dispenser, *, is_sale: bool) -> None:
    """End a dispenser's protection, and have the marks of its records removed. A sold program's former numbers keep both."""
    key = dispenser.dispenser
    await treatment_statuses.set_status(tx, key, "denied")
    all_numbers = (await number_holders.load_histories(tx, [key]))[key].identifying
    revealed = all_numbers - await number_holders.find_treatment_numbers(tx, all_numbers)
    in_use = dispenser.current_numbers if is_sale else await _list_numbers_in_use(tx, dispenser)
    numbers = revealed.union(in_use)
    await program_numbers.set_program(tx, key, numbers, is_program=False)
    await program_numbers.request_check(tx, key, numbers)


async def _list_numbers_in_use(tx: Transaction, dispenser: Dispenser) -> list[str]:
    """Return a dispenser's current numbers. If its entry lacks a DEA number, add those under which it has reported."""
    numbers = dispenser.numbers if dispenser.dea else await pharmacy_numbers.list_record_numbers(tx, dispenser)
    return [number for number in numbers if number not in dispenser.former_numbers]


async def follow_program(tx: Transaction, dispenser: Dispenser) -> None:
    """Extend what a stored entry says about being a program to the dispenser's stored records and its other sites."""
    if dispenser.facility == PROGRAM:
        numbers = await _list_numbers_in_use(tx, dispenser)
        await program_numbers.set_program(tx, dispenser.dispenser, numbers, is_program=True)
    if await counts_as_program(tx, dispenser):
        await _protect_other_sites(tx, dispenser.dispenser)
