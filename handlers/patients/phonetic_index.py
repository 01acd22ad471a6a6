"""Sort the patients of a submission by the sound of their names, so that a search finds them at once (rule 90)."""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from operator import attrgetter
from typing import Final
from zlib import crc32

from handlers.patients.names import sound_of, surname
from store.dispensing.dispensations import Content
from store.dispensing.unprojected_patients import Packed, Written, pack

_patient_in: Final = attrgetter(
    "patient_last_name", "patient_first_name", "patient_born_on", "patient_gender", "patient_zip", "species"
)


def sound_number(last_name: str, first_name: str) -> int:
    """Return a number that is equal for all names with the same ``sounds_of``."""
    return _of_last_name(last_name) + _of_name(first_name)


def patients_by_sound(runs: Iterable[Iterable[Content]]) -> Packed:
    """Return the patients of some runs of records, as they are stored."""
    by_sound: dict[int, list[Written]] = {}
    for written in dict.fromkeys(_patient_in(content) for run in runs for content in run):
        by_sound.setdefault(_of_last_name(written[0]) + _of_name(written[1]), []).append(written)
    return pack(by_sound)


@lru_cache(maxsize=16_384)  # Common names are in most files.
def _of_last_name(name: str) -> int:
    return _of_name(surname(name))


@lru_cache(maxsize=16_384)
def _of_name(name: str) -> int:
    return crc32(sound_of(name).encode(errors="replace")) >> 2  # The sum of two has 31 bits.
