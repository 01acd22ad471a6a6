"""Decide whether a void repeats a record of its own submission, or may mean another version of it (check R33.order).

That version may have been rejected, for example for a missing address, and is then not stored. So nearly every field counts
here, even an empty one, whereas ``differing.py`` asks only whether two records describe different fills.
"""

from typing import Final

from handlers.dispensing.checks.record_dates import read_record_day
from handlers.patients.originals import Original, read_ingredients, read_whole_original
from messages.record_layout import JSON_NAMES
from store.dispensing.dispensations import Content

_STATUS_FIELD: Final = "DSP01"
_KEY_FIELDS: Final = ("DSP02", "DSP05", "DSP06", "DSP09", "DSP13")
_SOLD_FIELDS: Final = ("DSP17", "DSP28")
_IGNORED_FIELDS: Final = (_STATUS_FIELD, *_KEY_FIELDS, *_SOLD_FIELDS)
"""A record's own void has another status, may spell the key differently, and may have another date and time sold."""
_COMPARED_FIELDS: Final = tuple(
    field
    for field in JSON_NAMES
    if field.startswith(("PAT", "DSP", "PRE", "AIR01", "AIR02")) and field not in _IGNORED_FIELDS
)
"""AIR01 and AIR02 have the prescription's serial number. The rest of that segment may change at pickup."""
_PICKUP_DATES: Final = ("DSP17", "AIR12", "AIR26")
"""These count only if they are impossible, because a record is rejected for that."""
_INGREDIENT_FIELDS: Final = ("CDI02", "CDI03", "CDI04", "CDI05")


def names_patient(void: Content) -> bool:
    """Return whether a void has any part of a patient. The void of a rejected record may lack a name or a valid birth date."""
    return bool(void.patient_last_name or void.patient_first_name or void.patient_born_on)


def repeats_values(void: Content, record: Content) -> bool:
    """Return whether a void has the values of a record, apart from those that change at pickup."""
    return _list_values(void) == _list_values(record)


def _list_values(content: Content) -> list[str]:
    read_field = read_whole_original(content.original)
    values = list(map(read_field, _COMPARED_FIELDS))
    values += (read_field(field) for field in _PICKUP_DATES if _is_impossible(read_field, field, content.received_on))
    for read_ingredient_field in read_ingredients(content.original):
        values += map(read_ingredient_field, _INGREDIENT_FIELDS)
    return [value.casefold() for value in values]


def _is_impossible(read_field: Original, field: str, received_on: str) -> bool:
    """Return whether a field has a date after the record's receipt, or a text that is no date."""
    day = read_record_day(read_field, field)
    return day.isoformat() > received_on if day else bool(read_field(field))
