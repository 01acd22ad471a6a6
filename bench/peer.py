"""Do the same work with Dramatiq, which has its default settings except for publisher confirms. SIGTERM ends the process."""

import os
import signal
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import aio_pika
import dramatiq
import pika
from dramatiq.brokers.rabbitmq import RabbitmqBroker

from bench.load import publish_all, reply_queue
from bench.rows import keep, opened
from messages.envelope import JSON

_QUEUE: Final = "bench_dramatiq"
_ACTOR: Final = "record"


async def fill(amqp_url: str, bodies: Sequence[bytes]) -> None:
    """Queue a task for each body. Dramatiq itself would wait for one confirm at a time."""

    def build_message(number: int, body: bytes) -> aio_pika.Message:
        arguments = (f"bench-{number}", body.decode(), reply_queue(amqp_url))
        task: dramatiq.Message[None] = dramatiq.Message(_QUEUE, _ACTOR, arguments, kwargs={}, options={})
        return aio_pika.Message(task.encode(), delivery_mode=aio_pika.DeliveryMode.PERSISTENT)

    await publish_all(amqp_url, "", _QUEUE, (build_message(number, body) for number, body in enumerate(bodies)))


def main() -> None:
    broker = RabbitmqBroker(url=os.environ["PMP_AMQP_URL"], confirm_delivery=True)
    dramatiq.set_broker(broker)
    connection = opened(Path(os.environ["PMP_STORE"]))
    turn = threading.Lock()  # One connection with a lock is faster than SQLite's own lock.

    def record(message_id: str, body: str, reply_to: str) -> None:
        with turn:
            reply_body = keep(connection, message_id, body.encode())
        properties = pika.BasicProperties(
            content_type=JSON, correlation_id=message_id, delivery_mode=pika.DeliveryMode.Persistent
        )
        # Each thread has its own channel, so the others do not wait for this confirm.
        broker.channel.basic_publish("", reply_to, reply_body, properties, mandatory=True)

    dramatiq.actor(actor_name=_ACTOR, queue_name=_QUEUE)(record)
    broker.declare_queue(_QUEUE, ensure=True)
    broker.flush(_QUEUE)  # An earlier round may have ended before its last acknowledgments.
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    worker = dramatiq.Worker(broker, worker_threads=8)
    worker.start()
    print("Ready", flush=True)
    stopping.wait()
    worker.stop()


if __name__ == "__main__":
    main()
