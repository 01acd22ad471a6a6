"""Tell a sender who has guessed wrong which fields an object has."""

from __future__ import annotations

from collections.abc import Sequence
from typing import get_args

from pydantic import BaseModel
from pydantic_core import ErrorDetails


def list_field_hints(model: type[BaseModel], details: Sequence[ErrorDetails]) -> list[str]:
    """Return a sentence for each type of object that has an unknown field, is missing, or is not an object."""
    hints = {}
    for detail in details:
        if detail["type"] not in ("extra_forbidden", "missing", "model_type"):
            continue
        location = detail["loc"][:-1] if detail["type"] == "extra_forbidden" else detail["loc"]
        path = [step for step in location if isinstance(step, str)]
        if part := _follow_path(model, path):
            hints[part] = f"The fields of {'.'.join(path) or 'the body'} are: {', '.join(part.model_fields)}."
    return list(hints.values())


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
