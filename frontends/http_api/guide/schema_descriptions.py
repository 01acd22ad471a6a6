"""Copy the guide's descriptions of fields into the schemas of the API specifications."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from frontends.http_api.guide.fields import Schema, describe_fields
from messages.envelope import JSON
from messages.message import kinds

_RECORD_LIST_PREFIX = "records[]."
"""A record has the same fields whether it is sent alone or in a list, so paths omit the list."""


class _Use(NamedTuple):
    """A place in a message that has some property, and what the guide says about it there."""

    kind: str
    path: str
    description: str


def add_field_descriptions(schemas: Mapping[str, Schema]) -> None:
    """Describe each property of a message, and of the objects within it."""
    for (schema_name, field_name), uses in _collect_uses(schemas).items():
        schemas[schema_name]["properties"][field_name]["description"] = _combine_descriptions(uses)


def _collect_uses(schemas: Mapping[str, Schema]) -> Mapping[tuple[str, str], Sequence[_Use]]:
    """Return the uses of each property, by the names of its schema and itself."""
    uses = defaultdict(list)
    for kind, model in kinds().items():
        if model.content_type != JSON:
            continue
        descriptions = {row.path: row.description for row in describe_fields(model)}
        for path, schema_name, field_name in _walk_properties(schemas, model.__name__):
            uses[schema_name, field_name].append(_Use(kind, path.removeprefix(_RECORD_LIST_PREFIX), descriptions[path]))
    return uses


def _walk_properties(schemas: Mapping[str, Schema], name: str, prefix: str = "") -> Iterator[tuple[str, str, str]]:
    """Yield the path, the schema's name and the name of each property of a schema, including nested ones."""
    for field_name, field in schemas[name].get("properties", {}).items():
        path = prefix + field_name
        yield path, name, field_name
        value = field.get("anyOf", [field])[0]  # An optional field is "any of" its type and null.
        if "items" in value:
            path, value = f"{path}[]", value["items"]
        if "$ref" in value:
            yield from _walk_properties(schemas, value["$ref"].rpartition("/")[2], f"{path}.")


def _combine_descriptions(uses: Sequence[_Use]) -> str:
    """Return a property's description. If an object is used in several places with different meanings, name each place."""
    uses_by_description = defaultdict(list)
    for use in uses:
        uses_by_description[use.description].append(use)
    if len(uses_by_description) == 1:
        return uses[0].description
    description_by_path = {use.path: use.description for use in uses}
    is_told_apart_by_path = all(description_by_path[use.path] == use.description for use in uses)
    paragraphs = []
    for description, alike in uses_by_description.items():
        labels = dict.fromkeys(use.path if is_told_apart_by_path else use.kind for use in alike)
        paragraphs.append(f"For {', '.join(f'`{label}`' for label in labels)}: {description}")
    return "\n\n".join(paragraphs)
