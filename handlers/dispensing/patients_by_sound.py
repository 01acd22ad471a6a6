"""Sort the patients of a submission by the sound of their names, so that a search finds them at once (rule 90)."""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter
from typing import Final
from zlib import crc32

from handlers.names import sound_of, surname
from messages.asap.values import Memo
from store.background import giving_way
from store.dispensing.dispensations import Content
from store.dispensing.unread_persons import Packed, Written, pack

_patient_in: Final = attrgetter(
    "patient_last_name", "patient_first_name", "patient_born_on", "patient_gender", "patient_zip", "species"
)


def sound_number(last_name: str, first_name: str) -> int:
    """Return a number that is equal for all names with the same ``sounds_of``."""
    return _of_last_name(last_name) + _of_name(first_name)


def patients_by_sound(runs: Iterable[Iterable[Content]]) -> Packed:
    """Return the patients of some runs of records, as they are stored."""
    of_last, of_first = Memo(_of_last_name), Memo(_of_name)
    by_sound: dict[int, list[Written]] = {}
    for written in giving_way(dict.fromkeys(_patient_in(content) for run in runs for content in run), every=256):
        by_sound.setdefault(of_last[written[0]] + of_first[written[1]], []).append(written)
    return pack(by_sound)


def _of_last_name(name: str) -> int:
    return _of_name(surname(name))


def _of_name(name: str) -> int:
    return crc32(sound_of(name).encode(errors="replace")) >> 2  # The sum of two has 31 bits.
