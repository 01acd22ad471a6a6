"""Find changes of a JSON Schema that refuse a body which was valid before."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

Schemas = Mapping[str, Any]

_LOWER = ("minLength", "minItems", "minimum", "exclusiveMinimum")
_UPPER = ("maxLength", "maxItems", "maximum", "exclusiveMaximum")


def breaking_changes(before: Schemas, now: Schemas, names: list[str]) -> list[str]:
    """Return the changes of the named schemas, with kind and field. References are followed in both documents."""
    return [change for name in names for change in _changes(name, {"$ref": name}, {"$ref": name}, before, now)]


def _changes(position: str, old: Any, new: Any, before: Schemas, now: Schemas) -> Iterator[str]:
    old, new = _resolved(old, before), _resolved(new, now)
    if new is None:
        yield f"{position} is gone"
        return
    if "anyOf" in old or "anyOf" in new:
        yield from _changed_choices(position, old, new, before, now)
        return
    if old.get("type") != new.get("type") and new.get("type") is not None:
        yield f"{position} has another type"
        return
    yield from _narrower(position, old, new)
    known, fields = old.get("properties", {}), new.get("properties", {})
    for name in set(new.get("required", ())) - set(old.get("required", ())):
        yield f"{position}.{name} is required now"
    for name, field in known.items():
        if name in fields:
            yield from _changes(f"{position}.{name}", field, fields[name], before, now)
        elif new.get("additionalProperties") is False:
            yield f"{position}.{name} is gone"
    if "items" in old and "items" in new:
        yield from _changes(f"{position}[]", old["items"], new["items"], before, now)


def _changed_choices(position: str, old: Any, new: Any, before: Schemas, now: Schemas) -> Iterator[str]:
    """Each form that was allowed before must fit one that is allowed now."""
    choices = new.get("anyOf", [new])
    for form in old.get("anyOf", [old]):
        found = [list(_changes(position, form, choice, before, now)) for choice in choices]
        if all(found):
            yield min(found, key=len)[0]


def _narrower(position: str, old: Any, new: Any) -> Iterator[str]:
    for limit in (*_LOWER, *_UPPER):
        if limit in new:
            is_narrower = limit not in old or (new[limit] > old[limit] if limit in _LOWER else new[limit] < old[limit])
            if is_narrower:
                yield f"{position} has a narrower {limit}"
    if "enum" in new or "const" in new:
        allowed = new.get("enum", [new.get("const")])
        if missing := [value for value in old.get("enum", [old.get("const")]) if value not in allowed]:
            yield f"{position} no longer allows {missing}"
    for name in ("pattern", "format"):
        # A pattern that has gained an optional group accepts all that it did.
        if name in new and old.get(name) not in (new[name], re.sub(r"\([^()]*\)\?", "", new[name])):
            yield f"{position} has another {name}"


def _resolved(schema: Any, schemas: Schemas) -> Any:
    if "$ref" not in schema:
        return schema
    return schemas.get(schema["$ref"].rpartition("/")[2])
