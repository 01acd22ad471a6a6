"""Encrypt the passwords and tokens in a file that `pmp publish` sends, so that RabbitMQ never gets them in plain text."""

from __future__ import annotations

from dataclasses import replace

from messages.codec import Limits, decode
from messages.envelope import Envelope
from messages.message import kinds, sealed_fields
from messages.samples import replace_placeholders
from workers.cli.app import open_existing_store
from workers.command_support.terminal import print_notice
from workers.factory import build_programme, now
from workers.settings import Settings
from workers.web.request_secrets import RequestSecrets


async def seal_secrets(envelope: Envelope, settings: Settings) -> bytes:
    """Return the body to publish. Repeating a command with the same message ID gives the same body.

    Raises:
        Permanent: The message type has secrets, and the body is invalid, so that a secret in it may not have been found.
        Misconfigured: A secret is in plain text, and this machine lacks the sealing key or the database.
    """
    model = kinds()[envelope.kind]
    if not sealed_fields(model):
        return envelope.body
    body = replace_placeholders(model, envelope.body)
    if body != envelope.body:
        print_notice(f"The sample's placeholders are sent as the secrets that `pmp kinds show {model.kind}` prints.")
    request = RequestSecrets(replace(envelope, body=body), build_programme(settings).vault, now())
    decode(request.seal_for_validation(), Limits(json_bytes_max=settings.json_bytes_max))
    if not request.has_plaintext_secrets:
        return body
    async with open_existing_store(settings) as store:
        return (await request.seal_like_first_attempt(store)).body
