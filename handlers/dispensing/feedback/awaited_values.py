"""Keep the valid values of a record that an error awaits, so that patient reports can judge it (rules 47, 93)."""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from handlers.dispensing.checks.record_dates import read_record_day
from handlers.patients.names import encode_household, encode_name_sounds
from handlers.patients.originals import Original, read_ingredients, read_original
from store.dispensing.error_subjects import AwaitedFill

_FIELDS: Final = {
    segment: [f"{segment}{position:02}" for position in range(1, width + 1)]
    for segment, width in (("PAT", 23), ("DSP", 24), ("PRE", 6), ("CDI", 5))
}
_DEFAULTS: Final = {"DSP06": "0", "DSP13": "0"}
"""An omitted fill number or partial fill number is known, unlike an invalid one."""
_WITHOUT_DELIMITERS: Final = str.maketrans("*~^\0", "    ")
_VALUE_CHARS_MAX: Final = 60
"""No valid value is longer. Those of a failed file were never checked."""


class SentValues(NamedTuple):
    """A record as it was sent."""

    text: str = ""
    invalid_fields: Collection[str] = ()


def add_values(fill: AwaitedFill, sent: SentValues, said_at: str) -> AwaitedFill:
    """Return an awaited record with its valid values, unless they say too little to find its patient."""
    read = _read_valid(read_original(sent.text or "{}"), sent.invalid_fields)
    born_on, last_name, first_name = str(read_record_day(read, "PAT18") or ""), read("PAT07"), read("PAT08")
    if [born_on, last_name, first_name].count("") > 1:
        return fill
    segments = [(name, read) for name in ("PAT", "DSP", "PRE")]
    segments += [("CDI", _read_valid(ingredient, sent.invalid_fields)) for ingredient in read_ingredients(sent.text)]
    original = "~".join(_write_segment(name, map(reader, _FIELDS[name])) for name, reader in segments)
    sounds = encode_name_sounds(last_name, first_name)
    household = encode_household(last_name, read("PAT16")) if first_name else ""  # It would fit every relative.
    return fill._replace(original=original, said_at=said_at, born_on=born_on, sounds=sounds, household=household)


def _read_valid(read: Original, invalid_fields: Collection[str]) -> Original:
    return lambda field: "" if field in invalid_fields else read(field) or _DEFAULTS.get(field, "")


def _write_segment(name: str, values: Iterable[str]) -> str:
    return "*".join([name, *(value and value[:_VALUE_CHARS_MAX].translate(_WITHOUT_DELIMITERS) for value in values)])
