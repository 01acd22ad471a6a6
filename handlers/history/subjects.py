"""Identify the prescriber or pharmacy that an activity report is about, and read that subject's fills (rules 100, 102)."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime
from typing import Final, NamedTuple

from handlers.history import prescriber_fills
from handlers.history.prescriber_fills import FullName, NamedPrescriber, is_among_names
from handlers.reviews.attribution import attribute_rows
from handlers.reviews.projection import read_patient_record
from handlers.reviews.treatments import DAY
from messages.history import Period
from store.accounts import accounts, prescriber_numbers
from store.accounts.accounts import Account
from store.contract import Row, Transaction
from store.dispensing import dispensers, number_holders, pharmacy_numbers
from store.dispensing.dispensers import Dispenser
from store.history import fills
from store.registration import registrations
from store.reviews import reviews

NO_FILLS_ADVICE: Final = (
    "This report has no fills. The number may be wrong, so please check it, and check that a pharmacy's number was not "
    "entered as a prescriber's or the reverse."
)
"""Every empty report on a named subject has the same text, so the text does not reveal whether fills are hidden."""


@dataclass(frozen=True, slots=True)
class Subject:
    """A prescriber or a pharmacy."""

    label: str
    """The word "prescriber" or "pharmacy", followed by the numbers that a report names."""
    numbers: Sequence[str]
    """All numbers under which its fills may have been reported."""
    dispenser: str = ""
    """The key of a registered pharmacy."""
    name: str = ""
    """The name in the accounts or in the register. An approved subject keeps the one that it had at the approval."""
    names: Sequence[Sequence[str]] = ()
    """The last and first name of a prescriber's account, both in the profile and on the approved form."""
    entered: str = ""
    """The prescriber's number in the request.

    It is empty for a prescriber's own list, and in an approval from before release 0.9.0. Those have only the fills that
    rule 21 assigns to the prescriber.
    """

    @property
    def full_names(self) -> tuple[FullName, ...]:
        """Return ``names`` as tuples. A stored approval has lists."""
        return tuple((last_name, first_name) for last_name, first_name in self.names)

    @property
    def is_pharmacy(self) -> bool:
        """Return whether the subject is a pharmacy."""
        return self.label.startswith("pharmacy ")


class NewestDays(NamedTuple):
    """The fills of as many of a period's newest whole days as fit into a limit, newest first."""

    rows: Sequence[Row]
    first_day: date | None
    """The first of those days, or None if not even one day fits."""
    complete_to: datetime | None
    """If this is set, records that were received after it may be missing."""


def name_subject(*, prescriber: str | None, pharmacy: str | None) -> str:
    """Return the label of a subject with only the number that the user entered."""
    return f"pharmacy {pharmacy.upper()}" if pharmacy else f"prescriber {(prescriber or '').upper()}"


def build_prescriber_subject(numbers: Collection[str]) -> Subject:
    """Return the prescriber who has these numbers."""
    return Subject(f"prescriber {' '.join(sorted(numbers))}", sorted(numbers))


async def identify_subject(tx: Transaction, entered: str) -> Subject:
    """Return the subject that ``name_subject`` has named, with all numbers that the accounts or the register have for it."""
    subject_type, number = entered.split()
    if subject_type == "prescriber":
        return await _identify_prescriber(tx, number)
    pharmacy = await _find_pharmacy(tx, number)
    if pharmacy is None:
        return Subject(entered, [number])
    own_numbers = pharmacy.numbers if pharmacy.dea else await pharmacy_numbers.list_record_numbers(tx, pharmacy)
    numbers = sorted({*own_numbers, *pharmacy.shared_numbers})
    other_numbers = [number for number in numbers if number not in pharmacy.current_numbers]
    label = " ".join(("pharmacy", dispensers.choose_public_number(pharmacy), *other_numbers))
    return Subject(label, numbers, pharmacy.dispenser, pharmacy.name)


async def _find_pharmacy(tx: Transaction, number: str) -> Dispenser | None:
    """Return the pharmacy that a request is about. A second DEA number may be another site's, which it must not disclose."""
    match = (await pharmacy_numbers.find_pharmacies(tx, [number])).get(number)
    if match is None or (match.kind == "unregistered" and match.dispenser.dea):
        return None
    return match.dispenser


async def identify_visible_subject(tx: Transaction, entered: str) -> Subject:
    """Return the subject of an investigator's request. A pharmacy loses the numbers that it has from a treatment program.

    The entered number and the pharmacy's main numbers stay, so that a request about a program is recognized as one (rule 98).
    """
    subject = await identify_subject(tx, entered)
    _, number = entered.split()
    pharmacy = await _find_pharmacy(tx, number) if subject.is_pharmacy else None
    if pharmacy is None:
        return subject
    hidden = await number_holders.find_treatment_numbers(tx, subject.numbers)
    hidden -= {number, pharmacy.current_numbers[0], dispensers.choose_public_number(pharmacy)}
    label = " ".join(word for word in subject.label.split() if word not in hidden)
    return replace(subject, label=label, numbers=sorted(set(subject.numbers) - hidden))


async def _identify_prescriber(tx: Transaction, number: str) -> Subject:
    """Add the other numbers of the account that has this one, unless the accounts of several people have it."""
    holders = await _load_holders(tx, number)
    names_by_holder = [await _load_names(tx, account) for account in holders]
    numbers = {number}
    all_names: set[FullName] = set()
    if _are_one_person(names_by_holder):
        for account, names in zip(holders, names_by_holder, strict=True):
            numbers.update(await reviews.load_prescriber_numbers(tx, account.account_id))
            all_names.update(names)
    subject = build_prescriber_subject(numbers)
    return replace(subject, name=_join_names(holders), names=sorted(all_names), entered=number)


def _are_one_person(names_by_holder: Sequence[tuple[FullName, ...]]) -> bool:
    """Return whether each account shares a name with the first."""
    return all(any(is_among_names(name, names_by_holder[0]) for name in names) for names in names_by_holder)


async def identify_own_subject(tx: Transaction, account_id: str, numbers: Collection[str]) -> Subject:
    """Return a prescriber who lists their own fills."""
    account = await accounts.get(tx, account_id)
    assert account is not None, "the caller has checked the user's rights"
    return replace(build_prescriber_subject(numbers), name=account.name, names=await _load_names(tx, account))


async def _load_holders(tx: Transaction, number: str) -> list[Account]:
    """Return the open and closed accounts that have a number. Anyone can put it on a form, so applicants do not count."""
    holders = [await accounts.get(tx, account_id) for account_id in await reviews.find_number_accounts(tx, number)]
    return [account for account in holders if account]


async def _load_names(tx: Transaction, account: Account) -> tuple[FullName, ...]:
    registration = await registrations.get(tx, account.account_id)
    assert registration is not None, "each account has one"
    form = registration.applicant
    return (account.last_name, account.first_name), (form.last_name, form.first_name)


def _join_names(holders: Sequence[Account]) -> str:
    return " or ".join(sorted({account.name for account in holders}))


async def find_subject_name(tx: Transaction, entered: str) -> str:
    """Return the name in the accounts or in the register, or an empty string. No fill is read."""
    subject_type, number = entered.split()
    if subject_type == "pharmacy":
        pharmacy = await _find_pharmacy(tx, number)
        return pharmacy.name if pharmacy else ""
    return _join_names(await _load_holders(tx, number))


async def describe_mistaken_type(tx: Transaction, entered: str) -> str | None:
    """Return a warning if an unregistered prescriber's number is a registered pharmacy's, or the reverse."""
    subject_type, number = entered.split()
    other_type = "prescriber" if subject_type == "pharmacy" else "pharmacy"
    other_name = await find_subject_name(tx, f"{other_type} {number}")
    if not other_name or await find_subject_name(tx, entered):  # A prescriber who dispenses is registered as both.
        return None
    return (
        f"The investigator entered this number as a {subject_type}'s, but it is registered to the {other_type} "
        f"{other_name}. A report on it as a {subject_type} will probably be empty."
    )


async def read_newest_days(tx: Transaction, subject: Subject, period: Period, *, limit: int) -> NewestDays:
    """Read the fills of the period, and drop the oldest days if there are more than ``limit`` fills."""
    read = _read_pharmacy_fills if subject.is_pharmacy else read_prescriber_fills
    result = await read(tx, subject, period, limit + 1)
    rows = result.rows
    first_day: date | None = period.from_on
    if len(rows) > limit:
        incomplete_day = rows[limit]["filled_on"]
        rows = [row for row in rows if row["filled_on"] > incomplete_day]
        first_day = date.fromisoformat(incomplete_day) + DAY if rows else None
    if subject.dispenser:
        rows = await number_holders.select_own_rows(tx, subject.dispenser, rows)
    return NewestDays(rows, first_day, result.complete_to)


async def _read_pharmacy_fills(tx: Transaction, subject: Subject, period: Period, limit: int) -> fills.FillSearchResult:
    rows: list[Row] = []
    for number in subject.numbers:
        result = await fills.load_by_dispenser(tx, number, from_on=period.from_on, to_on=period.to_on, limit=limit)
        rows += result.rows
    return fills.FillSearchResult(sorted(rows, key=fills.get_position, reverse=True), complete_to=None)


async def read_prescriber_fills(
    tx: Transaction, subject: Subject, period: Period, limit: int
) -> fills.FillSearchResult:
    """Return a prescriber's newest fills, in whole months until there are at least ``limit``."""
    if not subject.entered:
        return await _read_assigned_fills(tx, subject.numbers, period, limit)
    prescriber = NamedPrescriber(subject.entered, subject.numbers, subject.full_names)
    return await prescriber_fills.read_fills(tx, prescriber, period, limit)


async def _read_assigned_fills(
    tx: Transaction, numbers: Collection[str], period: Period, limit: int
) -> fills.FillSearchResult:
    """Return the newest fills under a prescriber's numbers, and those that are the prescriber's by NPI (rule 21)."""

    async def select_own_rows(rows: Sequence[Row]) -> Sequence[Row]:
        records = await attribute_rows(tx, [read_patient_record(row) for row in rows], rows)
        return [row for record, row in zip(records, rows, strict=True) if record.prescriber in numbers]

    by_npi = fills.NpiSearch(
        dea_numbers=await prescriber_numbers.find_unregistered_numbers(tx, numbers), select_own_rows=select_own_rows
    )
    return await fills.load_by_prescriber(
        tx, numbers, from_on=period.from_on, to_on=period.to_on, limit=limit, by_npi=by_npi
    )
