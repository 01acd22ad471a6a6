"""The messages of the year. The simulation's model counts the review duties (rules 51 to 56) from it, anew each day."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from tests.simulation.model import duties
from tests.simulation.model.book import Book
from tests.simulation.model.patients import Patients


@dataclass(frozen=True, slots=True)
class Record(duties.Fill):
    """What one record says now. ``number`` is its identity."""

    number: int = 0
    of: str = "person"
    """person | animal (no duty, rule 56) | inpatient (of a hospital pharmacy: exempt, rule 43)"""


@dataclass
class Model:
    """All records that are not voided, and the reviews that count."""

    records: dict[int, Record] = field(default_factory=dict)
    said_on: dict[int, int] = field(default_factory=dict)
    """The last day with a message about a record."""
    reviews: dict[tuple[str, str], list[int]] = field(default_factory=lambda: defaultdict(list))
    """By patient and prescriber: the days."""
    patients: Patients = field(default_factory=lambda: Patients(Book()))

    def missed(self) -> Counter[str]:
        """Count the missed reviews by prescriber (rule 51)."""
        return duties.missed(self._fills(), self._reviews())

    def digests(self, today: int, *, is_monday: bool) -> dict[str, tuple[int, int]]:
        """Return who gets this morning's digest, with the number of reviews due soon and overdue (rule 55)."""
        return duties.digests(today, self._fills(), self._reviews(), is_monday=is_monday)

    def _fills(self) -> list[duties.Fill]:
        return [
            duties.Fill(self.patients.of(one.patient), one.prescriber, one.written, one.filled, one.days, one.schedule)
            for one in self.records.values()
            if one.schedule != "other" and one.of == "person"
        ]

    def _reviews(self) -> duties.Reviews:
        found: dict[tuple[str, str], list[int]] = defaultdict(list)
        for (patient, prescriber), days in self.reviews.items():
            found[self.patients.of(patient), prescriber] += days
        return found
