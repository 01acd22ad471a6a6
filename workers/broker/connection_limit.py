"""Tell RabbitMQ's connection limits from its other reasons to refuse a connection, which have the same reply code."""

from __future__ import annotations

from traceback import walk_tb

from pamqp.commands import Connection


def is_connection_limit(error: BaseException) -> bool:
    """Return whether RabbitMQ gave a connection limit as its reason, as in "connection limit (20) is reached".

    If RabbitMQ closes a connection during the handshake, aiormq leaves the reason out of its error. The AMQP frame with the
    reason is then only a local variable of the function that raised the error.
    """
    variables = (value for call, _ in walk_tb(error.__traceback__) for value in call.f_locals.values())
    reasons = [str(error), *(str(value.reply_text) for value in variables if isinstance(value, Connection.Close))]
    return any("connection limit (" in reason for reason in reasons)
