"""Warn an administrator that an approval would not cover the one prescriber or pharmacy that was meant (rule 97)."""

from collections import Counter
from collections.abc import Iterable
from typing import Final, NamedTuple

from handlers.history.activity_reports._subject_fills import read_prescriber_fills
from handlers.history.activity_reports.prescriber_fills import FullName, read_prescriber_name
from handlers.history.activity_reports.subjects import Subject, describe_mistaken_type
from handlers.history.contents.supplies import FILLS_MAX
from handlers.patients.matching import is_same_full_name, is_similar_name
from handlers.patients.originals import read_original
from handlers.reviews.attribution import read_number_pair
from messages.history import Period
from messages.values.sentences import join_with_and
from store.accounts import prescriber_numbers
from store.contract import Row, Transaction
from store.history.requests import Request

_NAMED_MAX: Final = 4
"""This many names show that a number is shared. Comparing all of a hospital's prescribers with each other would be slow."""


class _Reported(NamedTuple):
    """The prescriber as one fill describes them."""

    dea: str
    npi: str
    name: FullName

    @property
    def has_both_numbers(self) -> bool:
        return bool(self.dea and self.npi)

    def is_same_person(self, other: _Reported) -> bool:
        """Compare the names. With the same NPI, another name may also be a mistake or a former name."""
        if is_same_full_name(self.name, other.name):
            return True
        (_, first_name), (_, other_first_name) = self.name, other.name
        has_same_npi = bool(self.npi) and self.npi == other.npi
        return has_same_npi and (self.dea == other.dea or is_similar_name(first_name, other_first_name))


async def write_subject_warning(tx: Transaction, request: Request, subject: Subject) -> str | None:
    """Return the warnings about the subject of an investigator's request, if there are any."""
    warnings = [None if subject.name else await describe_mistaken_type(tx, request.subject)]
    if not subject.is_pharmacy:
        warnings.append(await _describe_shared_number(tx, request, subject))
    return " ".join(filter(None, warnings)) or None


async def _describe_shared_number(tx: Transaction, request: Request, subject: Subject) -> str | None:
    """Return the warning if several prescribers seem to use the number."""
    evidence = await _find_evidence_of_sharing(tx, request, subject)
    if evidence is None:
        return None
    return (
        f"This number appears to be shared. {evidence} The report would list the patients of everyone who uses it "
        "without a suffix. If the case is about one prescriber, ask the investigator to request that prescriber's NPI instead."
    )


async def _find_evidence_of_sharing(tx: Transaction, request: Request, subject: Subject) -> str | None:
    """Return a sentence with the strongest sign that a number is shared, or None if there is none."""
    people = await _list_reported_prescribers(tx, request, subject)
    if len(people) > 1:
        names = [f"{first_name} {last_name}".title() for last_name, first_name in (person.name for person in people)]
        return f"The fills in this date range name several prescribers, including {join_with_and(names)}."
    # Any accounts with the number give the subject a name, but it has ``names`` only if they are all one person's.
    is_on_several_accounts = subject.entered and subject.name and not subject.names
    if is_on_several_accounts:
        return "The accounts of several prescribers have it."
    _, number = request.subject.split()
    if await prescriber_numbers.is_institution_number(tx, number):
        return "A prescriber has registered it as the DEA number of an institution."
    return None


async def _list_reported_prescribers(tx: Transaction, request: Request, subject: Subject) -> list[_Reported]:
    """Return the people in the fills that the report would have, so that a pharmacy's correction also ends the warning."""
    period = Period(from_on=request.from_on, to_on=request.to_on)
    newest = await read_prescriber_fills(tx, subject, period, FILLS_MAX)
    reported = Counter(map(_read_reported, newest.rows[:FILLS_MAX]))
    # Under a registered prescriber's own number, another name without another NPI is usually a pharmacy's mistake.
    is_registered = bool(subject.names)
    return _tell_apart(
        description for description, _ in reported.most_common() if description.has_both_numbers or not is_registered
    )


def _read_reported(row: Row) -> _Reported:
    return _Reported(*read_number_pair(row), read_prescriber_name(read_original(row["original"])))


def _tell_apart(reported: Iterable[_Reported]) -> list[_Reported]:
    """Return the first description of each person."""
    people: list[_Reported] = []
    for description in reported:
        if not any(description.is_same_person(person) for person in people):
            people.append(description)
        if len(people) == _NAMED_MAX:
            break
    return people
