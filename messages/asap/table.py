"""Load the field definitions of every ASAP version from ``fields.csv``, and build regular expressions for valid segments.

IDs such as R08 refer to ``checks.csv``.
"""

import csv
import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache, lru_cache
from importlib import resources
from types import MappingProxyType

VERSIONS = ("4.2", "4.2A", "4.2B", "5.0")


@dataclass(frozen=True, slots=True)
class Field:
    """The definition of one field in one ASAP version."""

    name: str
    """The field's ID, such as ``PAT07``."""
    position: int
    title: str
    """Its name in the ASAP standard."""
    plain_name: str
    """Its name in messages for pharmacy staff."""
    type: str
    """AN (text), N (whole number), D (decimal), DT (date) or TM (time)."""
    max_length: int
    required: bool
    codes: frozenset[str]
    """The allowed values. Empty if the field has no code list."""


@cache
def get_segment_fields(version: str) -> Mapping[str, tuple[Field, ...]]:
    """Return the fields of each segment of a version, in order. An unknown version has no segments."""
    return MappingProxyType(_load_fields().get(version, {}))


@cache
def get_field(field_name: str) -> Field | None:
    """Return a field by its ID, such as ``PAT07``. The definition in 4.2B is preferred."""
    for version in ("4.2B", "5.0", "4.2A", "4.2"):
        for field in get_segment_fields(version).get(field_name[:-2], ()):  # "PAT07" is in the segment "PAT".
            if field.name == field_name:
                return field
    return None


@cache
def _load_fields() -> Mapping[str, Mapping[str, tuple[Field, ...]]]:
    tables: dict[str, dict[str, tuple[Field, ...]]] = {}
    text = resources.files(__package__).joinpath("fields.csv").read_text("utf-8")
    for row in csv.DictReader(text.splitlines()):
        field = Field(
            name=row["field"],
            position=int(row["position"]),
            title=row["name"],
            plain_name=row["plain_name"],
            type=row["type"],
            max_length=int(row["max_length"]),
            required=row["required"] == "R",  # The column has R for a required field.
            codes=frozenset(row["codes"].split()),
        )
        segments = tables.setdefault(row["version"], {})
        segments[row["segment"]] = (*segments.get(row["segment"], ()), field)
    return MappingProxyType(tables)


# If a segment matches its pattern, each of its fields has a valid form. A segment that does not match may still be
# valid: ``fields.FieldChecks`` checks them field by field, which takes ten times as long.

# These fields have a check of their own that fits into a pattern. The rest of their check is in records.py.
_SPECIAL_PATTERNS: Mapping[str, str] = MappingProxyType(
    {
        "DSP04": "[0-9]{1,2}+",  # R08
        "DSP06": "[0-9]{1,2}+",  # R08
        "DSP10": "[0-9]{1,3}+",  # R12
        "DSP13": "[0-9]{0,2}+",  # R13, R48
        "PRE02": "(?:[A-Z][A-Z0-9][0-9]{7})?+",  # R17
        "PAT15": "[A-Z]{2}",  # R25
        "PAT16": "[0-9]{5}(?:[0-9]{4})?+",  # R25
    }
)


@lru_cache(maxsize=64)
def compile_segment_pattern(version: str, segment: str, separator: str) -> re.Pattern[str]:
    """Return a pattern that matches a segment only if each of its fields has a valid form.

    The caller must still check that a date exists, and that a quantity is a number.
    """
    sep = re.escape(separator)
    fields = (_build_field_pattern(field, sep) for field in get_segment_fields(version)[segment])
    return re.compile(sep.join([segment, *fields]) + f"{sep}?+")


@lru_cache(maxsize=64)
def compile_values_pattern(version: str, names: tuple[str, ...], separator: str) -> re.Pattern[str]:
    """Return a pattern that matches valid values of these fields, joined by the separator."""
    sep = re.escape(separator)
    fields = {field.name: field for fields in get_segment_fields(version).values() for field in fields}
    return re.compile(sep.join(_build_field_pattern(fields[name], sep) for name in names))


def _build_field_pattern(field: Field, sep: str) -> str:
    """Return the pattern of a valid value. Its quantifiers are possessive (``?+``), so it never backtracks."""
    if field.name in _SPECIAL_PATTERNS:
        return _SPECIAL_PATTERNS[field.name]
    if field.codes:
        codes = "|".join(sorted(field.codes))
        return f"(?:{codes})" if field.required else f"(?:{codes})?+"
    if field.type == "DT":
        return "[0-9]{8}" if field.required else "(?:[0-9]{8})?+"
    if field.type == "TM":
        return "(?:(?:[01][0-9]|2[0-3])[0-5][0-9][0-5][0-9]Z)?+"
    character = rf"[^{sep}\x00-\x1f\x7f]"  # a prescription number has no control character (check R02)
    if field.required:  # a value of blanks is no value (check R14)
        return rf"(?!\s){character}{{1,{field.max_length}}}+"
    return f"{character}{{0,{field.max_length}}}+"
