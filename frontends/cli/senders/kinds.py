"""`pmp kinds`: show what each kind of message must contain."""

import json as jsonlib
from collections.abc import Mapping
from typing import Annotated, Literal

from cyclopts import App, Parameter

from frontends.cli.app import (
    AsJson,
    WrongUse,
)
from frontends.cli.output import print_json, print_line, print_list, print_table, print_wrapped
from frontends.cli.senders.kind_page import print_body_fields, print_replies, print_sample
from frontends.http_api import specifications
from messages.answer import Answer
from messages.envelope import ASAP, JSON
from messages.message import Message, kinds
from messages.samples import load_sample
from messages.values.suggestions import advise_on_name
from workers.broker.topology import INBOUND, MESSAGE_PRIORITY

app = App(name="kinds", help="List the message types, and show the format of each message and its reply.")

_FORMATS = {"openapi": specifications.openapi, "asyncapi": specifications.asyncapi}

KindName = Annotated[
    str, Parameter(help="The message type, such as ticket.opened. Run `pmp kinds list` to see all types.")
]


@app.command(name="list")
def list_(*, json: AsJson = False) -> None:
    """List every message type.

    The "depends on" column shows the field that refers to a record that must exist first. The message is deferred until
    that record exists.
    """
    print_list(
        "Message types",
        [_describe_kind(model) for model in kinds().values()],
        {"type": "kind", "depends on": "builds_on", "description": "says"},
        json=json,
        next_steps=["Run `pmp kinds show KIND` to see a sample message, its fields and its reply"],
    )


@app.command
def show(kind: KindName, /, *, json: AsJson = False) -> None:
    """Show how to send a message type: a sample, its fields, the AMQP properties and the replies.

    With --json, the output has the JSON Schemas of the body and the reply.
    """
    model = find_model(kind)
    if json:
        print_json(
            _describe_kind(model)
            | {
                "properties": describe_amqp_properties(model),
                "schema": build_json_schema(model),
                "sample": _build_sample(model),
                "answer_schema": Answer.model_json_schema(),
            }
        )
        return
    print_sample(model)
    print_line()
    print_wrapped(f"{kind}: {_summarize_docstring(model)}")
    print_body_fields(model)
    print_line()
    rows = [
        (entry["name"], "yes" if entry["required"] else "no", entry["value"])
        for entry in describe_amqp_properties(model)
    ]
    print_table("AMQP properties", ["property", "required", "value"], rows)
    print_line()
    print_replies(model)


@app.command
def describe(
    format_: Annotated[
        Literal["openapi", "asyncapi"], Parameter(help="Use openapi for HTTP, or asyncapi for RabbitMQ.")
    ],
    /,
) -> None:
    """Print a machine-readable specification of all message types, for example to generate a client."""
    print_json(_FORMATS[format_]())


def find_model(kind: str) -> type[Message]:
    """Return the model of a kind.

    Raises:
        WrongUse: there is no such kind. Similar ones are named.
    """
    model = kinds().get(kind)
    if model is None:
        advice = advise_on_name(kind, kinds(), listed_by="pmp kinds list")
        raise WrongUse(f'Unknown message type "{kind}". {advice}')
    return model


def describe_amqp_properties(model: type[Message]) -> list[dict[str, object]]:
    """Return what a sender must give to RabbitMQ beside the body, with the names of AMQP."""
    is_file = model.content_type == ASAP
    rows = [
        ("exchange", True, INBOUND),
        ("routing key", True, model.kind),
        ("mandatory", True, "true, so that RabbitMQ returns a message that cannot be routed to a queue"),
        ("delivery_mode", True, "2 (persistent)"),
        (
            "message_id",
            True,
            "a unique ID that you choose, up to 255 bytes. Messages with the same ID are processed only once",
        ),
        ("type", True, model.kind),
        ("content_type", True, model.content_type),
        (
            "user_id",
            True,
            "your broker user, which must be allowed to send this message type (PMP_PUBLISHERS)"
            + _describe_required_groups(model),
        ),
        (
            "timestamp",
            False,
            "the time you sent the message. Always set it: recovery and on-time reporting depend on it",
        ),
        ("priority", False, f"{MESSAGE_PRIORITY}, or omit it. Set it if your library sends 0 by default"),
        ("content_encoding", False, "gzip, if the body is compressed"),
        ("reply_to", False, "the queue for the reply. The reply's correlation_id is your message_id"),
    ]
    if is_file:
        rows.append(("header file_name", False, "the file name to show in the file status report"))
    return [{"name": name, "required": required, "value": value} for name, required, value in rows]


def _describe_required_groups(model: type[Message]) -> str:
    """Name the groups of people on whose behalf the sender must be allowed to act, unless it may act on its own."""
    # ``acted_by`` maps each field that names the acting person to the group that this person must belong to.
    groups = [group.replace("_", " ") for group in model.acted_by.values() if group != "anyone"]
    return (
        f" and act on behalf of {' or '.join(groups)} (PMP_SPEAKS_FOR)" if groups and not model.sender_may_act else ""
    )


def build_json_schema(model: type[Message]) -> Mapping[str, object] | None:
    """Return the JSON Schema of the body; None if the body is not JSON."""
    if model.content_type != JSON:
        return None
    dialect = "https://json-schema.org/draft/2020-12/schema"
    return {"$schema": dialect} | model.model_json_schema() | {"title": model.kind}


def _describe_kind(model: type[Message]) -> dict[str, object]:
    return {
        "kind": model.kind,
        "family": model.family,
        "content_type": model.content_type,
        "builds_on": model.builds_on or None,
        "says": _summarize_docstring(model),
    }


def _summarize_docstring(model: type[Message]) -> str:
    return " ".join((model.__doc__ or "").split("\n\n")[0].replace("``", "`").split())


def _build_sample(model: type[Message]) -> object:
    text = load_sample(model)
    return jsonlib.loads(text) if model.content_type == JSON else text
