"""Generate the API specifications: OpenAPI for the HTTP API, and AsyncAPI for RabbitMQ."""

import json
from collections.abc import Mapping
from functools import cache
from importlib.metadata import version
from typing import Any

from pydantic import BaseModel, create_model
from pydantic.json_schema import models_json_schema

from frontends.http_api.guide.fields import DEFAULT_PREFIX
from frontends.http_api.guide.schema_descriptions import add_field_descriptions
from frontends.http_api.result_types import result_type, sealed_content
from messages.answer import Answer
from messages.envelope import ASAP, BYTES, JSON
from messages.events import events
from messages.message import Message, class_prefix, kinds
from notifier.pages import PAGES, SECRET_PAGES
from workers.broker.topology import EVENTS, INBOUND

type Document = dict[str, Any]

_REFERENCE = "#/components/schemas/{model}"
_API_DESCRIPTION = (
    "Messages for a prescription monitoring program. "
    "A message takes effect only once, no matter how many times it is sent."
)
_EVENT_CAUSE: Document = {
    "correlationId": {
        "location": "$message.header#/correlation_id",
        "description": "The ID of the message that caused the event. An event from a scheduled job has none.",
    },
    "headers": {
        "type": "object",
        "properties": {"sender": {"type": "string", "description": "The RabbitMQ user who sent that message."}},
    },
}
_PROBLEM_JSON = "application/problem+json"
_PROBLEM: Document = {
    "type": "object",
    "description": "The reason that a request was not accepted (RFC 9457). It never contains a value from the message.",
    "required": ["type", "title", "status", "code"],
    "properties": {
        "type": {"type": "string", "description": "The page that explains the code."},
        "title": {"type": "string", "description": "A human-readable explanation."},
        "detail": {"type": "string", "description": "Where to find more help."},
        "status": {"type": "integer"},
        "code": {"type": "string", "description": "A machine-readable error code. It never changes."},
        "field": {"type": "string", "description": "The field that caused the error."},
        "faults": {"type": "array", "items": {"$ref": _REFERENCE.format(model="AnsweredField")}},
    },
}


_FILE_CONTENT: Document = {
    BYTES: {"schema": {"type": "string", "format": "binary", "description": f"An ASAP file. {ASAP} is also accepted."}}
}
"""Code generators know the generic binary media type, but not that of ASAP."""


def openapi() -> Document:
    """Return the OpenAPI specification of the HTTP API."""
    paths = {f"/messages/{kind}": {"post": _post_operation(model)} for kind, model in kinds().items()}
    paths["/messages/{kind}"] = {"post": _check_operation()}
    paths["/answers/{key}"] = {"get": _answer_operation()}
    return {
        "openapi": "3.1.0",
        "info": {"title": "PMP Workers", "version": version("pmp"), "description": _API_DESCRIPTION},
        "x-portal-pages": _portal_pages(),
        "security": [{"broker_user": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {"broker_user": {"type": "http", "scheme": "basic"}},
            "parameters": {
                "Key": _key_parameter("header", "Idempotency-Key"),
                "Wait": _wait_parameter(),
                "FileName": _file_name_parameter(),
            },
            "responses": _shared_http_responses(),
            "schemas": _schemas(plain_secrets=True) | {"Problem": _PROBLEM} | _typed_problems(),
        },
    }


def _portal_pages() -> Document:
    """Describe the pages that emails link to. A portal must serve those with a path."""
    secrets = {name: {"secret_in_fragment_for": kind} for name, kind in SECRET_PAGES.items()}
    return {name: {"address": address, **secrets.get(name, {})} for name, address in PAGES.items()}


def _shared_http_responses() -> Document:
    answer = {JSON: {"schema": _reference("Answer")}}
    problem = {_PROBLEM_JSON: {"schema": _reference("Problem")}}
    return {
        "Done": {"description": "The message took effect.", "content": answer},
        "Later": {
            "description": "The message has been queued. Its result will be available later at the URL in the Location header.",
            "headers": {"Location": {"description": "The URL of the result.", "schema": {"type": "string"}}},
            "content": answer,
        },
        "Problem": {"description": "The message was not accepted.", "content": problem},
    }


_HTTP_RESPONSE_REFERENCES: Document = {
    status: {"$ref": f"#/components/responses/{name}"}
    for status, name in {"200": "Done", "202": "Later", "default": "Problem"}.items()
}


def _post_operation(model: type[Message]) -> Document:
    body: Document = {JSON: {"schema": _reference(model.__name__)}}
    parameters = ["Key", "Wait"]
    if model.content_type == ASAP:
        body = _FILE_CONTENT
        parameters.append("FileName")
    return {
        "operationId": model.kind,
        "summary": _summary(model),
        "description": _describe_sealed_result(model),
        "tags": [model.family],
        "parameters": [{"$ref": f"#/components/parameters/{name}"} for name in parameters],
        "requestBody": {"required": True, "content": body},
        "responses": _HTTP_RESPONSE_REFERENCES | _typed_responses(model),
        **_sealed_extension(model),
    }


@cache
def _typed_answer_model(result: type[BaseModel] | None) -> type[Answer]:
    if result is None:
        return Answer
    description = f"A reply whose result is a {result.__name__}."
    optional: Any = result | None
    return create_model(f"AnswerWith{result.__name__}", __base__=Answer, __doc__=description, result=(optional, None))


def _answer_type_names(model: type[Message]) -> list[str]:
    """Return the names of the types of answer that a kind can get."""
    results = [result for result in (result_type(model), model.refuses_with) if result]
    distinct_names = dict.fromkeys(_typed_answer_model(result).__name__ for result in results)
    return list(distinct_names) or ["Answer"]


def _typed_responses(model: type[Message]) -> Document:
    responses: Document = {}
    if result := result_type(model):
        content = {JSON: {"schema": _reference(_typed_answer_model(result).__name__)}}
        responses["200"] = {"description": "The message took effect.", "content": content}
    if model.refuses_with:
        content = {_PROBLEM_JSON: {"schema": _reference(f"ProblemWith{model.refuses_with.__name__}")}}
        responses["422"] = {"description": "The message was rejected.", "content": content}
    return responses


def _typed_problems() -> Document:
    """Return the schemas of refusals that may carry a result."""
    names = sorted({model.refuses_with.__name__ for model in kinds().values() if model.refuses_with})
    return {
        f"ProblemWith{name}": _PROBLEM | {"properties": _PROBLEM["properties"] | {"result": _reference(name)}}
        for name in names
    }


def _describe_sealed_result(model: type[Message]) -> str:
    """Describe the content of an encrypted reply, for tools that do not display OpenAPI extensions."""
    if (content := sealed_content(model)) is None:
        return ""
    return f"`result.sealed` is encrypted to `answer_key`. It contains a {content.__name__} (see the schemas)."


def _sealed_extension(model: type[Message]) -> Document:
    content = sealed_content(model)
    return {"x-sealed-content": _reference(content.__name__)} if content else {}


def _reference(name: str) -> Document:
    return {"$ref": _REFERENCE.format(model=name)}


def _check_operation() -> Document:
    any_object = {JSON: {"schema": {"type": "object"}}}
    return {
        "operationId": "check",
        "summary": "Validate a message or file without sending it.",
        "security": [],
        "parameters": [
            {"name": "kind", "in": "path", "required": True, "schema": {"type": "string"}},
            {"name": "check", "in": "query", "required": True, "schema": {"const": "only"}},
        ],
        "requestBody": {"required": True, "content": {BYTES: {"schema": {"type": "string", "format": "binary"}}}},
        "responses": {
            "200": {
                "description": "The fields are valid. For a file, the response is the file status report.",
                "content": any_object,
            },
            "default": _HTTP_RESPONSE_REFERENCES["default"],
        },
    }


def _answer_operation() -> Document:
    description = (
        "The value from the Location header of a 202 response. Without it, a message that is still queued is not found."
    )
    return {
        "operationId": "answer",
        "summary": "Return the reply to a message that you sent.",
        "parameters": [
            _key_parameter("path", "key"),
            {"name": "receipt", "in": "query", "description": description, "schema": {"type": "string"}},
        ],
        "responses": _HTTP_RESPONSE_REFERENCES,
    }


def _key_parameter(location: str, name: str) -> Document:
    description = "Your own ID for the message. Use the same ID if you resend the message."
    return {
        "name": name,
        "in": location,
        "required": True,
        "description": description,
        "schema": {"type": "string", "minLength": 1, "maxLength": 255},
    }


def _wait_parameter() -> Document:
    description = "How many seconds to wait for the result, such as wait=30. The default is 10, and the maximum is 60."
    return {"name": "Prefer", "in": "header", "description": description, "schema": {"type": "string"}}


def _file_name_parameter() -> Document:
    description = 'The file name to show in file status reports, as in attachment; filename="monday.dat".'
    return {"name": "Content-Disposition", "in": "header", "description": description, "schema": {"type": "string"}}


def asyncapi() -> Document:
    """Return the AsyncAPI description of the messages that RabbitMQ accepts, their answers, and the events."""
    answer_types = sorted({"Answer", *(name for model in kinds().values() for name in _answer_type_names(model))})

    channels = {kind: _amqp_channel(kind, INBOUND, model.__name__) for kind, model in kinds().items()}
    answer_references = {name: {"$ref": f"#/components/messages/{name}"} for name in answer_types}
    channels["answers"] = {"address": None, "messages": answer_references}
    # ``INBOUND`` and ``EVENTS`` are the names of exchanges. The routing key "#" matches every event.
    channels["events"] = _amqp_channel("#", EVENTS, *events())

    operations = {kind: _receive_operation(model) for kind, model in kinds().items()}
    operations["events"] = {"action": "send", "channel": {"$ref": "#/channels/events"}}

    messages = {model.__name__: _amqp_message(model) for model in kinds().values()}
    messages |= {name: {"payload": _reference(name)} for name in answer_types}
    messages |= _event_messages()
    return {
        "asyncapi": "3.1.0",
        "info": {"title": "PMP Workers", "version": version("pmp"), "description": _API_DESCRIPTION},
        "defaultContentType": JSON,
        "channels": channels,
        "operations": operations,
        "components": {
            "messages": messages,
            "messageTraits": {"cause": _EVENT_CAUSE},
            "schemas": _schemas(plain_secrets=False),
        },
    }


def _event_messages() -> Document:
    """Describe each event. Its name is the routing key, and the property ``type``."""
    trait = {"$ref": "#/components/messageTraits/cause"}
    return {
        name: {"name": name, "contentType": JSON, "payload": build_event_schema(fields), "traits": [trait]}
        for name, fields in events().items()
    }


def build_event_schema(fields: Mapping[str, str]) -> Document:
    """Return the JSON Schema of an event, given the type of each field as ``messages/events.toml`` spells it."""
    properties = {name: _event_field_schema(field_type) for name, field_type in fields.items()}
    required = [name for name, field_type in fields.items() if not field_type.endswith(", if any")]
    return {"type": "object", "required": required, "properties": properties}


def _event_field_schema(field_type: str) -> Document:
    if field_type in _EVENT_FIELD_SCHEMAS:
        return _EVENT_FIELD_SCHEMAS[field_type]
    return {"enum": field_type.split(" | ")}


_EVENT_FIELD_SCHEMAS: Mapping[str, Document] = {
    "text": {"type": "string"},
    "text?": {"type": ["string", "null"]},
    "number": {"type": "integer"},
    "number, if any": {"type": "integer"},
    "date": {"type": "string", "format": "date"},
    "time": {"type": "string", "format": "date-time"},
    "list": {"type": "array", "items": {"type": "object"}},
}
"""The JSON Schema for each word in ``messages/events.toml``."""


def _amqp_channel(routing_key: str, exchange: str, *messages: str) -> Document:
    return {
        "address": routing_key,
        "messages": {message: {"$ref": f"#/components/messages/{message}"} for message in messages},
        "bindings": {"amqp": {"is": "routingKey", "exchange": {"name": exchange, "type": "topic", "durable": True}}},
    }


def _receive_operation(model: type[Message]) -> Document:
    reply = {
        "address": {"location": "$message.header#/reply_to"},
        "channel": {"$ref": "#/channels/answers"},
        "messages": [{"$ref": f"#/channels/answers/messages/{name}"} for name in _answer_type_names(model)],
    }
    channel = {"$ref": f"#/channels/{model.kind}"}
    return {"action": "receive", "channel": channel, "reply": reply, **_sealed_extension(model)}


def _amqp_message(model: type[Message]) -> Document:
    payload: Document = _reference(model.__name__)
    if model.content_type == ASAP:
        payload = {"type": "string", "description": "An ASAP file."}
    return {
        "name": model.kind,
        "summary": _summary(model),
        "contentType": model.content_type,
        "payload": payload,
        "correlationId": {"location": "$message.header#/message_id"},
    }


def _summary(model: type[Message]) -> str:
    return (model.__doc__ or "").split("\n")[0]


def _schemas(*, plain_secrets: bool) -> Document:
    """Return the JSON Schema of all messages and replies. ``plain_secrets`` is for the HTTP API, which accepts unsealed ones."""
    models = _collect_models()
    _, combined = models_json_schema([(model, "validation") for model in models], ref_template=_REFERENCE)
    schemas: dict[str, Any] = combined["$defs"]
    _type_plain_dictionaries(schemas)
    add_field_descriptions(schemas)
    _retitle_duplicates(schemas)
    for schema in schemas.values():
        for field in schema.get("properties", {}).values():
            _describe_default(field)
        if plain_secrets:
            _allow_plain_secrets(schema.get("properties", {}))
    return schemas


def _type_plain_dictionaries(schemas: Document) -> None:
    """Give schemas to two results that are plain dictionaries in Python, because released clients index them."""
    schemas["Submission"]["properties"]["report"] = _reference("SubmissionReport")
    schemas["OpenError"]["properties"]["faults"]["items"] = _reference("ReportedFault")


def _retitle_duplicates(schemas: Document) -> None:
    """Prefix the title of a class whose name occurs in two modules, because code generators name classes after titles."""
    for name, schema in schemas.items():
        if "__" in name:  # Pydantic names such a schema ``package__module__Class``.
            module_name = name.split("__")[-2]
            schema["title"] = class_prefix(module_name) + schema["title"]


def _allow_plain_secrets(properties: Document) -> None:
    for name, field in properties.items():
        if field.get("writeOnly"):
            description = f"{field['description']} Send it in plain text, or sealed."
            properties[name] = {"type": "string", "writeOnly": True, "description": description}


def _collect_models() -> list[type[BaseModel]]:
    """Return each model that needs a schema, once: replies, the content of sealed results, and JSON messages."""
    message_models = kinds().values()
    models: list[type[BaseModel]] = [Answer]
    for model in message_models:
        if content := sealed_content(model):
            models.append(content)
    for model in message_models:
        models.append(_typed_answer_model(result_type(model)))
        models.append(_typed_answer_model(model.refuses_with))
    models += [model for model in message_models if model.content_type == JSON]
    return list(dict.fromkeys(models))


def _describe_default(field: Document) -> None:
    """Move a field's default into its description, because openapi-typescript makes a field with a default required."""
    default = field.pop("default", None)
    description = field.get("description", "")
    if default not in (None, []) and DEFAULT_PREFIX not in description:
        field["description"] = f"{description} Default: {json.dumps(default)}.".lstrip()
