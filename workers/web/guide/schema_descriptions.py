"""Copy the guide's descriptions of fields into the schemas of the API specifications."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping

from messages.envelope import JSON
from messages.message import kinds
from workers.web.guide.fields import Schema, describe_fields

_Uses = Mapping[str, list[tuple[str, str]]]
"""For each description of one property, the message types and paths that have it."""


def add_field_descriptions(schemas: Mapping[str, Schema]) -> None:
    """Describe each property of a message, and of the objects within it."""
    uses = defaultdict[tuple[str, str], dict[str, list[tuple[str, str]]]](lambda: defaultdict(list))
    for kind, model in kinds().items():
        if model.content_type != JSON:
            continue
        descriptions = {row.path: row.description for row in describe_fields(model)}
        for path, schema_name, field_name in _walk_properties(schemas, model.__name__):
            uses[schema_name, field_name][descriptions[path]].append((kind, path.removeprefix("records[].")))
    for (schema_name, field_name), field_uses in uses.items():
        schemas[schema_name]["properties"][field_name]["description"] = _combine_descriptions(field_uses)


def _walk_properties(schemas: Mapping[str, Schema], name: str, prefix: str = "") -> Iterator[tuple[str, str, str]]:
    """Yield the path, the schema's name and the name of each property of a schema, including nested ones."""
    for field_name, field in schemas[name].get("properties", {}).items():
        path = prefix + field_name
        yield path, name, field_name
        value = field.get("anyOf", [field])[0]
        if "items" in value:
            path, value = f"{path}[]", value["items"]
        if "$ref" in value:
            yield from _walk_properties(schemas, value["$ref"].rpartition("/")[2], f"{path}.")


def _combine_descriptions(uses: _Uses) -> str:
    """Return a property's description. If an object is used in several places with different meanings, name each place."""
    if len(uses) == 1:
        return next(iter(uses))
    paths = [places[0][1] for places in uses.values()]
    is_told_apart_by_path = len(set(paths)) == len(paths)
    paragraphs = []
    for description, places in uses.items():
        labels = dict.fromkeys(path if is_told_apart_by_path else kind for kind, path in places)
        paragraphs.append(f"For {', '.join(f'`{label}`' for label in labels)}: {description}")
    return "\n\n".join(paragraphs)
