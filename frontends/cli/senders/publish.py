"""`pmp publish`: send one message from a file."""

from asyncio import CancelledError
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    MessageId,
    TimeoutOption,
    WrongUse,
    load_site_settings,
    require_broker_url,
)
from frontends.cli.bulk_actions import build_operator_app_id
from frontends.cli.output import print_json, print_line
from frontends.cli.replies import print_reply
from frontends.cli.senders.kinds import KindName, find_model
from frontends.cli.senders.plain_secrets import seal_secrets
from frontends.command_support.files import prefix_errors_with_path, read_file_bytes
from frontends.command_support.sending import warn_if_no_reply
from frontends.command_support.terminal import print_stderr
from messages.answer import Answer
from messages.envelope import JSON, Envelope
from messages.errors import BrokerAway, Invalid, Permanent
from messages.files.archives import ArchiveLimits, unpack_single_file
from messages.message import Message
from workers.client import Publisher, new_message_id
from workers.consumer import answers
from workers.consumer.attempt import build_dead_letter_reason
from workers.settings import Settings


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

    Passwords and tokens may be in plain text. The command encrypts them, which requires the site's sealing key and
    database. If a message with such fields is invalid, it is not published, because a secret could stay unencrypted.

    Exit code 1: the status of the reply is not "accepted".
    """
    settings = load_site_settings()
    model = find_model(kind)
    body = _read_body(file, model, settings)
    message_id = message_id or new_message_id()
    answer = None
    async with Publisher(require_broker_url(settings), app_id=build_operator_app_id(settings)) as publisher:
        envelope = Envelope(message_id, kind, publisher.user, body)
        try:
            body = await seal_secrets(envelope, settings)
        except Permanent as error:
            reply = answers.rejected(envelope, "refused", build_dead_letter_reason(error))
            _print_outcome(kind, message_id, Answer.model_validate_json(reply), json=json)
            return EXIT_FAILURE
        with _explain_how_to_repeat(message_id):
            if wait:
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
    _print_outcome(kind, message_id, answer, json=json)
    return EXIT_OK if answer is None or answer.status == "accepted" else EXIT_FAILURE


def _read_body(file: Path, model: type[Message], settings: Settings) -> bytes:
    is_pasted_json = str(file).lstrip().startswith(("{", "[{")) and ":" in str(file)
    if is_pasted_json:  # The usual error would repeat the argument, which may contain a password or patient data.
        raise WrongUse("FILE is the name of a file. Save the JSON in a file, and give that file's name.")
    body = read_file_bytes(file)
    if model.content_type != JSON:  # The workers unpack ASAP files themselves, but not JSON.
        return body
    with prefix_errors_with_path(file):
        return unpack_single_file(body, ArchiveLimits(bytes_max=settings.file_bytes_max))


@contextmanager
def _explain_how_to_repeat(message_id: str) -> Iterator[None]:
    """If RabbitMQ becomes unavailable or the user presses Ctrl-C, say how to send the message again safely."""
    try:
        yield
    except BrokerAway, CancelledError:
        print_stderr(
            "The message may have been received. Repeat the command with --message-id "
            f"{message_id} so that it is processed only once."
        )
        raise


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
