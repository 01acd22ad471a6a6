"""Begin and end the protection of opioid treatment programs' records (rule 98).

*Protected* records are hidden from law enforcement. ``number_holders.find_treatment_numbers`` says which they are. A disclosure
cannot be taken back, so any *sign* of a program begins the protection, and only a decision ends it.

For example, a pharmacy reports methadone for opioid dependence. That sign gives it the status ``records``, so it is *undecided*:
its records are protected, and administrators have a task. If one of them makes its facility type a treatment program, the
protection stays. Another type with ``keeps_protection`` set to false gives it the status ``denied``, and ends the protection.
``treatment_statuses.Status`` lists all statuses.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple

from handlers.dispensing.checks.exemptions import DEPENDENCY_TREATMENT
from handlers.dispensing.checks.register_checks import PharmacyRegistration
from handlers.dispensing.registry.sales import is_sale
from handlers.patients.originals import read_original
from messages.dispenser import DispenserChanged, DispenserRegistered
from store.contract import Transaction
from store.dispensing import dispensers, number_holders, pharmacy_numbers, program_numbers, treatment_statuses
from store.dispensing.dispensations import Content
from store.dispensing.dispensers import Dispenser
from store.dispensing.treatment_statuses import PROGRAM, TREATMENT_MARK, UNDECIDED, Status

type _Run = tuple[PharmacyRegistration, Sequence[Content]]


class _Sign(NamedTuple):
    """A sign that a registered dispenser, or an unregistered number, is a program's. ``status`` says what the sign is.

    With a dispenser, ``number`` is the one under which the records came.
    """

    dispenser: str
    number: str
    status: Status

    @classmethod
    def for_number(cls, number: str, status: Status) -> _Sign:
        return cls(dispenser="", number=number, status=status)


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


async def protect_records(tx: Transaction, runs: Iterable[_Run]) -> None:
    """Protect the senders of these records, and the unregistered numbers in them, if they are a program's.

    Another entry's NPI or NCPDP number in the records is remembered, because that entry may turn out to be a program.
    """
    signs: set[_Sign] = set()
    other_sites: set[tuple[str, str]] = set()
    for pharmacy, contents in await _recheck_shared_numbers(tx, list(runs)):
        signs.update(_list_signs(pharmacy, contents))
        await _check_former_numbers(tx, pharmacy, contents)
        await _follow_unregistered_numbers(tx, pharmacy, contents)
        await _watch_unlisted_products(tx, pharmacy, contents)
        for key in pharmacy.other_entries:
            other_sites.update((key, content.dispenser) for content in contents)
    await treatment_statuses.add_other_sites(tx, other_sites)
    for sign in sorted(signs):
        await _store_sign(tx, sign)


async def _recheck_shared_numbers(tx: Transaction, runs: Sequence[_Run]) -> Sequence[_Run]:
    """Give a sign to each pharmacy that has the NPI or NCPDP number of an entry which has become a program since its check."""
    shared_keys = {key for pharmacy, _ in runs if pharmacy.sign is None for key in pharmacy.other_entries}
    programs = {key for key in sorted(shared_keys) if await treatment_statuses.lock_and_check_program(tx, key)}
    if not programs:
        return runs
    statuses = await treatment_statuses.load_statuses(tx, {site.known.dispenser for site, _ in runs if site.known})
    rechecked: list[_Run] = []
    for pharmacy, contents in runs:
        is_denied = pharmacy.known is not None and statuses.get(pharmacy.known.dispenser) == "denied"
        has_new_sign = pharmacy.sign is None and not is_denied and not programs.isdisjoint(pharmacy.other_entries)
        rechecked.append((replace(pharmacy, sign="shared") if has_new_sign else pharmacy, contents))
    return rechecked


def _list_signs(pharmacy: PharmacyRegistration, contents: Sequence[Content]) -> list[_Sign]:
    """Return no signs, or one for the pharmacy's entry and one for each number in the records that the entry lacks."""
    status = pharmacy.sign
    if status is None and _reports_treatment(pharmacy, contents):
        status = "records"
    if status is None or not contents:
        return []
    signs = [_Sign.for_number(number, status) for number in _find_numbers_outside_entry(pharmacy.known, contents)]
    if pharmacy.known is not None:
        key = pharmacy.known.dispenser
        signs += [_Sign(key, number, status) for number in {content.dispenser for content in contents}]
    return signs


def _find_numbers_outside_entry(entry: Dispenser | None, contents: Sequence[Content]) -> set[str]:
    numbers = {content.dispenser for content in contents}
    return numbers if entry is None else numbers.difference(entry.numbers, entry.shared_numbers)


def _reports_treatment(pharmacy: PharmacyRegistration, contents: Sequence[Content]) -> bool:
    """Return whether a record is marked, or is methadone for dependence. Unlike buprenorphine, only programs dispense that."""
    if any(TREATMENT_MARK in content.marks for content in contents):
        return True
    if not pharmacy.methadone:
        return False
    methadone = (content for content in contents if not pharmacy.methadone.isdisjoint(content.products))
    return any(is_for_dependence(content.original) for content in methadone)


def is_for_dependence(original: str) -> bool:
    """Return whether a record, as it was reported, gives opioid dependence as its purpose."""
    treatment_type = read_original(original)("DSP24")
    return treatment_type == DEPENDENCY_TREATMENT


async def _follow_unregistered_numbers(
    tx: Transaction, pharmacy: PharmacyRegistration, contents: Sequence[Content]
) -> None:
    """Remember the DEA number that a program's entry lacks, so that a later drug table reaches the marks under it."""
    program = pharmacy.known
    if program is None or not pharmacy.is_program or program.dea:
        return
    numbers = _find_numbers_outside_entry(program, contents)
    await program_numbers.set_program(tx, program.dispenser, numbers, is_program=True)


async def _watch_unlisted_products(
    tx: Transaction, pharmacy: PharmacyRegistration, contents: Sequence[Content]
) -> None:
    """Remember who reports an unlisted product for dependence, because a later drug table may show that it is methadone."""
    if pharmacy.listed_products is None:  # ``_early_signs.py`` reads these records once there is a table.
        return
    key = pharmacy.known.dispenser if pharmacy.known else ""
    unlisted = (content for content in contents if not pharmacy.listed_products.issuperset(content.products))
    for number in sorted({content.dispenser for content in unlisted if is_for_dependence(content.original)}):
        await program_numbers.watch(tx, key, number)


async def protect_stored_records(tx: Transaction, dispenser: str, number: str) -> None:
    """Protect a number whose stored records have turned out to be a sign. ``dispenser`` is their owner's key, or empty."""
    holder = await dispensers.get(tx, number)
    if holder is None:
        await _store_sign(tx, _Sign.for_number(number, "records"))
    if dispenser:
        await _store_sign(tx, _Sign(dispenser, number, "records"))
    elif holder is not None:
        await _store_sign(tx, _Sign(holder.dispenser, number, "records"))


async def _check_former_numbers(tx: Transaction, pharmacy: PharmacyRegistration, contents: Sequence[Content]) -> None:
    """Have the marks under former numbers checked, because a buyer's revision was checked under the buyer's own number."""
    dispenser = pharmacy.known
    if dispenser is None or not (dispenser.former_numbers or dispenser.shared_numbers):
        return
    numbers = {content.dispenser for content in contents}.difference(dispenser.current_numbers)
    numbers &= {*dispenser.former_numbers, *dispenser.shared_numbers}
    await program_numbers.request_check(tx, dispenser.dispenser, numbers, is_known_only=not pharmacy.is_program)


async def _store_sign(tx: Transaction, sign: _Sign) -> None:
    if not sign.dispenser:
        await treatment_statuses.add_claim(tx, dispenser="", number=sign.number, status=sign.status)
        return
    if await treatment_statuses.add_claim(tx, dispenser=sign.dispenser, number="", status=sign.status):
        await _protect_other_sites(tx, sign.dispenser)
    # A former number may be a seller's, and no decision about the buyer covers it, whether earlier or later.
    entry = await dispensers.get(tx, sign.number)
    is_former = entry is not None and entry.dispenser == sign.dispenser and sign.number in entry.former_numbers
    if is_former and not await number_holders.was_given_up_as(tx, sign.number, sign.dispenser, "denied"):
        await number_holders.keep_protected(tx, sign.number, sign.dispenser)


async def _protect_other_sites(tx: Transaction, program: str) -> None:
    """Protect the stored fills that came with a protected dispenser's NPI or NCPDP number, as if they arrived now."""
    await treatment_statuses.lock_other_sites(tx, program)
    for number in await treatment_statuses.load_other_sites(tx, program):
        site = await dispensers.get(tx, number)
        if site is None:
            await _store_sign(tx, _Sign.for_number(number, "shared"))
        else:
            await _store_sign(tx, _Sign(site.dispenser, number, "shared"))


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
    if after.facility == PROGRAM:
        return
    if message.facility is not None and message.keeps_protection is False:
        await _apply_denial(tx, before, after, hidden_before)
    elif before is not None and before.facility == PROGRAM:  # It has lost that type without a decision.
        await treatment_statuses.set_status(tx, after.dispenser, "omitted")
    elif before is not None and _has_undecided_dea(message, before, after):
        await _let_denial_lapse(tx, after.dispenser)


def _has_undecided_dea(message: DispenserRegistered | DispenserChanged, before: Dispenser, after: Dispenser) -> bool:
    """Return whether an entry gets a DEA number that no earlier decision was about: a buyer's, or its first one."""
    is_first = not before.dea and after.dea not in ("", *before.numbers)
    return is_first or (isinstance(message, DispenserChanged) and is_sale(before, after.dea, message.wrong_numbers))


async def _let_denial_lapse(tx: Transaction, dispenser: str) -> None:
    """Let a buyer's first sign count. The decision about the seller stays with the number that was given up."""
    if await treatment_statuses.load_status(tx, dispenser) == "denied":
        await treatment_statuses.set_status(tx, dispenser, "lapsed")


async def _apply_denial(
    tx: Transaction, before: Dispenser | None, after: Dispenser, protected_before: Collection[str]
) -> None:
    """Apply the decision that a dispenser is not a program. It does not cover a number that is given up with it."""
    gives_up_number = before is not None and not set(before.current_numbers).issubset(after.current_numbers)
    if before is not None and gives_up_number and await counts_as_program(tx, before):
        await _keep_seller_protected(tx, before, after, protected_before)
    if await is_undecided(tx, after) or _had_own_protection(before, protected_before):
        await _end_protection(tx, after, gives_up_number=gives_up_number)


async def _keep_seller_protected(
    tx: Transaction, before: Dispenser, after: Dispenser, protected_before: Collection[str]
) -> None:
    """Keep all of a seller's numbers protected. A decision that comes with a sale is only about the buyer."""
    sellers_numbers = set(before.numbers).difference(after.current_numbers)
    for number in sorted(sellers_numbers.intersection(protected_before)):
        await number_holders.keep_protected(tx, number, before.dispenser)
    if before.facility == PROGRAM and not before.dea:  # Its records may be under a DEA number that it never registered.
        reported = await treatment_statuses.load_other_sites(tx, before.dispenser)
        unregistered = set(reported).difference(await dispensers.load_by_number(tx, reported) or {})
        await program_numbers.set_program(tx, before.dispenser, unregistered, is_program=True)


def _had_own_protection(before: Dispenser | None, protected_before: Collection[str]) -> bool:
    """Return whether an entry was protected, and not only because it shares a number with another dispenser."""
    if before is None:
        return False
    own_numbers = set(before.current_numbers).difference(before.shared_numbers)
    return before.facility == PROGRAM or not own_numbers.isdisjoint(protected_before)


async def _end_protection(tx: Transaction, dispenser: Dispenser, *, gives_up_number: bool) -> None:
    """End a dispenser's protection, and have its records' treatment marks removed. A sold program's former numbers keep both."""
    key = dispenser.dispenser
    await treatment_statuses.set_status(tx, key, "denied")
    all_numbers = (await number_holders.load_histories(tx, [key]))[key].identifying
    unprotected = all_numbers - await number_holders.find_treatment_numbers(tx, all_numbers)
    in_use = dispenser.current_numbers if gives_up_number else await _list_numbers_in_use(tx, dispenser)
    numbers = unprotected.union(in_use)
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
