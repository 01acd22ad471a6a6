"""Count the pharmacies, patients and months of the fills in an import, in bounded memory."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from hashlib import blake2b
from typing import Final

from frontends.data_import.batches import ReadBatch
from handlers.patients.names import name_words
from messages.asap.fields import ANIMAL, resolve_species
from messages.asap.positions import PAT_ANIMAL_NAME, PAT_FIRST_NAME, PAT_LAST_NAME, PAT_NAMES, PAT_SPECIES
from messages.asap.values import Record
from messages.import_ import ImportedRows

_HASHES_MAX: Final = 20_000
"""About 2 MB. Beyond that, an estimate is within three percent."""
_HASH_BYTES: Final = 8


@dataclass(frozen=True, slots=True)
class DistinctCount:
    """A count of distinct values, which is an estimate if there are very many."""

    number: int
    is_estimate: bool


@dataclass(frozen=True, slots=True)
class FillSummary:
    """The fills that are neither refused nor voids. ``unknown_drugs`` counts fills, and is None if it was not checked."""

    first_day: str | None
    last_day: str | None
    pharmacies: DistinctCount
    patients: DistinctCount
    for_animals: int
    unknown_drugs: int | None
    months: Mapping[str, int]
    """The number of fills in each month, such as ``2026-01``, including months without any."""


def is_for_animal(record: Record) -> bool:
    """Return whether a fill is stored as an animal's."""
    return resolve_species(record.pat[PAT_SPECIES], record.pat[PAT_ANIMAL_NAME], record.pat[PAT_NAMES]) == ANIMAL


def build_patient_key(record: Record) -> str:
    """Return the name and date of birth of a fill's patient, or of the animal's owner, however the name is typed."""
    return f"{name_words(record.pat[PAT_LAST_NAME])}{name_words(record.pat[PAT_FIRST_NAME])}{record.born_on}"


class _Distinct:
    """Counts distinct strings by their hashes, in bounded memory.

    Whenever it is full, it keeps only the lower half of its range of hashes, so each remaining hash stands for twice
    as many strings. For example, 12,000 hashes after two halvings mean about 48,000 strings.
    """

    def __init__(self) -> None:
        self._hashes: set[int] = set()
        self._halvings = 0

    def add(self, texts: set[str]) -> None:
        hashes = [int.from_bytes(blake2b(text.encode(), digest_size=_HASH_BYTES).digest()) for text in texts]
        self._hashes |= self._filter_sampled(hashes)
        while len(self._hashes) > _HASHES_MAX:
            self._halvings += 1
            self._hashes = self._filter_sampled(self._hashes)

    def count(self, without: _Distinct | None = None) -> DistinctCount:
        """Return the count, leaving out the strings in ``without``. An estimate has three significant digits."""
        hashes = self._hashes - without._hashes if without else self._hashes
        if not self._halvings:
            return DistinctCount(len(hashes), is_estimate=False)
        estimate = len(hashes) << self._halvings
        return DistinctCount(int(float(f"{estimate:.3g}")), is_estimate=True)

    def _filter_sampled(self, hashes: Iterable[int]) -> set[int]:
        limit = 256**_HASH_BYTES >> self._halvings
        return {value for value in hashes if value < limit}


class FillStatistics:
    """Adds up the fills of batches."""

    def __init__(self) -> None:
        self._fills_by_day = Counter[str]()
        self._pharmacies = _Distinct()
        self._alternate_numbers = _Distinct()
        """The NPI and NCPDP numbers of pharmacies that are already counted under another number."""
        self._patients = _Distinct()
        self._for_animals = 0
        self._unknown_drugs = 0
        self._are_drugs_checked = True

    def add(self, batch: ReadBatch, result: ImportedRows | None) -> None:
        """Count the accepted fills of a batch. ``result`` is None in a dry run."""
        unknown_drugs = result.unknown_drugs if result else None
        refused_rows = {refusal.row for refusal in result.refused} if result else set()
        # A record's "line" is its index in the batch.
        fills = [record for record in batch.fills if record.status != "void" and record.line not in refused_rows]
        human_fills = [fill for fill in fills if not is_for_animal(fill)]
        self._fills_by_day.update([fill.filled_on for fill in fills])
        self._count_pharmacies(batch, fills, result)
        self._patients.add(set(map(build_patient_key, human_fills)))
        self._for_animals += len(fills) - len(human_fills)
        self._unknown_drugs += unknown_drugs or 0
        self._are_drugs_checked &= unknown_drugs is not None

    def _count_pharmacies(self, batch: ReadBatch, fills: Sequence[Record], result: ImportedRows | None) -> None:
        # The workers translate each number of a registered pharmacy to the one under which its fills are stored.
        main_numbers = result.contained.stored_under if result and result.contained else {}
        pharmacies = [batch.pharmacies[index] for index in {fill.pharmacy for fill in fills}]
        self._pharmacies.add({main_numbers.get(pharmacy.dispenser, pharmacy.dispenser) for pharmacy in pharmacies})
        # Without that translation, only a row with several numbers shows that they belong to one pharmacy.
        alternate_numbers = {
            number
            for pharmacy in pharmacies
            for number in (pharmacy.npi, pharmacy.ncpdp)
            if number != pharmacy.dispenser
        }
        self._alternate_numbers.add(alternate_numbers)

    def summary(self) -> FillSummary:
        """Return the totals."""
        first_day = min(self._fills_by_day, default=None)
        last_day = max(self._fills_by_day, default=None)
        months = dict.fromkeys(_list_months(first_day, last_day) if first_day and last_day else (), 0)
        for day, fills in self._fills_by_day.items():
            months[day[:7]] += fills
        return FillSummary(
            first_day=first_day,
            last_day=last_day,
            pharmacies=self._pharmacies.count(without=self._alternate_numbers),
            patients=self._patients.count(),
            for_animals=self._for_animals,
            unknown_drugs=self._unknown_drugs if self._are_drugs_checked and self._fills_by_day else None,
            months=months,
        )


def _list_months(first_day: str, last_day: str) -> list[str]:
    """Return the months from one ISO date to another, such as ``["2025-12", "2026-01"]``."""
    first, last = (int(day[:4]) * 12 + int(day[5:7]) - 1 for day in (first_day, last_day))
    return [f"{month // 12}-{month % 12 + 1:02}" for month in range(first, last + 1)]
