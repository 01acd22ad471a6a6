"""Tell a sender who has guessed wrong which fields an object has."""

from collections.abc import Sequence
from difflib import get_close_matches
from typing import Final, get_args

from pydantic import BaseModel
from pydantic_core import ErrorDetails

_OUR_NAMES: Final = {"email": "address", "priority": "category", "staff": "actor"}
"""The fields that some messages have for words of the emails and of other messages."""


def list_field_hints(model: type[BaseModel], details: Sequence[ErrorDetails]) -> list[str]:
    """Return a sentence for each type of object that has an unknown field, is missing, or is not an object."""
    guesses, hints = [], {}
    for detail in details:
        if detail["type"] not in ("extra_forbidden", "missing", "model_type"):
            continue
        location = detail["loc"][:-1] if detail["type"] == "extra_forbidden" else detail["loc"]
        path = [step for step in location if isinstance(step, str)]
        if part := _follow_path(model, path):
            hints[part] = f"The fields of {'.'.join(path) or 'the body'} are: {', '.join(part.model_fields)}."
            if detail["type"] == "extra_forbidden":
                guesses += _find_meant_field(str(detail["loc"][-1]), part)
    return [*(f"Did you mean {name}?" for name in dict.fromkeys(guesses)), *hints.values()]


def _find_meant_field(key: str, model: type[BaseModel]) -> list[str]:
    """Return the field that an unknown key misspells or stands for, if there is one."""
    guess = _OUR_NAMES[key] if _OUR_NAMES.get(key) in model.model_fields else key[:100]
    return get_close_matches(guess, model.model_fields, n=1, cutoff=0.8)


def _follow_path(model: type[BaseModel], path: Sequence[str]) -> type[BaseModel] | None:
    if not path:
        return model
    field = model.model_fields.get(path[0])
    part = _find_model(field.annotation) if field else None
    return _follow_path(part, path[1:]) if part else None


def _find_model(annotation: object) -> type[BaseModel] | None:
    """Return the model in a field's type, which may also be optional or a list."""
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return annotation
    return next(filter(None, map(_find_model, get_args(annotation))), None)
