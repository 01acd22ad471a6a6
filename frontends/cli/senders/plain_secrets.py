"""Encrypt the passwords and tokens in a file that `pmp publish` sends, so that RabbitMQ never gets them in plain text."""

from dataclasses import replace

from frontends.cli.app import open_existing_store
from frontends.command_support.terminal import print_stderr
from frontends.http_api.request_secrets import RequestSecrets
from messages.codec import Limits, decode
from messages.envelope import Envelope
from messages.message import Message, kinds, sealed_fields
from messages.samples import replace_placeholders
from workers.factory import build_programme, now
from workers.settings import Settings


async def seal_secrets(envelope: Envelope, settings: Settings) -> bytes:
    """Return the body to publish. The placeholders of a sample become real secrets.

    Repeating a command with the same message ID must give the same body, so the first attempt is looked up in the database.

    Raises:
        Permanent: The message type has secrets, and the body is invalid, so that a secret in it may not have been found.
        Misconfigured: A secret is in plain text, and this machine lacks the sealing key or the database.
    """
    model = kinds()[envelope.kind]
    if not sealed_fields(model):
        return envelope.body
    body = _fill_sample_placeholders(model, envelope.body)
    secrets = RequestSecrets(replace(envelope, body=body), build_programme(settings).vault, now())
    _refuse_invalid_body(secrets, settings)
    if not secrets.has_plaintext_secrets:
        return body
    async with open_existing_store(settings) as store:
        return (await secrets.seal_like_first_attempt(store)).body


def _fill_sample_placeholders(model: type[Message], body: bytes) -> bytes:
    filled_body = replace_placeholders(model, body)
    if filled_body != body:
        print_stderr(f"The sample's placeholders are sent as the secrets that `pmp kinds show {model.kind}` prints.")
    return filled_body


def _refuse_invalid_body(secrets: RequestSecrets, settings: Settings) -> None:
    decode(secrets.seal_for_validation(), Limits(json_bytes_max=settings.json_bytes_max))
