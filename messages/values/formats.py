"""Give a string field a pattern for validation and schemas, and an example for error messages."""

from dataclasses import dataclass
from typing import Any

from pydantic import GetCoreSchemaHandler, GetJsonSchemaHandler
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema, core_schema


@dataclass(frozen=True, slots=True)
class Format:
    """An annotation that requires a pattern. Schemas show ``pattern``, and errors show the field's name and then ``advice``.

    If ``tolerated`` is set, that wider pattern is enforced instead. The value is kept as it was sent, and its handler
    normalizes it.
    """

    pattern: str
    advice: str
    tolerated: str = ""

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        """Check type and length first, because they have errors of their own."""
        matching = core_schema.custom_error_schema(
            core_schema.str_schema(pattern=self.tolerated or self.pattern),
            "wrong_format",
            custom_error_message="{advice}",
            custom_error_context={"advice": self.advice},
        )
        return core_schema.chain_schema([handler(source), matching])

    def __get_pydantic_json_schema__(self, schema: Any, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        """Return the limits of the first step with the pattern."""
        while "steps" not in schema:  # a validator of the field wraps the chain
            schema = schema["schema"]
        return handler(schema["steps"][0]) | {"pattern": self.pattern}
