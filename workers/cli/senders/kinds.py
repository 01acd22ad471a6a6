"""`pmp kinds` and `pmp publish`: show what each kind of message must contain, and send a message."""

from __future__ import annotations

import json as jsonlib
from asyncio import CancelledError
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Literal

from cyclopts import App, Parameter

from messages.answer import Answer
from messages.envelope import ASAP, JSON, Envelope
from messages.errors import BrokerAway, Invalid, Permanent
from messages.files.archives import ArchiveLimits, unpack_single_file
from messages.message import Message, kinds
from messages.samples import load_sample
from messages.values.suggestions import advise_on_name
from workers.broker.topology import INBOUND, MESSAGE_PRIORITY
from workers.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    MessageId,
    TimeoutOption,
    WrongUse,
    load_site_settings,
    require_broker_url,
)
from workers.cli.bulk_actions import build_operator_app_id
from workers.cli.output import print_json, print_line, print_list, print_table, print_wrapped
from workers.cli.program_staff.submissions import print_reply
from workers.cli.senders.kind_page import print_body_fields, print_replies, print_sample
from workers.cli.senders.plain_secrets import seal_secrets
from workers.client import Publisher, new_message_id
from workers.command_support.files import prefix_errors_with_path, read_file_bytes, warn_if_no_reply
from workers.command_support.terminal import print_notice
from workers.consumer import answers
from workers.consumer.attempt import build_dead_letter_reason
from workers.web import specifications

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


async def publish(
    kind: KindName,
    file: Annotated[Path, Parameter(help="The file that contains the message body, in JSON or ASAP format.")],
    /,
    *,
    message_id: MessageId = "",
    wait: Annotated[bool, Parameter(negative="", help="Wait for the reply.")] = False,
    timeout_seconds: TimeoutOption = 60.0,
    json: AsJson = False,
) -> int:
    """Publish one message. The command returns after RabbitMQ has stored the message.

    Passwords and tokens may be in plain text. The command then encrypts them, for which it needs the site's sealing key
    and database. It does not publish an invalid message of a type that has such a secret.

    Exit code 1: the status of the reply is not "accepted".
    """
    settings = load_site_settings()
    model = find_model(kind)
    if str(file).lstrip().startswith(("{", "[{")) and ":" in str(file):
        # The usual error would repeat the argument, which may contain a password or patient data.
        raise WrongUse("FILE is the name of a file. Save the JSON in a file, and give that file's name.")
    body = read_file_bytes(file)
    message_id = message_id or new_message_id()
    if model.content_type == JSON:  # The workers unpack ASAP files themselves, but not JSON.
        with prefix_errors_with_path(file):
            body = unpack_single_file(body, ArchiveLimits(bytes_max=settings.file_bytes_max))
    answer = None
    async with Publisher(require_broker_url(settings), app_id=build_operator_app_id(settings)) as publisher:
        envelope = Envelope(message_id, kind, publisher.user, body)
        try:
            body = await seal_secrets(envelope, settings)
        except Permanent as error:
            reply = answers.rejected(envelope, "refused", build_dead_letter_reason(error))
            _print_outcome(kind, message_id, Answer.model_validate_json(reply), json=json)
            return EXIT_FAILURE
        try:
            if wait:
                # This prints a notice if the reply takes more than a few seconds. It catches no errors.
                with warn_if_no_reply(file.name, timeout_seconds):
                    answer = await publisher.ask_body(
                        kind,
                        body,
                        content_type=model.content_type,
                        message_id=message_id,
                        file_name=file.name,
                        timeout_seconds=timeout_seconds,
                    )
            else:
                await publisher.publish_body(
                    kind, body, content_type=model.content_type, message_id=message_id, file_name=file.name
                )
        # RabbitMQ became unavailable, or the user pressed Ctrl-C.
        except (BrokerAway, CancelledError):
            print_notice(
                "The message may have been received. Repeat the command with --message-id "
                f"{message_id} so that it is processed only once."
            )
            raise
    _print_outcome(kind, message_id, answer, json=json)
    return EXIT_OK if answer is None or answer.status == "accepted" else EXIT_FAILURE


def _print_outcome(kind: str, message_id: str, answer: Answer | None, *, json: bool) -> None:
    if json:
        document: dict[str, object] = {"message_id": message_id, "kind": kind}
        if answer is not None:
            document["answer"] = answer.model_dump(mode="json")
        print_json(document)
    elif answer is not None:
        print_reply(message_id, answer)
        if answer.code == Invalid.code:
            print_line(f"Run `pmp kinds show {kind}` to see a sample and all fields.")
    else:
        print_line(
            f"Sent as {message_id}. Run `pmp trace {message_id}` to track the message. With --wait, you would see its reply."
        )
