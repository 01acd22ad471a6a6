"""Make a message class raise ``Invalid``, as a dictionary of fields does.

Only the client does this. In the workers, ``Invalid`` would blame the sender for a bug in a handler.
"""

from collections.abc import Callable
from functools import wraps
from typing import Any, override

from pydantic import ValidationError
from pydantic_core import InitErrorDetails, PydanticCustomError

from messages.errors import Invalid
from messages.field_faults import translate_validation_error


class InvalidFields(Invalid, ValidationError):
    """An ``Invalid`` that is also pydantic's error, so that a validator or a framework that calls the class understands it."""

    def __init__(self, *_: object) -> None:
        """Ignore pydantic's arguments, which its ``__new__`` has stored."""

    @override
    def __str__(self) -> str:
        return self.text

    @override
    def __reduce__(self) -> tuple[object, ...]:
        return Invalid, (self.text,), vars(self)  # Pydantic's would lose the faults, and pickle the input.


def raise_invalid_from(model: Any) -> None:
    """Wrap the ways to build this pydantic model and its subclasses. FastAPI uses none of them for a request body."""
    model.__init__ = _translating(model.__init__)
    for name in ("model_validate", "model_validate_json"):
        setattr(model, name, classmethod(_translating(_call_next(model, name))))


def _call_next(model: Any, name: str) -> Callable[..., object]:
    """Call the next class's method, which is not always pydantic's, because a record is both a part and a message."""
    return lambda owner, *args, **options: getattr(super(model, owner), name)(*args, **options)


def _translating(build: Callable[..., object]) -> Callable[..., object]:
    @wraps(build)
    def wrapper(owner: Any, /, *args: Any, **fields: Any) -> object:
        try:
            return build(owner, *args, **fields)
        except ValidationError as error:
            model: Any = owner if isinstance(owner, type) else type(owner)
            if model.model_config.get("extra") != "forbid":  # This is a part of a reply.
                raise
            body = args[0] if args else fields.get("obj", fields.get("json_data", fields))
            invalid = translate_validation_error(error, model, body.encode() if isinstance(body, str) else body)
            raise _combine(error, invalid) from None

    return wrapper


def _combine(error: ValidationError, invalid: Invalid) -> ValidationError:
    details = [
        InitErrorDetails(
            type=PydanticCustomError(detail["type"], detail["msg"], detail.get("ctx")),
            loc=detail["loc"],
            input=detail["input"],
        )
        for detail in error.errors()
    ]
    combined = InvalidFields.from_exception_data(error.title, details, hide_input=True)
    vars(combined).update(vars(invalid))
    return combined
