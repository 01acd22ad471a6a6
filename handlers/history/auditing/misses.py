"""Tell guessing and screening from ordinary searches that return no report (rule 115).

Such a search is a miss. Misses are routine, because prescribers must search for new patients too (rule 106).
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from datetime import date, datetime
from typing import Final, NamedTuple

from handlers.patients.names import letters_of
from handlers.program.policy import Policy
from store.history.requests import Request

_RELATED_MIN: Final = 5
"""Misses are guesses once this many share a name or a birth date. The portal itself suggests three other names to try."""
_GUESSES_MAX: Final = 20
"""A user with this many guesses in one clock hour is listed."""


class Miss(NamedTuple):
    """A search that returned no report."""

    asked_at: datetime
    name: tuple[str, ...]
    """The last and first name in alphabetical order, because a search also finds swapped names."""
    born_on: str


def read_miss(request: Request) -> Miss | None:
    """Return the request as a miss if it was answered with no data, or with a list from which nobody was chosen."""
    if request.state not in ("choose", "no-data") or request.is_required:
        return None
    criteria = json.loads(request.criteria or "{}")
    name = sorted(letters_of(criteria.get(field, "")) for field in ("last_name", "first_name"))
    return Miss(request.asked_at, tuple(name), criteria.get("date_of_birth", ""))


def find_guessing_hours(misses: Iterable[Miss]) -> Iterator[datetime]:
    """Yield each clock hour in which one user tried many birth dates for a name, or many names for a birth date."""
    misses_by_hour: dict[datetime, set[Miss]] = defaultdict(set)
    for miss in misses:
        hour = miss.asked_at.replace(minute=0, second=0, microsecond=0)
        misses_by_hour[hour].add(miss._replace(asked_at=hour))  # Repeats of a search count once.
    for hour, in_hour in misses_by_hour.items():
        names = Counter(miss.name for miss in in_hour)
        birth_dates = Counter(miss.born_on for miss in in_hour)
        guess_count = sum(max(names[miss.name], birth_dates[miss.born_on]) >= _RELATED_MIN for miss in in_hour)
        if guess_count >= _GUESSES_MAX:
            yield hour


def find_screening_days(misses: Iterable[Miss], policy: Policy) -> Iterator[datetime]:
    """Yield the time on each day at which one user's misses, oldest first, exceeded the daily number of different people."""
    people_by_day: dict[date, set[tuple[str, ...]]] = defaultdict(set)
    for miss in misses:
        people = people_by_day[policy.local_date(miss.asked_at)]
        person = (*miss.name, miss.born_on)
        if person not in people and len(people) == policy.history_unmatched_daily_max:
            yield miss.asked_at
        people.add(person)
