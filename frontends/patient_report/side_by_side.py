"""Compare patients attribute by attribute, for the portal and for ``pmp patients show`` (rule 117).

A proposal's ``evidence`` is a list of short texts from the matching algorithm, such as "same phone" or "similar
street".
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Final, Literal, NamedTuple

from frontends.patient_report.wording import attribute_label, format_full_date, readable, sex
from messages.history_report import Proposal, ProposedPerson
from messages.values.typed import format_phone

Verdict = Literal["same", "similar", "different", "unknown"]


class ComparisonRow(NamedTuple):
    """One row of the comparison: an attribute, with a text for each person. A text is empty if the records lack it."""

    name: str
    texts: Sequence[str]
    verdict: Verdict | None = None
    """The result of the comparison. None for a row that is only informative."""


_ATTRIBUTES: Final[Mapping[str, Callable[[ProposedPerson], Iterable[str]]]] = {
    "last name": lambda person: [readable(person.last_name)],
    "first name": lambda person: [readable(person.first_name)],
    "middle name": lambda person: [readable(person.middle_name)],
    "birth date": lambda person: [format_full_date(person.date_of_birth)],
    "sex": lambda person: [sex(person.gender)] if person.gender in ("F", "M") else [],
    "street": lambda person: [readable(person.street)],
    "town": lambda person: [readable(person.town)],
    "ZIP code": lambda person: [person.zip[:5] if person.zip[:5].isdecimal() else person.zip],
    "phone": lambda person: [format_phone(person.phone)],
    "prescribers": lambda person: map(readable, person.prescribers),
    "pharmacies": lambda person: map(readable, person.pharmacies),
}


def compare_persons(proposal: Proposal) -> list[ComparisonRow]:
    """Return a row for each attribute, with the values of the newest records and whether they agree."""
    persons = proposal.persons
    rows = []
    for name, read_values in _ATTRIBUTES.items():
        values = [list(filter(None, read_values(person))) for person in persons]
        texts = [", ".join(person_values) for person_values in values]
        rows.append(ComparisonRow(attribute_label(name), texts, _compare_values(name, values, proposal.evidence)))
    # An identity number is the number of an ID, such as a driver's license.
    if verdict := _compare_identity_numbers(proposal.evidence):
        rows.append(ComparisonRow(attribute_label("identity number"), ["not shown"] * len(persons), verdict))
    other_names = [_list_other_names(person) for person in persons]
    if any(other_names):
        rows.append(ComparisonRow("other names", [names or "none reported" for names in other_names]))
    other_addresses = ["; ".join(map(readable, person.other_addresses)) for person in persons]
    if any(other_addresses):
        rows.append(ComparisonRow("other addresses", [text or "none reported" for text in other_addresses]))
    rows.append(ComparisonRow("fills", [_describe_fills(person) for person in persons]))
    return rows


def _compare_values(name: str, values: Sequence[Sequence[str]], evidence: Collection[str]) -> Verdict:
    """Compare an attribute, given each person's values. It counts as the same only if every person has it."""
    value_sets = [{value.casefold() for value in person_values} for person_values in values if person_values]
    if all(person_values == value_sets[0] for person_values in value_sets):
        return "same" if len(value_sets) == len(values) > 1 else "unknown"
    # The evidence is about all records: it equates St with Street, and includes earlier addresses.
    is_close = f"same {name}" in evidence or f"similar {name}" in evidence or set.intersection(*value_sets)
    return "similar" if is_close else "different"


def _compare_identity_numbers(evidence: Collection[str]) -> Verdict | None:
    """Return the comparison result from the evidence. The numbers themselves never leave the back end."""
    verdicts: tuple[Verdict, ...] = ("different", "similar", "same")
    for verdict in verdicts:
        if any(text.startswith(f"{verdict} identity number") for text in evidence):
            return verdict
    return None


def _list_other_names(person: ProposedPerson) -> str:
    names = [readable(f"{identity.first_name} {identity.last_name}") for identity in person.identities]
    newest = readable(f"{person.first_name} {person.last_name}")
    return ", ".join(name for name in dict.fromkeys(names) if name.casefold() != newest.casefold())


def _describe_fills(person: ProposedPerson) -> str:
    last_fill_on = max(identity.last_fill_on for identity in person.identities)
    return f"{person.fills} (last filled {format_full_date(last_fill_on)})"
