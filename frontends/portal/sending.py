"""Send the messages of one request to the back end (the "workers").

The same form always produces the same message ID and the same bytes, so the back end's deduplication makes a double
click take effect once. To that end, IDs, keys and timestamps are derived from the cookie's secret and the form's ID,
not drawn at random. A form with a password is an exception: its sealing time advances in steps, so a second submission in
another step has other bytes, and is refused as ``message_id_reused``.

Passwords are sealed for the workers. A query for patient data includes a public ``answer_key``, to which the workers
seal their result.
"""

import re
import secrets
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, NamedTuple

import structlog
from cryptography.hazmat.primitives.asymmetric import ec
from joserfc.jwk import ECKey
from pydantic_core import from_json, to_json

from frontends.portal.cookies import BrowserSecret
from frontends.portal.site import Site
from handlers.secrets import Contents
from messages.answer import Answer
from messages.answer_sealing import open_sealed, public_part
from messages.codec import Limits, decode
from messages.conduct import ConductReported
from messages.envelope import JSON, Envelope
from messages.errors import Unanswered
from messages.message import Message, is_worth_waiting_for, sealed_fields
from messages.session import SessionChecked

log = structlog.get_logger("pmp.portal")

_REPLY_TIMEOUT_SECONDS = 15.0
"""The workers answer within a second. After this time a person gives up."""
_STEP_SECONDS = 60
"""A sealed secret needs a recent timestamp, but two clicks must produce the same one. So the time advances in steps."""
_FORM_ID = re.compile(r"(\d{10})-[0-9a-f]{32}")


class Origin(NamedTuple):
    """The client's network address, and the signed-in user's account if there is one."""

    address: str
    account_id: str | None


class Refused(Exception):
    """The workers did not accept a message. ``answer`` says why."""

    def __init__(self, answer: Answer) -> None:
        super().__init__(answer.code)
        self.answer = answer


class Waiting(Unanswered):
    """The message is queued or has become a dead letter. It can still take effect, so the user must not repeat it."""


def new_form_id(now: datetime) -> str:
    """Return the ID of a form that is shown now."""
    return f"{int(now.timestamp())}-{secrets.token_hex(16)}"


def _is_traceable(message: Message) -> bool:
    """Return whether the log may tie a message to its client. Even the address alone would lead to an account."""
    if isinstance(message, ConductReported):  # A complaint can be anonymous (rule 25).
        return bool(message.reporter_name or message.reporter_email)
    return not isinstance(message, SessionChecked)  # A session check has no audit entry.


def _can_be_replayed(answer: Answer) -> bool:
    """Return whether a message has failed in a way that an operator can repair, and not because its sender is barred."""
    return answer.status == "failed" and answer.code != "not_authorised"


def _decrypt_result(answer: Answer, reply_key: ECKey) -> Answer:
    sealed_result = (answer.result or {}).get("sealed")
    if not isinstance(sealed_result, str):
        return answer
    return answer.model_copy(update={"result": from_json(open_sealed(sealed_result, reply_key))})


@dataclass(slots=True)
class Sender:
    """Sends the messages of one form, or of one page view."""

    site: Site
    secret: BrowserSecret
    form_id: str = ""
    """The Unix time at which the form was shown, a hyphen, and a random part."""
    _sent: Counter[str] = field(default_factory=Counter)
    """How many messages of each type have been sent, so that each gets an ID of its own."""
    origin: Origin | None = None
    """If it is set, each message's ID is logged with it, so that its audit entry leads to the client.

    It is not part of the message, because a double click must send the same bytes even from another network.
    """

    def __post_init__(self) -> None:
        if not _FORM_ID.fullmatch(self.form_id):
            self.form_id = new_form_id(self.site.clock())

    @property
    def shown_at(self) -> datetime:
        """Return when the form was shown."""
        return datetime.fromtimestamp(int(self.form_id.partition("-")[0]), UTC)

    @property
    def sent_at(self) -> datetime:
        """Return the present time, at most a minute early."""
        shown_at = int(self.shown_at.timestamp())
        now = int(self.site.clock().timestamp())
        return datetime.fromtimestamp(now - (now - shown_at) % _STEP_SECONDS, UTC)

    def new_id(self, purpose: str) -> str:
        """Return an ID that nobody can guess. The same form gets the same one."""
        return self.secret.derive("id", self.form_id, purpose).hex()[:32]

    async def send(self, model: type[Message], fields: Mapping[str, Any], file_name: str = "") -> Answer:
        """Seal the secrets, send the message and return the reply, with its result decrypted.

        ``file_name`` is the name of the dispensation file that the message carries, if any.

        Raises:
            Invalid: the fields do not fit the kind. Nothing was sent.
            Refused: the message did not take effect.
            Waiting: the message is queued or has become a dead letter, and must not be repeated.
            BrokerAway: there is no answer. The message may still take effect.
        """
        self._sent[model.kind] += 1
        has_encrypted_result = "answer_key" in model.model_fields
        # A user who goes back and changes a search sends a new query, which needs a new message ID.
        query = to_json(fields).decode() if has_encrypted_result else ""
        message_id = self.new_id(f"{model.kind} {self._sent[model.kind]}{query}")
        reply_key = self._derive_reply_key(message_id) if has_encrypted_result else None
        message = self._build_message(model, fields, message_id, reply_key)
        if self.origin and _is_traceable(message):
            address, account_id = self.origin
            log.info("portal_request", kind=model.kind, message_id=message_id, where=address, account=account_id)
        answer = await self._ask(message, message_id, file_name)
        if answer.status not in ("accepted", "partly_accepted"):
            raise Refused(answer)
        return answer if reply_key is None else _decrypt_result(answer, reply_key)

    def _build_message(
        self, model: type[Message], fields: Mapping[str, Any], message_id: str, reply_key: ECKey | None
    ) -> Message:
        """Return the validated message, with its secrets sealed."""
        body = {name: value for name, value in fields.items() if value is not None}
        for name in sealed_fields(model) & body.keys():
            body[name] = self._seal(body[name], model, message_id)
        if reply_key is not None:
            body["answer_key"] = public_part(reply_key)
        if model.content_type == JSON:  # Validate the message exactly as the workers will.
            return decode(Envelope(message_id, kind=model.kind, sender="", body=to_json(body)), Limits())
        # The body is a raw file in ASAP, the pharmacy reporting format. Uploads to the portal are sent as JSON instead.
        return model.model_validate(body)

    async def _ask(self, message: Message, message_id: str, file_name: str) -> Answer:
        try:
            answer = await self.site.publisher.ask(
                message, message_id=message_id, file_name=file_name, timeout_seconds=_REPLY_TIMEOUT_SECONDS
            )
        except Unanswered as error:
            if is_worth_waiting_for(message.kind):
                raise Waiting(str(error)) from error
            raise
        if _can_be_replayed(answer) and is_worth_waiting_for(message.kind):
            raise Waiting("The message has become a dead letter.")
        return answer

    def _seal(self, secret: str, model: type[Message], message_id: str) -> str:
        sender = self.site.publisher.user
        contents = Contents(
            sender=sender, kind=model.kind, message_id=message_id, sealed_at=self.sent_at, secret=secret
        )
        return self.site.settings.sealing_key.seal_repeatably(contents, self.secret.derive("box", self.form_id))

    def _derive_reply_key(self, message_id: str) -> ECKey:
        # 31 bytes stay below the curve's order.
        number = int.from_bytes(self.secret.derive("answer key", message_id)[:31]) + 1
        key = ec.derive_private_key(number, ec.SECP256R1())
        return ECKey(key, key)
