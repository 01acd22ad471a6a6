"""Add typed results, rows and events to the publisher that the server's own programs use."""

from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import aclosing
from typing import Protocol, cast, get_args, override

from messages.dispensation import DispensationListRequested
from messages.errors import Unanswered, UnknownKind
from messages.list import ITEM_MODELS, Item, ListName, ListPage, ListRequested
from messages.message import Message, Result, has_encrypted_reply
from messages.values.suggestions import ask_if_meant, suggest_names
from workers.broker.event_patterns import matches_event
from workers.client import Event, Rejected, as_message
from workers.client import Publisher as BasePublisher
from workers.history_client import ask_privately
from workers.subscription import Subscription

from .events import EVENT_CLASSES

_SENDERS_LISTS = get_args(DispensationListRequested.model_fields["list"].annotation)


class Returning[R](Protocol):
    """A message, or its class, whose result has the type ``R``."""

    @property
    def returns(self) -> type[R] | None:
        """The class of the result."""


class Publisher(BasePublisher):
    """Sends messages, and receives their results and events. Create one for the whole application."""

    async def call[R](
        self,
        message: Returning[R] | type[Returning[R]],
        fields: Mapping[str, object] | None = None,
        *,
        message_id: str | None = None,
        file_name: str = "",
        timeout_seconds: float = 60.0,
    ) -> R:
        """Send a message, or a message class and its fields, and return the result. It is empty if the type declares none.

        Raises:
            Rejected: the workers did not accept any part of the message.
            BrokerAway: no final reply came in time. Call again with the error's ``message_id``.
        """
        built = as_message(cast("Message", message), fields)
        if has_encrypted_reply(built.kind):
            raise TypeError(f"The reply to {built.kind} is encrypted. Use rows, HistoryClient or ask.")
        reply = await self.ask(
            built, message_id=message_id, file_name=file_name, timeout_seconds=timeout_seconds, is_final=True
        )
        if not reply.is_final:
            text = f"The message is still waiting ({reply.code}). Resend it with the same message_id."
            raise Unanswered(text, message_id=reply.message_id)
        if reply.status not in ("accepted", "partly_accepted"):
            raise Rejected(reply)
        return cast("R", (built.returns or Result).model_validate(reply.result or {}, strict=False))

    async def rows[Row: Item](self, row_type: type[Row], name: ListName, /, **fields: object) -> AsyncGenerator[Row]:
        """Yield the rows of all pages of a list. ``fields`` has its filters and, unless it is the sender's own, its reader.

        Raises:
            Rejected: the workers did not return a page.
            BrokerAway: a page did not come in time.
        """
        if ITEM_MODELS.get(name, row_type) is not row_type:
            raise TypeError(f"The rows of the list {name} have the class {ITEM_MODELS[name].__name__}.")
        # A reader that is None by mistake must cause an error, and must not select the sender's own list.
        is_senders_list = name in _SENDERS_LISTS and fields.keys().isdisjoint(ListRequested.acted_by)
        request = {**fields, "list": name}
        while True:
            if is_senders_list:
                page = await self.call(DispensationListRequested, request)
            else:
                page = await ask_privately(self, ListRequested, ListPage, **request)
            for row in page.items:
                yield cast("Row", row)
            if page.next is None:
                return
            request["after"] = page.next

    @override
    async def subscribe(self, queue: str, *patterns: str) -> None:
        """Collect the events that match a pattern, such as ``ticket.*``, in a durable queue from now on."""
        require_known_patterns(patterns)
        await super().subscribe(queue, *patterns)

    @override
    def events(self, queue: str, *patterns: str) -> AsyncGenerator[Event]:
        """Subscribe, and yield the queue's events as the classes of ``pmp_client.events``, until this publisher is closed.

        Requesting the next event acknowledges the previous one. After ``break`` or an exception, that one is delivered again.
        """
        require_known_patterns(patterns)
        return _add_types(super().events(queue, *patterns))

    async def unsubscribe(self, queue: str, *patterns: str) -> None:
        """Stop collecting events for these earlier patterns. The queue keeps the events that it has."""
        await Subscription(self._amqp_url, queue, (), app_id=self._app_id, removed=patterns).declare()


async def _add_types(events: AsyncGenerator[Event]) -> AsyncGenerator[Event]:
    async with aclosing(events):
        async for event in events:
            yield EVENT_CLASSES[event.kind].from_event(event) if event.kind in EVENT_CLASSES else event


def require_known_patterns(patterns: Iterable[str]) -> None:
    """Raise ``UnknownKind`` for a pattern that matches no event, because its loop would wait forever."""
    for pattern in patterns:
        if not any(matches_event(pattern, kind) for kind in EVENT_CLASSES):
            in_other_families = [kind for kind in EVENT_CLASSES if kind.partition(".")[2] == pattern.partition(".")[2]]
            question = ask_if_meant(in_other_families or suggest_names(pattern, EVENT_CLASSES))
            raise UnknownKind(f"No event matches {pattern!r}. {question}".rstrip(), field="patterns")
