"""A year of prescriptions and reviews, made from a seed."""

import random
from dataclasses import dataclass, field, replace

from tests.simulation.year.model import Record

DAYS = 365


@dataclass(frozen=True)
class SentMessage:
    what: str
    """new | revise | void | review | delegated | unlinked (a delegate of another prescriber's: is refused) | merged | split |
    told_apart | rejoined"""
    fill: Record
    day: int = 0
    other: str = ""
    """Who is merged with the fill's patient, split off, told apart or joined again."""


@dataclass
class Story:
    """What is said on each day. Some patients see two prescribers; treatments run, pause, end, and change schedule.

    Some fills are for a patient's animal, or exempt; some patients are found to be one, and some namesakes to be two.
    """

    patients: int
    prescribers: int
    seed: int
    days: list[list[SentMessage]] = field(default_factory=lambda: [[] for _ in range(DAYS)])
    held_back: dict[int, int] = field(default_factory=dict)
    """Some days' files arrive only so many days after they were made: what was said meanwhile is newer (rule 49)."""

    def __post_init__(self) -> None:
        chance = random.Random(self.seed)
        number = 0
        self.held_back = {day: chance.randrange(1, 30) for day in range(DAYS) if chance.random() < 0.15}
        for patient in range(self.patients):
            for prescriber in chance.sample(range(self.prescribers), chance.choice((1, 1, 1, 2))):
                number = self._course(chance, f"P{patient}", f"D{prescriber}", number)
        for _ in range(self.patients // 5):
            self._merge(chance)
        for one, other in self.namesakes.items():
            self._tell_apart(chance, one, other)

    @property
    def namesakes(self) -> dict[str, str]:
        """Return pairs of people with equal names, birth dates and sexes. Their ZIP codes differ."""
        return {f"P{number}": f"P{number + 1}" for number in range(0, self.patients - 1, 10)}

    def _course(self, chance: random.Random, patient: str, prescriber: str, number: int) -> int:
        schedule = chance.choice(("II", "II", "III", "IV", "V", "V", "other"))
        day, left = chance.randrange(DAYS // 2), chance.choice((1, 1, 2, 6, 12, 12))
        while left and day < DAYS:
            days = chance.choice((2, 3, 4, 7, 10, 28, 30, 30, 30, 60, 90, 91, 150, 300))
            of = chance.choice(("person",) * 18 + ("animal", "inpatient"))
            written = day - chance.choice((0, 0, 0, 1, 3))
            fill = Record(patient, prescriber, written, day, days, schedule, number, of)
            number += 1
            self._tell(chance, fill)
            self._review(chance, fill)
            day += days + chance.choice((-3, 0, 0, 0, 1, 5, 20, 30, 31, 45))
            left -= 1
            if chance.random() < 0.05:
                schedule = chance.choice(("II", "V"))
        return number

    def _tell(self, chance: random.Random, fill: Record) -> None:
        """Report most records on the next day, and some weeks late. Revise or void some."""
        day = fill.filled + (chance.randrange(2, 60) if chance.random() < 0.1 else 1)
        self._say(day, SentMessage("new", fill))
        if chance.random() < 0.08:
            day += chance.randrange(40)
            fill = replace(fill, days=chance.choice((3, 10, 30)), prescriber=chance.choice((fill.prescriber, "D0")))
            self._say(day, SentMessage("revise", fill))
        if chance.random() < 0.08:
            day += chance.randrange(40)
            self._say(day, SentMessage("void", fill))
            if chance.random() < 0.3:
                self._say(day + chance.randrange(10), SentMessage("new", fill))

    def _review(self, chance: random.Random, fill: Record) -> None:
        """Review before writing, during the treatment or through a delegate. Some reviews are reported late."""
        if chance.random() < 0.6:
            made = fill.written - chance.choice((0, 0, 1, 1, 2)) + chance.choice((0, 0, 0, 30))
            what = chance.choice(("review", "review", "delegated", "unlinked"))
            self._say(max(made, 0) + chance.choice((0, 0, 0, 9)), SentMessage(what, fill, made))

    def _merge(self, chance: random.Random) -> None:
        """Merge two patients. Some are split again."""
        namesakes = {*self.namesakes, *self.namesakes.values()}
        others = [name for name in (f"P{number}" for number in range(self.patients)) if name not in namesakes]
        if len(others) < 2:
            return
        one, other = chance.sample(others, 2)
        fill, day = Record(one, "", 0, 0, 0, ""), chance.randrange(DAYS)
        self._say(day, SentMessage("merged", fill, other=other))
        if chance.random() < 0.5:
            self._say(day + chance.randrange(1, 90), SentMessage("split", fill, other=other))

    def _tell_apart(self, chance: random.Random, one: str, other: str) -> None:
        """Tell two namesakes apart. Some turn out to be one person who moved."""
        fill, day = Record(one, "", 0, 0, 0, ""), chance.randrange(DAYS)
        self._say(day, SentMessage("told_apart", fill, other=other))
        if chance.random() < 0.5:
            self._say(day + chance.randrange(1, 90), SentMessage("rejoined", fill, other=other))

    def _say(self, day: int, sent: SentMessage) -> None:
        if 0 <= day < DAYS:
            self.days[day].append(sent)
