"""Choose among the names and addresses that an EHR has collected for a person over the years.

In FHIR, each name and address has a ``use``, such as "maiden" or "work", and a period of validity.
"""

from collections.abc import Iterator, Sequence
from datetime import date
from itertools import chain
from typing import Final

from frontends.fhir.elements import Address, Name
from handlers.patients.names import name_words
from messages.history import OTHER_NAMES_MAX, OtherName

_NAME_RANKS: Final = {"official": 0, "usual": 1, "nickname": 3, "temp": 4, "maiden": 5, "old": 5}
"""The rank of each use. The lowest is preferred."""
_DEFAULT_NAME_RANK: Final = 2
_ADDRESS_RANKS: Final = {"home": 0, "": 1, "temp": 2}
"""Pharmacies report where the patient lives. Any other address would only prevent the match."""
_NAME_LENGTH_MAX: Final = 60


def rank_names(names: Sequence[Name], today: date) -> list[Name]:
    """Return the names, the current ones first. A pseudonym may be another person's name, so it is used only as a last resort."""
    real_names = [name for name in names if name.use != "anonymous"] or names
    return sorted(
        real_names, key=lambda name: (not _is_current(name, today), _NAME_RANKS.get(name.use, _DEFAULT_NAME_RANK))
    )


def _is_current(name: Name, today: date) -> bool:
    return name.use not in ("maiden", "old") and name.period.has(today)


def list_search_names(names: Sequence[Name], today: date, *, default_first_name: str = "") -> list[OtherName]:
    """Return each name that a pharmacy may have reported, the current one first. The list is empty if no name can be completed.

    A missing component of a name is taken from the best name that has it. This keeps a name without the middle name from matching
    a namesake. ``default_first_name`` is the first name to use if no name has one.
    """
    names = rank_names(names, today)
    best_family = next((name.family for name in names if name.family), None)
    best_given = next((name.given for name in names if name.given), (default_first_name,))
    best_middle = next((name.given[1] for name in names if len(name.given) > 1), None)
    if not best_family or not best_given[0]:
        return []
    readings = [
        list(_name_variants(name.family or best_family, name.given or best_given, best_middle)) for name in names
    ]
    return _limit_readings(readings)


def _limit_readings(readings: Sequence[Sequence[OtherName]]) -> list[OtherName]:
    """Return the first reading of each name, and as many others as a search has room for."""
    sent_names = {first_reading for first_reading, *_ in readings}
    variants = list(dict.fromkeys(chain.from_iterable(readings)))
    additional = [variant for variant in variants if variant not in sent_names]
    room = max(OTHER_NAMES_MAX + 1 - len(sent_names), 0)
    kept = sent_names.union(additional[:room])
    return [variant for variant in variants if variant in kept]


def _name_variants(family: str, given_names: Sequence[str], default_middle: str | None) -> Iterator[OtherName]:
    """Yield both readings of several given names: Mary with the middle name Ann, and then Mary Ann as one first name."""
    first_name = given_names[0]
    middle_name = given_names[1] if len(given_names) > 1 else default_middle
    yield OtherName(last_name=family, first_name=first_name, middle_name=middle_name)
    double_name = " ".join(given_names[:2])
    if len(double_name) <= _NAME_LENGTH_MAX and name_words(double_name) != name_words(first_name):
        third_name = given_names[2] if len(given_names) > 2 else None
        yield OtherName(last_name=family, first_name=double_name, middle_name=third_name)


def home_zip(addresses: Sequence[Address], today: date) -> str | None:
    """Return the ZIP code of a person's current home. Of two homes, the one with the later start date is used."""
    current = [
        address for address in addresses if address.zip and address.use in _ADDRESS_RANKS and address.period.has(today)
    ]
    best = max(current, key=lambda address: (-_ADDRESS_RANKS[address.use], address.period.start), default=None)
    return best.zip if best else None
