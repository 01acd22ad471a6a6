"""Handle each message with aio-pika: one commit, one confirmed reply and one acknowledgment. SIGTERM ends the process."""

import asyncio
import os
import signal
from pathlib import Path

import aio_pika

from bench.load import RECORD_QUEUE
from bench.rows import keep, opened
from messages.envelope import JSON


async def main() -> None:
    connection = opened(Path(os.environ["PMP_STORE"]))
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    amqp = await aio_pika.connect(os.environ["PMP_AMQP_URL"])
    channel = await amqp.channel(on_return_raises=True)
    await channel.set_qos(prefetch_count=500)
    queue = await channel.get_queue(RECORD_QUEUE)

    async def take(message: aio_pika.abc.AbstractIncomingMessage) -> None:
        # This is faster than aiosqlite, which changes the thread for each statement.
        reply_body = keep(connection, message.message_id or "", message.body)
        reply = aio_pika.Message(
            reply_body,
            content_type=JSON,
            correlation_id=message.message_id,
            delivery_mode=aio_pika.DeliveryMode.PERSISTENT,
        )
        # Each message has its own task, so the next ones do not wait for this confirm.
        await channel.default_exchange.publish(reply, message.reply_to or "")
        await message.ack()

    await queue.consume(take)
    print("Ready", flush=True)
    await stopping.wait()
    await amqp.close()


if __name__ == "__main__":
    asyncio.run(main())
