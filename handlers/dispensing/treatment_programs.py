"""Begin and end the protection of opioid treatment programs' records (rule 98).

``number_holders.find_treatment_numbers`` says which records are protected. A disclosure cannot be taken back, so any sign of a
program begins the protection, and only an explicit decision ends it. Until somebody decides, administrators have a task.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from handlers.dispensing.register_checks import PharmacyRegistration, has_decided_type
from messages.dispenser import DispenserChanged, DispenserRegistered
from store.contract import Transaction
from store.dispensing import dispensers, number_holders, treatment_statuses
from store.dispensing.dispensations import Content
from store.dispensing.dispensers import Dispenser
from store.dispensing.treatment_statuses import PROGRAM, TREATMENT_MARK, TYPED, UNDECIDED, Status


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
        for key in source.other_entries:
            other_sites.update((key, content.dispenser) for content in contents)
    await treatment_statuses.add_other_sites(tx, other_sites)
    for claim in sorted(claims):
        await _add_claim(tx, claim)


def _iter_claims(source: PharmacyRegistration, contents: Sequence[Content]) -> Iterator[_Claim]:
    sign = source.sign
    if sign not in UNDECIDED and any(TREATMENT_MARK in content.marks for content in contents):
        sign = "records"
    if sign is None or not contents:
        return
    numbers = {content.dispenser for content in contents}
    if source.known is not None:
        yield _Claim(source.known.dispenser, "", sign)
        numbers.difference_update(source.known.numbers, source.known.shared_numbers)
    if sign in UNDECIDED:
        yield from (_Claim("", number, sign) for number in numbers)


async def _add_claim(tx: Transaction, claim: _Claim) -> None:
    is_new = await treatment_statuses.add_claim(tx, dispenser=claim.dispenser, number=claim.number, status=claim.status)
    if is_new and claim.dispenser and claim.status in UNDECIDED:
        await _protect_other_sites(tx, claim.dispenser)


async def _protect_other_sites(tx: Transaction, program: str) -> None:
    """Protect the stored fills that came with a protected dispenser's NPI or NCPDP number, as if they arrived now."""
    for number in await treatment_statuses.load_other_sites(tx, program):
        site = await dispensers.get(tx, number)
        if site is None:
            await _add_claim(tx, _Claim("", number, "shared"))
        elif not has_decided_type(site, await treatment_statuses.load_status(tx, site.dispenser)):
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
    if after.facility == PROGRAM:
        return
    if not _is_decision(message, before):
        if before is not None and before.facility == PROGRAM:
            await treatment_statuses.set_status(tx, after.dispenser, "omitted")
        return
    if before is not None and await is_undecided(tx, before):
        # A decision that comes with a sale is about the buyer, and says nothing about the seller's numbers.
        given_up = set(before.current_numbers) - set(after.current_numbers)
        for number in sorted(given_up.intersection(hidden_before)):
            await number_holders.keep_protected(tx, number, before.dispenser)
    if message.facility == "none" or message.keeps_protection is False or hidden_before:
        await treatment_statuses.set_status(tx, after.dispenser, "denied")


def _is_decision(message: DispenserRegistered | DispenserChanged, before: Dispenser | None) -> bool:
    if message.facility is None:
        return False
    if message.keeps_protection is not None:
        return not message.keeps_protection
    # Clients resend the whole entry to change any value, so the same type says nothing new.
    return before is None or message.facility != before.facility


async def follow_entry(tx: Transaction, before: Dispenser | None, after: Dispenser, *, is_imported: bool) -> None:
    """Update the statuses of a dispenser and of its other sites after its entry has been stored."""
    if after.facility != (before.facility if before else ""):
        await _follow_type(tx, after.dispenser, is_decided=not is_imported and after.facility not in ("", PROGRAM))
    if await counts_as_program(tx, after):
        await _protect_other_sites(tx, after.dispenser)


async def _follow_type(tx: Transaction, dispenser: str, *, is_decided: bool) -> None:
    """Let a decided facility type overrule the dispenser's records, and let them count again when it is gone."""
    status = await treatment_statuses.load_status(tx, dispenser)
    if is_decided and status not in TYPED:
        await treatment_statuses.add_claim(tx, dispenser=dispenser, status="typed")
    elif not is_decided and status in TYPED:
        await treatment_statuses.set_status(tx, dispenser, "records" if status == "overruled" else "lapsed")
