"""Identify the prescriber or pharmacy that an activity report is about (rules 100, 102).

A request stores what the user entered as a label, such as "pharmacy AB1234563". Its ``Subject`` adds all other numbers that the
accounts or the register have for it.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from handlers.history.activity_reports.prescriber_fills import FullName, is_among_names
from messages.values.identifiers import dea_is_valid
from store.accounts import accounts
from store.accounts.accounts import Account
from store.contract import Transaction
from store.dispensing import dispensers, number_holders, pharmacy_numbers
from store.dispensing.dispensers import Dispenser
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
    """The prescriber's number in the request, if it has one."""

    @property
    def full_names(self) -> tuple[FullName, ...]:
        """Return ``names`` as tuples. A stored approval has lists."""
        return tuple((last_name, first_name) for last_name, first_name in self.names)

    @property
    def is_pharmacy(self) -> bool:
        """Return whether the subject is a pharmacy."""
        return self.label.startswith("pharmacy ")

    @property
    def has_only_assigned_fills(self) -> bool:
        """Return whether a prescriber's report has only the fills that rule 21 assigns, instead of all with the entered number.

        That is so for a prescriber's own list, and for an approval from before release 0.9.0.
        """
        return not self.entered

    def describe_omissions(self) -> str | None:
        """Return what the report on a DEA number lacks, if that number may be a hospital's."""
        if self.names or not dea_is_valid(self.entered):
            return None
        return (
            "This report omits any fills that have this DEA number with a prescriber's suffix, as at a hospital. "
            "To see those, request a report on that prescriber's NPI."
        )


class _EnteredNumber(NamedTuple):
    """What a user has entered."""

    subject_type: str
    """Either "prescriber" or "pharmacy"."""
    number: str

    @classmethod
    def parse(cls, label: str) -> _EnteredNumber:
        """Read the result of ``name_subject``."""
        return cls(*label.split())

    @property
    def is_pharmacy(self) -> bool:
        return self.subject_type == "pharmacy"


def name_subject(*, prescriber: str | None, pharmacy: str | None) -> str:
    """Return the label of a subject with only the number that the user entered."""
    return f"pharmacy {pharmacy.upper()}" if pharmacy else f"prescriber {(prescriber or '').upper()}"


def build_prescriber_subject(numbers: Collection[str]) -> Subject:
    """Return the prescriber who has these numbers."""
    return Subject(f"prescriber {' '.join(sorted(numbers))}", sorted(numbers))


async def identify_subject(tx: Transaction, entered: str) -> Subject:
    """Return the subject that ``name_subject`` has named, with all numbers that the accounts or the register have for it."""
    entry = _EnteredNumber.parse(entered)
    identify = _identify_pharmacy if entry.is_pharmacy else _identify_prescriber
    return await identify(tx, entry.number)


async def _identify_pharmacy(tx: Transaction, entered_number: str) -> Subject:
    pharmacy = await _find_pharmacy(tx, entered_number)
    if pharmacy is None:
        return Subject(f"pharmacy {entered_number}", [entered_number])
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
    number = _EnteredNumber.parse(entered).number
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
    return await _find_name(tx, _EnteredNumber.parse(entered))


async def _find_name(tx: Transaction, entry: _EnteredNumber) -> str:
    if entry.is_pharmacy:
        pharmacy = await _find_pharmacy(tx, entry.number)
        return pharmacy.name if pharmacy else ""
    return _join_names(await _load_holders(tx, entry.number))


async def describe_mistaken_type(tx: Transaction, entered: str) -> str | None:
    """Return a warning if an unregistered prescriber's number is a registered pharmacy's, or the reverse."""
    entry = _EnteredNumber.parse(entered)
    other_type = "prescriber" if entry.is_pharmacy else "pharmacy"
    other_name = await _find_name(tx, _EnteredNumber(other_type, entry.number))
    if not other_name or await _find_name(tx, entry):  # A prescriber who dispenses is registered as both.
        return None
    return (
        f"The investigator entered this number as a {entry.subject_type}'s, but it is registered to the {other_type} "
        f"{other_name}. A report on it as a {entry.subject_type} will probably be empty."
    )
