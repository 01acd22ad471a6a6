"""A portal or a gateway. It knows only the address of RabbitMQ and the workers' public key."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from types import TracebackType
from typing import Any, Self

from pydantic import JsonValue

from messages.answer import Answer
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.envelope import JSON
from messages.list import ListPage, ListRequested
from messages.message import Message
from messages.sealing_key import SealingKey
from workers.client import Publisher, new_message_id

_TIMEOUT_SECONDS = 20.0


@dataclass(frozen=True, slots=True)
class Secret:
    """A password that a person typed, or the secret of a link. The portal seals it for its message."""

    text: str


class Portal:
    """A broker user that publishes messages and waits for the answers."""

    def __init__(self, amqp_url: str, key: SealingKey, clock: Callable[[], datetime]) -> None:
        self._publisher = Publisher(amqp_url, app_id="portal")
        self._key = key
        self._clock = clock

    async def __aenter__(self) -> Self:
        await self._publisher.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._publisher.__aexit__(kind, error, trace)

    async def ask(
        self, kind: type[Message], *, message_id: str | None = None, file_name: str = "", **fields: Any
    ) -> Answer:
        """Seal the secrets, publish the message, and return its answer."""
        message_id = message_id or new_message_id()
        seal = partial(
            self._key.seal, sender=self._publisher.user, kind=kind.kind, message_id=message_id, sealed_at=self._clock()
        )
        sealed = {name: seal(value.text) if isinstance(value, Secret) else value for name, value in fields.items()}
        return await self._publisher.ask(
            kind(**sealed), message_id=message_id, file_name=file_name, timeout_seconds=_TIMEOUT_SECONDS
        )

    async def ask_body(self, kind: str, body: bytes, *, message_id: str) -> Answer:
        """Publish this body unchanged as JSON, and return the answer."""
        return await self._publisher.ask_body(
            kind, body, content_type=JSON, message_id=message_id, timeout_seconds=_TIMEOUT_SECONDS
        )

    async def does(self, kind: type[Message], **fields: Any) -> Mapping[str, JsonValue]:
        """Publish a message that is accepted. Return the result in its answer."""
        answer = await self.ask(kind, **fields)
        assert answer.status in ("accepted", "partly_accepted"), (kind.kind, answer)
        return answer.result or {}

    async def is_refused(self, kind: type[Message], **fields: Any) -> str:
        """Publish a message that is refused. Return the code of the reason."""
        answer = await self.ask(kind, **fields)
        assert answer.status == "refused", (kind.kind, answer)
        assert answer.code is not None
        assert answer.text
        return answer.code

    async def reads(self, name: str, **reader: str) -> Any:
        """Return the items of a list, as the portal shows them to this reader."""
        key = make_key()
        question = ListRequested.model_validate({"list": name, "answer_key": public_part(key)} | reader)
        answer = await self._publisher.ask(question, timeout_seconds=_TIMEOUT_SECONDS)
        assert answer.result is not None, answer
        return ListPage.model_validate_json(open_sealed(str(answer.result["sealed"]), key)).items
