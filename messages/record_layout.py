"""Convert a JSON record to ASAP 5.0 segments. So the checks of ASAP files also check JSON records (rule 45).

The findings of these checks then get the JSON field names. The model itself says which JSON field is which ASAP field
(``messages.dispensation_details.Asap``).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal
from functools import cache
from types import MappingProxyType
from typing import Any, Final, NamedTuple, TypeVar, get_args

from messages.asap.normalization import plain_value, with_suffix_apart
from messages.asap.table import table
from messages.asap.validation_errors import Fault
from messages.dispensation import Prescriber, Record
from messages.dispensation_details import Asap, Ingredient
from messages.message import Part

VERSION = "5.0"
_STATUSES: Final = {"new": "00", "revise": "01", "void": "02"}
_INGREDIENTS: Final = "ingredients"
_SEGMENTS_OF_THEIR_OWN = frozenset({"dispenser", "prescriber", _INGREDIENTS})
_BLANK: Mapping[str, Sequence[str]] = MappingProxyType(
    {name: (name, *[""] * len(table(VERSION)[name])) for name in table(VERSION)}
)
_ASAP_NAME = re.compile(r"\b(?:PHA|PAT|DSP|PRE|CDI|AIR|TH)[0-9]{2}\b|\bCDI\b")


class _AsapField(NamedTuple):
    segment: str
    position: int
    write: Callable[[Any], str]


_Tree = Mapping[str, "_AsapField | _Tree"]
"""The ASAP field of each JSON field. A part of the record has a tree of its own."""


@dataclass(frozen=True, slots=True)
class RecordSegments:
    """Hold a record as the fields of its segments. ``pat[7]`` is PAT07. ``air`` is None if the record has no such segment."""

    pat: Sequence[str]
    dsp: Sequence[str]
    cdi: tuple[Sequence[str], ...]
    air: Sequence[str] | None


def to_segments(record: Record) -> RecordSegments:
    """Return the segments of a record, without dispenser and prescriber.

    Many records have the same dispenser and prescriber, so the caller converts these once (``to_segment``).
    """
    into = {name: list(_BLANK[name]) for name in ("PAT", "DSP", "AIR")}
    _fill(_RECORD_TREE, vars(record), into)
    return RecordSegments(
        into["PAT"],
        into["DSP"],
        tuple(to_segment("CDI", vars(one), Ingredient) for one in record.ingredients or ()),
        None if record.additional is None else into["AIR"],
    )


def to_segment(segment: str, values: Mapping[str, object], model: type[Part]) -> Sequence[str]:
    """Return a part of a record that is a segment of its own: a dispenser, a prescriber or an ingredient."""
    into = {segment: list(_BLANK[segment])}
    _fill(_tree(model), values, into)
    return into[segment]


_Part = TypeVar("_Part", bound=Part)


def folded(part: _Part) -> _Part:
    """Return a record, or a part of it, with each text stripped and folded as in a file."""
    return _folded(part, _tree(type(part)))


def _folded(part: _Part, tree: _Tree) -> _Part:
    plain: dict[str, Any] = {}
    for name, value in vars(part).items():
        place = tree[name]
        if not isinstance(place, _AsapField):
            if isinstance(value, tuple):
                plain[name] = tuple(_folded(one, place) for one in value)
            elif value is not None:
                plain[name] = _folded(value, place)
        elif place.write is str and isinstance(value, str):
            plain[name] = plain_value(f"{place.segment}{place.position:02}", value)
    if isinstance(part, Prescriber) and part.dea:
        plain["dea"], plain["dea_suffix"] = with_suffix_apart(plain["dea"], plain.get("dea_suffix", ""))
    return part.model_copy(update=plain)


def with_json_names(fault: Fault) -> Fault:
    """Return a fault of a record in JSON: with the names of JSON instead of ASAP's, and no segment."""
    place = "N" if fault.ingredient is None else fault.ingredient

    def name(found: re.Match[str]) -> str:
        return "transaction" if found[0] == "TH02" else JSON_NAMES.get(found[0], found[0]).format(place)

    return replace(
        fault,
        segment=None,
        field=fault.field and _ASAP_NAME.sub(name, fault.field),
        for_vendor=_ASAP_NAME.sub(name, fault.for_vendor).replace("Segment ", "Record ", 1),
    )


def _fill(tree: _Tree, values: Mapping[str, object], into: Mapping[str, list[str]]) -> None:
    for name, value in values.items():
        if value is None or (place := tree.get(name)) is None:
            continue
        if isinstance(place, _AsapField):
            into[place.segment][place.position] = place.write(value)
        else:
            _fill(place, vars(value), into)


@cache
def _tree(model: type[Part], names: str = "") -> _Tree:
    """Return the ASAP field of each field of a part. ``names`` lists them if the part is used in several places."""
    given = iter(names.split())
    tree: dict[str, _AsapField | _Tree] = {}
    for name, field in model.model_fields.items():
        own = next((each.names for each in field.metadata if isinstance(each, Asap)), "")
        part = _part_in(field.annotation)
        tree[name] = _asap_field(own or next(given)) if part is None else _tree(part, own)
    return MappingProxyType(tree)


def _asap_field(name: str) -> _AsapField:
    segment, position = name[:-2], int(name[-2:])
    field = table(VERSION)[segment][position - 1]
    return _AsapField(segment, position, _STATUSES.__getitem__ if name == "DSP01" else _WRITERS.get(field.type, str))


def _part_in(annotation: object) -> type[Part] | None:
    if isinstance(annotation, type) and issubclass(annotation, Part):
        return annotation
    return next((part for each in get_args(annotation) if (part := _part_in(each)) is not None), None)


def _names(tree: _Tree, path: str = "") -> Iterator[tuple[str, str]]:
    for name, place in tree.items():
        if isinstance(place, _AsapField):
            yield f"{place.segment}{place.position:02}", path + name
        else:
            yield from _names(place, f"{path}{name}.{{}}." if name == _INGREDIENTS else f"{path}{name}.")


def _write_date(value: date) -> str:
    return value.isoformat().replace("-", "")


def _write_time(value: str) -> str:
    return value.replace(":", "")


def _write_decimal(value: Decimal) -> str:
    return f"{value:f}"


_WRITERS: Mapping[str, Callable[[Any], str]] = MappingProxyType(
    {"DT": _write_date, "TM": _write_time, "D": _write_decimal}
)
_RECORD_TREE: _Tree = MappingProxyType(
    {name: place for name, place in _tree(Record).items() if name not in _SEGMENTS_OF_THEIR_OWN}
)
JSON_NAMES: Mapping[str, str] = MappingProxyType({"CDI": _INGREDIENTS, **dict(_names(_tree(Record)))})
"""The JSON name of each ASAP field."""
