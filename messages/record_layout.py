"""Convert a JSON dispensation record to ASAP 5.0 segments, so that the same checks validate files and JSON (rule 45).

The JSON models name each field's ASAP counterpart in an ``Asap`` annotation. Validation errors are translated back to
JSON names.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal
from functools import cache
from types import MappingProxyType
from typing import Any, Final, NamedTuple, get_args

from messages.asap.normalization import normalize_value, split_dea_suffix
from messages.asap.table import get_segment_fields
from messages.asap.validation_errors import Fault
from messages.dispensation import Prescriber, Record
from messages.dispensation_details import Asap, Ingredient
from messages.flawed_records import Flaw
from messages.message import Part

VERSION = "5.0"
_STATUSES: Final = {"new": "00", "revise": "01", "void": "02"}
_INGREDIENTS: Final = "ingredients"
_SEGMENTS_OF_THEIR_OWN = frozenset({"dispenser", "prescriber", _INGREDIENTS})
_BLANK: Mapping[str, Sequence[str]] = MappingProxyType(
    {name: (name, *[""] * len(get_segment_fields(VERSION)[name])) for name in get_segment_fields(VERSION)}
)
_ASAP_NAME = re.compile(r"\b(?:PHA|PAT|DSP|PRE|CDI|AIR|TH)[0-9]{2}\b|\bCDI\b")
_INDEX: Final = re.compile(r"(?<=\.)[0-9]+(?=\.)")
_JSON_VALUES: Final = {
    **{f"DSP01 = {code}": f"status = {status}" for status, code in _STATUSES.items()},
    "00 (new), 01 (revise) or 02 (void)": "new, revise or void",
    "TH05 and TH06": "created_at, or the timestamp property",
    "CCYYMMDD": "YYYY-MM-DD",
    "HHMMSSZ": "HH:MM:SSZ",
    "Segment ": "Record ",
}
"""How the advice for files reads for JSON."""
_ASAP_VALUE: Final = re.compile("|".join(map(re.escape, _JSON_VALUES)))


class _AsapField(NamedTuple):
    segment: str
    position: int
    write: Callable[[Any], str]
    name: str
    """Such as PAT07."""
    is_text: bool
    """False for dates, times, decimals and the status, which are converted when they are written."""


type _FieldMap = Mapping[str, _AsapField | _FieldMap]
"""The ASAP field of each JSON field. A nested model has a nested map."""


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
    segments = {name: list(_BLANK[name]) for name in ("PAT", "DSP", "AIR")}
    _write_fields(_RECORD_FIELD_MAP, vars(record), segments)
    cdi = tuple(to_segment("CDI", vars(ingredient), Ingredient) for ingredient in record.ingredients or ())
    for flaw in record.as_sent.flaws if record.as_sent else ():
        name, ingredient = locate_flaw(flaw)
        segment = segments.get(name[:-2]) if ingredient is None else cdi[ingredient]
        if segment and not flaw.is_text_field:  # It has a placeholder.
            segment[int(name[-2:])] = flaw.text
    return RecordSegments(
        pat=segments["PAT"],
        dsp=segments["DSP"],
        cdi=cdi,
        air=None if record.additional is None else segments["AIR"],
    )


def locate_flaw(flaw: Flaw) -> tuple[str, int | None]:
    """Return a flaw's ASAP field and the index of its ingredient, or else its JSON path."""
    index = _INDEX.search(flaw.field)
    name = _ASAP_NAMES.get(_INDEX.sub("{}", flaw.field))
    return name or flaw.field, int(index[0]) if name and index else None


def to_segment(segment: str, values: Mapping[str, object], model: type[Part]) -> list[str]:
    """Return a part of a record that is a segment of its own: a dispenser, a prescriber or an ingredient."""
    segments = {segment: list(_BLANK[segment])}
    _write_fields(_build_field_map(model), values, segments)
    return segments[segment]


def normalize_strings[P: Part](part: P) -> P:
    """Return a copy of a record or nested model with every string normalized, as it would be in a file."""
    return _normalize_model(part, _build_field_map(type(part)))


def _normalize_model[P: Part](part: P, field_map: _FieldMap) -> P:
    updates: dict[str, Any] = {}
    for name, target in field_map.items():
        value = getattr(part, name)
        if isinstance(target, _AsapField):
            if target.is_text and isinstance(value, str):
                updates[name] = normalize_value(target.name, value)
        elif isinstance(value, tuple):
            updates[name] = tuple(_normalize_model(item, target) for item in value)
        elif value is not None:
            updates[name] = _normalize_model(value, target)
    if isinstance(part, Prescriber) and part.dea:
        # A prescriber's DEA number may have its suffix attached, as in AS1234563-012.
        updates["dea"], updates["dea_suffix"] = split_dea_suffix(updates["dea"], updates.get("dea_suffix", ""))
    return part.model_copy(update=updates)


def translate_to_json_names(fault: Fault) -> Fault:
    """Return the validation error with JSON field names in place of ASAP's, and without a segment."""
    ingredient_index = "N" if fault.ingredient is None else fault.ingredient

    def json_name(match: re.Match[str]) -> str:
        # TH02 is a file's transaction control number.
        return "transaction" if match[0] == "TH02" else JSON_NAMES.get(match[0], match[0]).format(ingredient_index)

    return replace(
        fault,
        segment=None,
        field=fault.field and _ASAP_NAME.sub(json_name, fault.field),
        for_vendor=_ASAP_NAME.sub(json_name, _ASAP_VALUE.sub(lambda match: _JSON_VALUES[match[0]], fault.for_vendor)),
    )


def _write_fields(field_map: _FieldMap, values: Mapping[str, object], segments: Mapping[str, list[str]]) -> None:
    for name, value in values.items():
        if value is None or (target := field_map.get(name)) is None:
            continue
        if isinstance(target, _AsapField):
            segments[target.segment][target.position] = target.write(value)
        else:
            _write_fields(target, vars(value), segments)


@cache
def _build_field_map(model: type[Part], inherited_asap_names: tuple[str, ...] = ()) -> _FieldMap:
    """Map a model's fields to ASAP fields.

    A model that is used in several places cannot name its ASAP fields itself, so its parent lists them in order.
    """
    inherited_names = iter(inherited_asap_names)
    field_map: dict[str, _AsapField | _FieldMap] = {}
    for name, field in model.model_fields.items():
        annotated_names = next((annotation.names for annotation in field.metadata if isinstance(annotation, Asap)), "")
        nested_model = _find_nested_model(field.annotation)
        if nested_model is None:
            field_map[name] = _look_up_asap_field(annotated_names or next(inherited_names))
        else:
            field_map[name] = _build_field_map(nested_model, tuple(annotated_names.split()))
    return MappingProxyType(field_map)


def _look_up_asap_field(name: str) -> _AsapField:
    segment, position = name[:-2], int(name[-2:])
    field = get_segment_fields(VERSION)[segment][position - 1]
    # DSP01 is the reporting status. The types DT, TM and D are a date, a time and a decimal.
    write = _STATUSES.__getitem__ if name == "DSP01" else _WRITERS.get(field.type, str)
    return _AsapField(segment, position, write, name, is_text=write is str)


def _find_nested_model(annotation: object) -> type[Part] | None:
    if isinstance(annotation, type) and issubclass(annotation, Part):
        return annotation
    for argument in get_args(annotation):
        if (model := _find_nested_model(argument)) is not None:
            return model
    return None


def _list_json_names(field_map: _FieldMap, path: str = "") -> Iterator[tuple[str, str]]:
    for name, target in field_map.items():
        if isinstance(target, _AsapField):
            yield target.name, path + name
        else:
            yield from _list_json_names(target, f"{path}{name}.{{}}." if name == _INGREDIENTS else f"{path}{name}.")


def _write_date(value: date) -> str:
    return value.isoformat().replace("-", "")


def _write_time(value: str) -> str:
    return value.replace(":", "")


def _write_decimal(value: Decimal) -> str:
    return f"{value:f}"


_WRITERS: Mapping[str, Callable[[Any], str]] = MappingProxyType(
    {"DT": _write_date, "TM": _write_time, "D": _write_decimal}
)
_RECORD_FIELD_MAP: _FieldMap = MappingProxyType(
    {name: target for name, target in _build_field_map(Record).items() if name not in _SEGMENTS_OF_THEIR_OWN}
)
JSON_NAMES: Mapping[str, str] = MappingProxyType(
    {"CDI": _INGREDIENTS, **dict(_list_json_names(_build_field_map(Record)))}
)
"""The JSON path of each ASAP field. For ingredients, it has ``{}`` in place of the index."""
_ASAP_NAMES: Final = {path: name for name, path in JSON_NAMES.items() if path != _INGREDIENTS}
