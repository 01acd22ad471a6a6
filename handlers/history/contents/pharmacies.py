"""Describe the pharmacies of a report, from the register of dispensers and from what they report about themselves."""

from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from typing import Final

from handlers.dispensing.days.deadlines import clamp_to_program_start
from handlers.history.contents.supplies import Dispensed
from handlers.program.policy import Policy
from messages.history_report import Pharmacy
from messages.values.identifiers import NCPDP_LENGTH
from store.contract import Transaction
from store.dispensing import dispensers, number_holders, pharmacy_numbers, registrants
from store.dispensing.dispensers import Dispenser
from store.dispensing.pharmacy_numbers import map_to_registered_numbers
from store.dispensing.registrants import Registrant

UNNAMED_PREFIX: Final = "Pharmacy "
"""A pharmacy whose name is unknown is called by this word and its number."""
_NO_SELF_REPORT: Final = Registrant(number="", dea="", npi="", name="", phone="", address="")


async def load_pharmacies(tx: Transaction, fills: Sequence[Dispensed]) -> dict[str, Pharmacy]:
    """Return the pharmacies of these fills, by identifier (rule 42)."""
    pharmacies, _ = await identify_pharmacies(tx, fills)
    return pharmacies


async def identify_pharmacies(tx: Transaction, fills: Sequence[Dispensed]) -> tuple[dict[str, Pharmacy], list[str]]:
    """Return the pharmacies of the fills by identifier, and the identifier of each fill's pharmacy."""
    register, owners = await load_owners(tx, fills)
    return await describe_pharmacies(tx, register, owners), owners


async def load_owners(tx: Transaction, fills: Sequence[Dispensed]) -> tuple[Mapping[str, Dispenser], list[str]]:
    """Return the registered pharmacies of the fills by identifier, and the identifier of each fill's owner.

    The *owner* is the pharmacy that dispensed a fill, and the *holder* is the one that has the fill's number now. They differ if
    the number has passed to another pharmacy, and the fill then gets its owner's current number (rule 48).
    """
    numbers = [fill.record.dispenser for fill in fills]
    register = {fill.record.dispenser: fill.holder for fill in fills if fill.holder}
    holders = {number: holder.dispenser for number, holder in register.items() if number in holder.shared_numbers}
    if not holders:  # None of these numbers has passed from one pharmacy to another.
        return register, numbers
    owners = await number_holders.find_owner_numbers(tx, [fill.row for fill in fills], holders)
    return await pharmacy_numbers.load_entries(tx, set(owners)), owners


async def describe_pharmacies(
    tx: Transaction, register: Mapping[str, Dispenser], owners: Sequence[str]
) -> dict[str, Pharmacy]:
    """Return a report's entry for each of the ``owners``."""
    identifiers = list(dict.fromkeys(owners))
    self_reported = await registrants.load_registrants(tx, identifiers)
    pharmacies = {}
    for number, identifier in enumerate(identifiers, start=1):
        pharmacies[identifier] = _describe_pharmacy(
            number, identifier, self_reported.get(identifier, _NO_SELF_REPORT), register.get(identifier)
        )
    return pharmacies


def _describe_pharmacy(number: int, identifier: str, reported: Registrant, registered: Dispenser | None) -> Pharmacy:
    """Return a pharmacy's entry in a report. The register fills in what the pharmacy did not report about itself."""
    name = reported.name
    dea = reported.dea
    npi = reported.npi
    # A pharmacy's identifier is recognized as an NCPDP (National Council for Prescription Drug Programs) number by its length.
    ncpdp = identifier if len(identifier) == NCPDP_LENGTH else None
    reported_through = None
    if registered is not None:
        name = name or registered.name
        dea = dea or registered.dea
        npi = npi or registered.npi
        ncpdp = registered.ncpdp or ncpdp
        # This is the last day for which the pharmacy has reported.
        if registered.covered_to:
            reported_through = date.fromisoformat(registered.covered_to)
    return Pharmacy(
        no=number,
        name=name or UNNAMED_PREFIX + identifier,
        phone=reported.phone,
        address=reported.address,
        dea=dea or None,
        npi=npi or None,
        ncpdp=ncpdp,
        reported_to=reported_through,
    )


async def adjust_reporting_dates(
    tx: Transaction,
    pharmacies: Mapping[str, Pharmacy],
    policy: Policy,
    today: date,
    *,
    register: Mapping[str, Dispenser] | None = None,
) -> dict[str, Pharmacy]:
    """Adjust each "reported through" date, so that no pharmacy seems late for days that it need not report (rule 42).

    Those are the days before reporting to this system became mandatory, and the days after the pharmacy closed.
    """
    registered_numbers = map_to_registered_numbers(pharmacies, register or {})
    adjusted = {}
    for identifier, pharmacy in pharmacies.items():
        number = registered_numbers[identifier]
        reported_through = await _adjust_reported_through(tx, number, pharmacy.reported_to, policy, today)
        adjusted[identifier] = pharmacy.model_copy(update={"reported_to": reported_through})
    return adjusted


async def _adjust_reported_through(
    tx: Transaction, identifier: str, reported_through: date | None, policy: Policy, today: date
) -> date | None:
    if reported_through is None or today < policy.first_day:
        return None
    reported_through = clamp_to_program_start(reported_through, today, policy)
    is_behind = reported_through < today - timedelta(days=1)
    # A pharmacy that has reported through its closing day owes nothing more, so no date is shown.
    if is_behind and await dispensers.has_closed(tx, identifier, by=reported_through):
        return None
    return reported_through


async def find_treatment_programs(tx: Transaction, found: Sequence[Dispensed]) -> set[str]:
    """Return the dispensers of these fills that are licensed opioid treatment programs.

    Investigators never see their records (rule 98).
    """
    return await number_holders.find_treatment_numbers(tx, {fill.record.dispenser for fill in found})
