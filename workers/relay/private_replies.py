"""Send replies with personal data, right after the commit. We never store them, and RabbitMQ keeps them only in memory."""

from urllib.parse import unquote, urlsplit

import aio_pika
import structlog

from messages.answer import ANSWER_KIND
from messages.envelope import JSON, Envelope
from workers.broker.channel import PublishingChannel
from workers.broker.connection import cancellation_as_broker_away
from workers.broker.topology import MESSAGE_PRIORITY
from workers.infrastructure.failure_log import FailureLog
from workers.relay.publish import check_reply_queue

log = structlog.get_logger("pmp.sending")

_EXPIRES_SECONDS = 30  # After this time the sender is no longer waiting.
_PUBLISH_SECONDS = 5.0


class PrivateAnswers:
    """Sends replies over its own connection, which it opens on demand. A lost reply is not sent again."""

    def __init__(self, amqp_url: str) -> None:
        self._user = unquote(urlsplit(amqp_url).username or "guest")
        self._channel = PublishingChannel(amqp_url, name="pmp private answers", confirms=False)
        self._failure_log = FailureLog()

    async def send(self, envelope: Envelope, answer: str) -> None:
        """Send the answer to this message.

        Raises:
            BrokerAway: RabbitMQ does not answer.
            PermissionError: ``reply_to`` names the queue of another user.
        """
        # The check returns the reason why the sender may not use this queue, or None.
        if refusal := check_reply_queue(envelope.reply_to, envelope.sender):
            if self._failure_log.admit("not_published", envelope.sender):
                log.warning(
                    "not_published",
                    message_id=envelope.message_id,
                    kind=envelope.kind,
                    sender=envelope.sender,
                    reason=refusal,
                )
            raise PermissionError(refusal)
        message = aio_pika.Message(
            answer.encode(),
            type=ANSWER_KIND,
            content_type=JSON,
            correlation_id=envelope.own_id or None,  # This is the message id as the sender wrote it.
            user_id=self._user,
            app_id="pmp",
            expiration=_EXPIRES_SECONDS,
            delivery_mode=aio_pika.DeliveryMode.NOT_PERSISTENT,
            priority=MESSAGE_PRIORITY,
        )
        channel = await self._channel.open()
        with cancellation_as_broker_away():
            await channel.default_exchange.publish(
                message, envelope.reply_to, mandatory=False, timeout=_PUBLISH_SECONDS
            )

    async def close(self) -> None:
        """Close the connection."""
        self._failure_log.end_window()
        await self._channel.close()
