"""Put the patients among strangers, at the density of a state."""

from collections import Counter
from collections.abc import Callable, Iterator
from datetime import date, timedelta
from itertools import count
from pathlib import Path
from random import Random

from bench.warnings import at_risk, ordinary
from bench.warnings.people import Census
from bench.warnings.products import Packages
from bench.warnings.story import Story

_KINDS = ordinary.KINDS | at_risk.OPENLY | at_risk.GAMING | at_risk.SPLIT
_PEOPLE_A_DAY = 41
"""1.2 million patients who were born in 80 years."""
_PATIENTS_A_DAY = 10
"""Patients share birth dates, because only the dates in use need strangers."""
_FIRST_BIRTH, _BIRTH_DATES = date(1930, 1, 1), 77 * 365
_OLD_SHARE, _RESIDENT_SHARE, _HOMES = 5, 0.2, 3
"""Of the strangers with the oldest fifth of the birth dates, a fifth live in the patients' three nursing homes."""


def population(patients: int, seed: int, names: Path, packages: Packages) -> tuple[list[Story], list[Story]]:
    """Return the patients, and everybody else."""
    chance = Random(seed)
    census, numbers = Census(names, chance), count(step=2)  # the odd numbers are for relatives
    days = sorted(chance.sample(range(_BIRTH_DATES), -(-patients // _PATIENTS_A_DAY)))
    birth_dates = [_FIRST_BIRTH + timedelta(days=day) for day in days]
    old = birth_dates[: len(birth_dates) // _OLD_SHARE + 1]
    homes = [census.home() | {"location": "03"} for _ in range(_HOMES)]
    asked, others = [], []
    for tell in _kinds(patients):
        is_resident = tell is ordinary.nursing_home
        person = census.person(chance.choice(old if is_resident else birth_dates))
        story = Story(
            next(numbers), person | (chance.choice(homes) if is_resident else {}), census, packages, tell.__name__
        )
        tell(story)
        asked.append(story)
        others += story.relatives
    born = Counter(story.person["date_of_birth"] for story in asked + others)
    for born_on in birth_dates:
        for _ in range(_PEOPLE_A_DAY - born[born_on.isoformat()]):
            home = chance.choice(homes) if born_on in old and chance.random() < _RESIDENT_SHARE else {}
            others.append(Story(next(numbers), census.person(born_on) | home, census, packages))
            ordinary.stranger(others[-1])
    return asked, others


def _kinds(patients: int) -> Iterator[Callable[[Story], None]]:
    """Yield the kind of each patient, in the same shares for any number."""
    places = [tell for tell, number in _KINDS.items() for _ in range(number)]
    return (places[no * len(places) // patients] for no in range(patients))
