"""Parse the FHIR R4 data types of a request for a patient report.

Parsing is lenient: an invalid element is left out, so that it fails only a request that needs it.
"""

from contextlib import suppress
from datetime import date, datetime
from typing import Annotated, Any, Final

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, TypeAdapter, ValidationError, model_validator
from pydantic_core import to_json

from messages.message import ShortLine

ANIMAL: Final = "http://hl7.org/fhir/StructureDefinition/patient-animal"
_DATE_CHARS: Final = len("2026-12-27")


def drop_invalid_items(item_type: Any, *, is_required: bool = False) -> BeforeValidator:
    """Return a validator that keeps the items of a list that are valid for a type, and drops the others.

    If the list ``is_required`` and has no valid item, its validation errors are raised.
    """
    item_adapter = TypeAdapter(item_type)
    list_adapter = TypeAdapter(tuple[item_type, ...])

    def keep_valid_items(items: object) -> tuple[object, ...]:
        valid_items = []
        if isinstance(items, list | tuple):
            for item in items:
                with suppress(ValidationError):
                    valid_items.append(item_adapter.validate_json(to_json(item, by_alias=True)))
        if is_required and not valid_items:
            return list_adapter.validate_json(to_json(items))  # This raises, unless the list is empty.
        return tuple(valid_items)

    return BeforeValidator(keep_valid_items)


def default_if_invalid(value_type: Any, default: object) -> BeforeValidator:
    """Return a validator that replaces a value with the default if it is not valid for a type."""
    adapter = TypeAdapter(value_type)

    def read(value: object) -> object:
        try:
            return adapter.validate_json(to_json(value, by_alias=True), strict=True)
        except ValidationError:
            return default

    return BeforeValidator(read)


Text = Annotated[str, default_if_invalid(str, "")]


class Resource(BaseModel):
    """The base class of all parts that we read. Other elements do not matter here."""

    model_config = ConfigDict(extra="ignore", frozen=True, strict=True)


class Period(Resource):
    """A Period. Each end may be a year, a month, a day or a moment."""

    start: Text = ""
    end: Text = ""

    def has(self, day: date) -> bool:
        """Return whether a day is within the period. For a datetime, the period's ends are converted to its time zone."""
        day_text = day.isoformat()[:_DATE_CHARS]
        start = _local_day_text(self.start, day)
        end = _local_day_text(self.end, day)
        # ISO dates compare as strings. The day is cut to the end's precision, so that "2026" includes all of that year, and
        # a missing end includes every day.
        return start <= day_text and day_text[: len(end)] <= end


def _local_day_text(text: str, reference: date) -> str:
    """Return the date part of a FHIR dateTime, in the time zone of ``reference`` if both have one."""
    if isinstance(reference, datetime):
        with suppress(ValueError, OverflowError):
            timestamp = datetime.fromisoformat(text)
            if timestamp.tzinfo:
                text = timestamp.astimezone(reference.tzinfo).isoformat()
    return text[:_DATE_CHARS]


class Name(Resource):
    """A HumanName. A nickname may lack the family, and a maiden name the given names."""

    use: Text = ""
    family: ShortLine | None = None
    given: Annotated[tuple[ShortLine, ...], drop_invalid_items(ShortLine)] = ()
    period: Annotated[Period, default_if_invalid(Period, Period())] = Period()

    @model_validator(mode="after")
    def _require_family_or_given(self) -> Name:
        if not any(map(str.isalnum, "".join((self.family or "", *self.given)))):
            raise ValueError("must have a family name or a given name")
        return self


class Address(Resource):
    """An Address."""

    use: Text = ""
    zip: ShortLine | None = Field(None, alias="postalCode")
    period: Annotated[Period, default_if_invalid(Period, Period())] = Period()


class Coding(Resource):
    """A Coding."""

    code: str = ""


class Concept(Resource):
    """A CodeableConcept."""

    coding: Annotated[tuple[Coding, ...], drop_invalid_items(Coding)] = ()


class Extension(Resource):
    """An Extension, or a part of one."""

    url: str = ""
    concept: Concept = Field(Concept(), alias="valueCodeableConcept")
    extension: tuple[Extension, ...] = ()


class Identifier(Resource):
    """An Identifier."""

    system: Text = ""
    value: str = ""
    type: Annotated[Concept, default_if_invalid(Concept, Concept())] = Concept()
    use: Text = ""
    period: Annotated[Period, default_if_invalid(Period, Period())] = Period()
