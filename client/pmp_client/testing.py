"""Test an application without RabbitMQ. The fakes validate messages like the real publishers, but apply no business rule."""

from collections import defaultdict
from collections.abc import AsyncGenerator
from typing import Any, override

import aio_pika
from nacl.public import PrivateKey
from pydantic import BaseModel

from messages.answer import Answer
from messages.answer_sealing import read_public_key, seal
from messages.errors import BrokerAway
from messages.list import Item, ListName, ListPage
from messages.message import Message, has_encrypted_reply
from workers.broker.event_patterns import matches_event
from workers.client import Event, SealingKey

from .publisher import Publisher, require_known_patterns
from .sync_publisher import SyncPublisher

__all__ = ["FakePublisher", "FakeSyncPublisher"]

_URL = "amqp://portal@fake.invalid"
_KEY = SealingKey("fake", bytes(PrivateKey.generate().public_key))


class FakePublisher(Publisher):
    """A ``Publisher`` that records messages, and returns what the test has prepared. It takes the same arguments."""

    def __init__(self, amqp_url: str = _URL, *, app_id: str = "test", **options: Any) -> None:
        super().__init__(amqp_url, app_id=app_id, **{"sealing_key": _KEY, **options})
        self.sent: list[Message] = []
        """The valid messages, in their order. Their secrets are still plain text."""
        self._outcomes: dict[str, list[BaseModel | Exception]] = {}
        self._unsealed: dict[str, Message] = {}
        self._outcome: BaseModel | None = None
        self._rows: dict[str, tuple[Item, ...]] = {}
        self._events: list[Event] = []
        self._patterns: dict[str, set[str]] = {}
        self._read_counts = defaultdict[str, int](int)

    def sent_of[M: Message](self, message_type: type[M]) -> list[M]:
        """Return the messages of one type that were sent."""
        return [message for message in self.sent if isinstance(message, message_type)]

    def prepare(self, message_type: type[Message], *outcomes: BaseModel | Exception) -> None:
        """Set the results, whole ``Answer`` objects or exceptions that this type's next messages get. The last one repeats."""
        for outcome in outcomes:
            if message_type.returns and not isinstance(outcome, (message_type.returns, Answer, Exception)):
                raise TypeError(f"The result of {message_type.kind} has the class {message_type.returns.__name__}.")
        self._outcomes[message_type.kind] = list(outcomes)

    def reject(self, message_type: type[Message], code: str, **details: object) -> None:
        """Reject this type's messages. ``details`` are further fields of the reply, such as ``text`` and ``field``."""
        reply = {"status": "refused", "message_id": "", "kind": "", "code": code, **details}
        self.prepare(message_type, Answer.model_validate(reply, extra="forbid"))

    def prepare_rows(self, name: ListName, *rows: Item) -> None:
        """Set the rows of a list, for every reader and filter."""
        self._rows[name] = rows

    def prepare_events(self, *events: Event) -> None:
        """Add events for ``events``, whose loop ends after the last one that matches its patterns."""
        self._events += events

    @override
    def seal[M: Message](self, message: M, *, message_id: str) -> M:
        self._unsealed[message_id] = message
        return super().seal(message, message_id=message_id)

    @override
    async def _send(self, message: aio_pika.Message, kind: str, message_id: str) -> None:
        self.sent.append(self._unsealed[message_id])
        outcomes = self._outcomes.get(kind, [])
        outcome = outcomes.pop(0) if len(outcomes) > 1 else next(iter(outcomes), None)
        if isinstance(outcome, BrokerAway):
            outcome.message_id = message_id
        if isinstance(outcome, Exception):
            raise outcome
        self._outcome = outcome

    @override
    async def ask_body(self, kind: str, body: bytes, *, message_id: str, **_: object) -> Answer:
        await self.publish_body(kind, body, content_type="", message_id=message_id)
        if isinstance(self._outcome, Answer):
            return self._outcome.model_copy(update={"message_id": message_id, "kind": kind})
        result = self._outcome or self._find_default_result(self.sent[-1])
        content = None if result is None else _encode_result(result, self.sent[-1], message_id)
        return Answer(status="accepted", message_id=message_id, kind=kind, result=content)

    def _find_default_result(self, message: Message) -> ListPage | None:
        if (name := getattr(message, "list", None)) in self._rows:
            return ListPage(message_id="", list=name, items=self._rows[name])
        if message.returns or has_encrypted_reply(message.kind):
            advice = f"prepare_rows({name!r}, ...)" if name else f"prepare({type(message).__name__}, ...)"
            raise AssertionError(f"The fake has no result for {message.kind}. Call {advice} first.")
        return None

    @override
    async def subscribe(self, queue: str, *patterns: str) -> None:
        require_known_patterns(patterns)
        if patterns:
            self._patterns.setdefault(queue, set()).update(patterns)

    @override
    async def unsubscribe(self, queue: str, *patterns: str) -> None:
        self._patterns.get(queue, set()).difference_update(patterns)

    @override
    async def events(self, queue: str, *patterns: str) -> AsyncGenerator[Event]:
        await self.subscribe(queue, *patterns)
        while (position := self._read_counts[queue]) < len(self._events):
            event = self._events[position]
            # A queue without known patterns was subscribed to before the test.
            if any(matches_event(pattern, event.kind) for pattern in self._patterns.get(queue, {"#"})):
                yield event
            self._read_counts[queue] = position + 1  # Requesting the next event acknowledges this one.

    @override
    async def connect(self) -> None:
        pass


def _encode_result(result: BaseModel, message: Message, message_id: str) -> dict[str, Any]:
    """Return a result as a reply carries it. A page or a report names its request, and may be encrypted."""
    ids = {"message_id": message_id, "request_id": getattr(message, "request_id", None)}
    result = result.model_copy(update={name: ids[name] for name in ids.keys() & type(result).model_fields})
    if answer_key := getattr(message, "answer_key", None):
        return {"sealed": seal(result.model_dump_json(), read_public_key(answer_key.model_dump()))}
    return result.model_dump(mode="json")


class FakeSyncPublisher(SyncPublisher):
    """A ``SyncPublisher`` with the additional methods of ``FakePublisher``."""

    def __init__(self, amqp_url: str = _URL, *, app_id: str = "test", **options: Any) -> None:
        self._fake = FakePublisher(amqp_url, app_id=app_id, **options)
        self.user = self._fake.user
        self.sent = self._fake.sent
        self.sent_of = self._fake.sent_of
        self.prepare = self._fake.prepare
        self.reject = self._fake.reject
        self.prepare_rows = self._fake.prepare_rows
        self.prepare_events = self._fake.prepare_events

    @override
    def _get_publisher(self) -> Publisher:
        return self._fake
