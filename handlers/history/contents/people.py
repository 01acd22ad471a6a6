"""Describe the patient, the prescribers and the pharmacies of a report, using their newest records."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import date, timedelta
from functools import lru_cache
from typing import Final

from handlers.dispensing.days.deadlines import clamp_to_program_start
from handlers.history.contents.supplies import Dispensed
from handlers.patients.names import repair_encoding
from handlers.patients.namesakes import middle_words, read_animal_name
from handlers.patients.originals import Original
from handlers.program.policy import Policy
from messages.history_report import Identity, Pharmacy, Prescriber, ReportedPatient, Similar
from messages.values.ages import compute_age
from messages.values.identifiers import NCPDP_LENGTH
from store.contract import Transaction
from store.dispensing import dispensers, number_holders, pharmacy_numbers, registrants
from store.dispensing.dispensers import Dispenser
from store.dispensing.pharmacy_numbers import map_to_registered_numbers
from store.dispensing.registrants import Registrant, format_address

IdentityKey = tuple[str, str, str, str, str, str | None]
"""The key of an identity: last name, first name, birth date, ZIP code, middle name, and an animal's name or None."""

_NO_SELF_REPORT: Final = Registrant(number="", dea="", npi="", name="", phone="", address="")

# The ASAP codes of the patient's and the prescriber's fields.
_PATIENT_MIDDLE_NAME: Final = "PAT09"
_PATIENT_ADDRESS_1: Final = "PAT12"
_PATIENT_ADDRESS_2: Final = "PAT13"
_PATIENT_CITY: Final = "PAT14"
_PATIENT_STATE: Final = "PAT15"
_PRESCRIBER_LAST_NAME: Final = "PRE05"
_PRESCRIBER_FIRST_NAME: Final = "PRE06"
_PRESCRIBER_MIDDLE_NAME: Final = "PRE07"
_PRESCRIBER_PHONE: Final = "PRE08"
_PRESCRIBER_ADDRESS_1: Final = "PRE11"
_PRESCRIBER_ADDRESS_2: Final = "PRE12"
_PRESCRIBER_CITY: Final = "PRE13"
_PRESCRIBER_STATE: Final = "PRE14"
_PRESCRIBER_ZIP: Final = "PRE15"


def identity_key(one: Dispensed) -> IdentityKey:
    """Return the key of the patient's identity in the fill ``one``. Case is ignored."""
    row = one.row
    # This runs twice for every fill of a report, so it reads the columns directly instead of building a ``FillPatient``.
    return _normalize_identity(
        row["patient_last_name"],
        row["patient_first_name"],
        row["patient_born_on"],
        row["patient_zip"],
        one.original(_PATIENT_MIDDLE_NAME),
        read_animal_name(row["species"], one.original),
    )


@lru_cache(maxsize=256)  # The fills of a report repeat the same patient.
def _normalize_identity(
    last_name: str, first_name: str, born_on: str, zip_code: str, middle_name: str, animal_name: str | None
) -> IdentityKey:
    return (
        repair_encoding(last_name).strip().upper(),
        repair_encoding(first_name).strip().upper(),
        born_on,
        zip_code.strip()[:5],
        _clean_middle_name(middle_name).upper(),
        animal_name and animal_name.upper(),
    )


def _clean_middle_name(reported_name: str) -> str:
    """Return a middle name for display, or an empty string if the field holds no real name."""
    return repair_encoding(reported_name) if middle_words(reported_name) else ""


def build_identities(found: Sequence[Dispensed]) -> dict[IdentityKey, Identity]:
    """Return the patient's identities in the fills ``found``, which are newest first. The newest identity has number 1."""
    fill_dates_by_key: dict[IdentityKey, list[str]] = {}
    for fill in found:
        fill_dates_by_key.setdefault(identity_key(fill), []).append(fill.record.filled_on)
    identities = {}
    for number, (key, fill_dates) in enumerate(fill_dates_by_key.items(), start=1):
        last_name, first_name, born_on, zip_code, middle_name, animal_name = key
        identities[key] = Identity(
            no=number,
            last_name=last_name,
            first_name=first_name,
            date_of_birth=date.fromisoformat(born_on),
            zip=zip_code,
            first_fill_on=date.fromisoformat(min(fill_dates)),
            last_fill_on=date.fromisoformat(max(fill_dates)),
            middle_name=middle_name,
            animal_name=animal_name,
        )
    return identities


def reported_patient(
    newest: Dispensed, identities: Sequence[Identity], similar: Sequence[Similar] | None, today: date
) -> ReportedPatient:
    """Return the patient as the newest fill describes them. ``similar`` are other persons who may be the same patient."""
    row = newest.row
    read_field = newest.original
    born_on = date.fromisoformat(row["patient_born_on"])
    age = compute_age(born_on, today)
    middle_name = _clean_middle_name(read_field(_PATIENT_MIDDLE_NAME))
    if not middle_name:
        middle_name = _find_first_nonempty(identity.middle_name for identity in identities)
    street = format_address(read_field(_PATIENT_ADDRESS_1), read_field(_PATIENT_ADDRESS_2))
    return ReportedPatient(
        # ``repair_encoding`` corrects text that was stored in the wrong character set.
        last_name=repair_encoding(row["patient_last_name"]),
        first_name=repair_encoding(row["patient_first_name"]),
        middle_name=middle_name,
        date_of_birth=born_on,
        age=age,
        gender=row["patient_gender"],
        street=repair_encoding(street),
        town=repair_encoding(read_field(_PATIENT_CITY)),
        state=read_field(_PATIENT_STATE),
        zip=row["patient_zip"],
        identities=tuple(identities),
        similar=None if similar is None else tuple(similar),
        animal_name=read_animal_name(row["species"], read_field),
    )


def build_prescribers(found: Sequence[Dispensed]) -> dict[str, Prescriber]:
    """Return the prescribers of the fills ``found``, by identifier. Each detail comes from the newest fill that has it."""
    fills_by_prescriber: dict[str, list[Dispensed]] = {}
    for fill in found:
        fills_by_prescriber.setdefault(fill.record.prescriber, []).append(fill)
    return {
        identifier: _describe_prescriber(number, fills)
        for number, (identifier, fills) in enumerate(fills_by_prescriber.items(), start=1)
    }


def _describe_prescriber(number: int, fills: Sequence[Dispensed]) -> Prescriber:
    fills = sorted(fills, key=lambda fill: fill.record.filled_on, reverse=True)  # A report lists active fills first.
    originals = [fill.original for fill in fills]
    named_original = next((original for original in originals if _format_prescriber_name(original)), originals[0])
    addresses = (
        _format_prescriber_address(original)
        for original in originals
        if original(_PRESCRIBER_ADDRESS_1) or original(_PRESCRIBER_CITY)  # Only ASAP 5.0 has the address.
    )
    return Prescriber(
        no=number,
        name=_format_prescriber_name(named_original),
        last_name=named_original(_PRESCRIBER_LAST_NAME),
        first_name=named_original(_PRESCRIBER_FIRST_NAME),
        middle_name=named_original(_PRESCRIBER_MIDDLE_NAME),
        phone=_find_first_nonempty(original(_PRESCRIBER_PHONE) for original in originals),
        address=_find_first_nonempty(addresses),
        dea=_find_first_nonempty(fill.row["prescriber_dea"] for fill in fills) or None,
        npi=_find_first_nonempty(fill.row["prescriber_npi"] for fill in fills) or None,
    )


def _format_prescriber_name(original: Original) -> str:
    names = original(_PRESCRIBER_FIRST_NAME), original(_PRESCRIBER_MIDDLE_NAME), original(_PRESCRIBER_LAST_NAME)
    return " ".join(name for name in names if name)


def _format_prescriber_address(original: Original) -> str:
    state_and_zip = f"{original(_PRESCRIBER_STATE)} {original(_PRESCRIBER_ZIP)}".strip()
    return format_address(
        original(_PRESCRIBER_ADDRESS_1), original(_PRESCRIBER_ADDRESS_2), original(_PRESCRIBER_CITY), state_and_zip
    )


def _find_first_nonempty(texts: Iterable[str]) -> str:
    return next((text for text in texts if text), "")


async def load_pharmacies(tx: Transaction, fills: Sequence[Dispensed]) -> dict[str, Pharmacy]:
    """Return the pharmacies of the fills ``fills``, by identifier (rule 42)."""
    pharmacies, _ = await identify_pharmacies(tx, fills)
    return pharmacies


async def identify_pharmacies(tx: Transaction, fills: Sequence[Dispensed]) -> tuple[dict[str, Pharmacy], list[str]]:
    """Return the pharmacies of the fills by identifier, and the identifier of each fill's pharmacy.

    If another dispenser has registered a fill's number since, the fill gets its owner's current number (rule 48). What a
    pharmacy reported about itself in its newest file takes precedence over the program's register of dispensers.
    """
    register, owners = await load_owners(tx, fills)
    return await describe_pharmacies(tx, register, owners), owners


async def load_owners(tx: Transaction, fills: Sequence[Dispensed]) -> tuple[Mapping[str, Dispenser], list[str]]:
    """Return the registered pharmacies of the fills by identifier, and the identifier of each fill's pharmacy."""
    owners = [fill.record.dispenser for fill in fills]
    register = await pharmacy_numbers.load_entries(tx, set(owners))
    if holders := {number: holder.dispenser for number, holder in register.items() if number in holder.shared_numbers}:
        owners = await number_holders.find_owner_numbers(tx, [fill.row for fill in fills], holders)
        register = await pharmacy_numbers.load_entries(tx, set(owners))
    return register, owners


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
        name=name or f"Pharmacy {identifier}",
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
