"""Compare the persons of a proposal fact by fact, for the portal and for `pmp patients show` (rule 117)."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Final, Literal, NamedTuple

from messages.history_report import Proposal, ProposedPerson
from workers.patient_report.wording import inline, phone, readable, sex

Verdict = Literal["same", "similar", "different", "unknown"]


class Compared(NamedTuple):
    """A fact, with a text for each person. It is empty if the records lack the fact. Without a verdict, it only informs."""

    name: str
    texts: Sequence[str]
    verdict: Verdict | None = None


_FACTS: Final[Mapping[str, Callable[[ProposedPerson], Iterable[str]]]] = {
    "last name": lambda person: [readable(person.last_name)],
    "first name": lambda person: [readable(person.first_name)],
    "middle name": lambda person: [readable(person.middle_name)],
    "birth date": lambda person: [inline(person.date_of_birth)],
    "sex": lambda person: [sex(person.gender)] if person.gender in ("F", "M") else [],
    "street": lambda person: [readable(person.street)],
    "town": lambda person: [readable(person.town)],
    "ZIP code": lambda person: [person.zip[:5] if person.zip[:5].isdecimal() else person.zip],
    "phone": lambda person: [phone(person.phone)],
    "prescribers": lambda person: map(readable, person.prescribers),
    "pharmacies": lambda person: map(readable, person.pharmacies),
}


def side_by_side(proposal: Proposal) -> list[Compared]:
    """Return each fact as the newest records have it, and whether it agrees."""
    rows, persons = [], proposal.persons
    for name, fact in _FACTS.items():
        values = [[value for value in fact(person) if value] for person in persons]
        rows.append(Compared(name, [", ".join(own) for own in values], _verdict(name, values, proposal.evidence)))
    if verdict := _of_identity_numbers(proposal.evidence):
        rows.append(Compared("identity number", ["not shown"] * len(persons), verdict))
    if any(other_names := [_other_names(person) for person in persons]):
        rows.append(Compared("also written", [names or "no other way" for names in other_names]))
    return [*rows, Compared("fills", [_fills(person) for person in persons])]


def _verdict(name: str, values: Sequence[Sequence[str]], evidence: Collection[str]) -> Verdict:
    """Return how similar a fact is. It is the same only if everybody has it."""
    known = [{value.casefold() for value in own} for own in values if own]
    if all(own == known[0] for own in known):
        return "same" if len(known) == len(values) > 1 else "unknown"
    # The evidence is about all records: it takes St for Street, and knows an earlier address.
    is_close = f"same {name}" in evidence or f"similar {name}" in evidence or set.intersection(*known)
    return "similar" if is_close else "different"


def _of_identity_numbers(evidence: Collection[str]) -> Verdict | None:
    """Return what the workers found. The numbers themselves are in no answer."""
    verdicts: tuple[Verdict, ...] = ("different", "similar", "same")
    return next((word for word in verdicts for fact in evidence if fact.startswith(f"{word} identity number")), None)


def _other_names(person: ProposedPerson) -> str:
    names = [readable(f"{form.first_name} {form.last_name}") for form in person.identities]
    newest = readable(f"{person.first_name} {person.last_name}")
    return ", ".join(name for name in dict.fromkeys(names) if name.casefold() != newest.casefold())


def _fills(person: ProposedPerson) -> str:
    return f"{person.fills}, the last on {inline(max(form.last_fill_on for form in person.identities))}"
