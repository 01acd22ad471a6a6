"""Group the patients of a submission by the sound of their names, so that a search finds them immediately (rule 90)."""

from collections.abc import Iterable
from functools import lru_cache
from operator import attrgetter
from typing import Final
from zlib import crc32

from handlers.patients.names import encode_sound, surname
from store.dispensing.dispensations import Content
from store.dispensing.unprojected_patients import PackedRows, ReportedPatientValues, pack

_get_patient_fields: Final = attrgetter(
    "patient_last_name", "patient_first_name", "patient_born_on", "patient_gender", "patient_zip", "species"
)


def sound_number(last_name: str, first_name: str) -> int:
    """Return a number that is equal for all names with the same phonetic codes, in either order."""
    return _hash_last_name_sound(last_name) + _hash_sound(first_name)


def patients_by_sound(runs: Iterable[Iterable[Content]]) -> PackedRows:
    """Return the distinct patients in some batches of records, grouped by sound and packed for storage."""
    by_sound: dict[int, list[ReportedPatientValues]] = {}
    for patient in dict.fromkeys(_get_patient_fields(record) for batch in runs for record in batch):
        last_name, first_name, _born_on, _gender, _zip, _species = patient
        # This repeats the sum above to save a call for every patient in a file.
        sound = _hash_last_name_sound(last_name) + _hash_sound(first_name)
        by_sound.setdefault(sound, []).append(patient)
    return pack(by_sound)


@lru_cache(maxsize=16_384)  # Common names are in most files.
def _hash_last_name_sound(name: str) -> int:
    return _hash_sound(surname(name))


@lru_cache(maxsize=16_384)
def _hash_sound(name: str) -> int:
    return crc32(encode_sound(name).encode(errors="replace")) >> 2  # The sum of two hashes then fits in 31 bits.
