"""Describe the message types of a family for the manual, in the words of the HTTP API's guide."""

from collections.abc import Sequence

from docs.tables import format_table
from frontends.http_api.guide.descriptions import describe_result
from frontends.http_api.guide.fields import FieldRow, describe_fields
from frontends.http_api.guide.pages import list_usage_notes, summarize_kind
from messages.dispensation import DispensationRecordSubmitted
from messages.envelope import JSON
from messages.message import Message, kinds
from messages.samples import load_plain_sample

FAMILIES = ("registration", "approval", "dispensation", "ticket")
"""The families that have a page in ``docs/reference/fields/``."""

_LISTED_RECORD = "records[]."
"""The path of a record in a list. Its fields are those of a single record, so the page shows them only once."""
_ID_FORMAT = "string, up to 64 letters, digits, periods, hyphens, colons or underscores"


def describe_family(family: str) -> str:
    """Return a section for each message type, with its purpose, its fields and a sample."""
    return "\n".join(_describe_message(model) for model in kinds().values() if model.family == family)


def _describe_message(model: type[Message]) -> str:
    is_json = model.content_type == JSON
    paragraphs = [summarize_kind(model), *list_usage_notes(model)]
    if is_json:
        paragraphs.append(_tabulate_fields(describe_fields(model)))
    else:
        paragraphs.append(f"The body is the file itself, with the content type `{model.content_type}`.")
    sample_lines = load_plain_sample(model).splitlines()
    paragraphs.append("\n".join(["```json" if is_json else "```text", *sample_lines, "```"]))
    if result := describe_result(model):
        paragraphs.append(f"**Reply:** {result}")
    return f"## `{model.kind}`\n" + "\n\n".join(paragraphs) + "\n"


def _tabulate_fields(fields: Sequence[FieldRow]) -> str:
    own_fields = [field for field in fields if not field.path.startswith(_LISTED_RECORD)]
    rows = [(f"`{field.path}`", field.requirement, _describe_type(field), field.description) for field in own_fields]
    table = format_table(["field", "required", "type", "description"], rows)
    if len(own_fields) < len(fields):
        kind = DispensationRecordSubmitted.kind
        table += f"\nEach record has the fields of [`{kind}`](#{kind.replace('.', '')})."
    return table.rstrip()


def _describe_type(field: FieldRow) -> str:
    """Return the field's type, without what its description or another page already says."""
    if "(secret" in field.content:  # The guide refers to a section of its own page, which the manual lacks.
        return "[secret](../../publishing/secrets.md) string"
    if field.content == _ID_FORMAT:
        return "[ID](../formats.md#in-messages-commands-and-the-portal) string"
    codes = field.content.removeprefix("one of: ").split(", ")
    is_explained = all(code.isdigit() and f"`{code}`" in field.description for code in codes)
    return "string code" if is_explained else field.content
