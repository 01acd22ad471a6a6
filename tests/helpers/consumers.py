"""Build a worker's queue consumers without the rest of the worker."""

from workers.startup.consumers import RECORDS_QUEUE, ConsumerBuilder


def build_consumers(settings, processor, watchdog):
    """Return a consumer for each queue, also for dead letters of the broker and for unrouted messages."""
    build = ConsumerBuilder(settings, processor, watchdog)
    others = [consumer for consumer in build.interactive(wake_backlog=lambda: None) if consumer.queue != RECORDS_QUEUE]
    return [*build.bulk(), build.build_submission_consumer(RECORDS_QUEUE, build.turns(RECORDS_QUEUE)), *others]
