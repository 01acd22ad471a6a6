"""A queue's sample says whether it keeps up, and its watermark never claims too much."""

from datetime import UTC, datetime, timedelta

import pytest

from store.operations import queue_samples, unprocessed

NOW = datetime(2026, 3, 2, 15, tzinfo=UTC)
SECOND, HOUR = timedelta(seconds=1), timedelta(hours=1)
QUEUE = "pmp.files"


async def put(store, watermark, sampled_at=NOW, count=5):
    await store.write(
        lambda tx: queue_samples.put(tx, QUEUE, message_count=count, watermark=watermark, sampled_at=sampled_at)
    )
    return (await store.read(queue_samples.load))[QUEUE]


@pytest.mark.parametrize(
    ("wait", "age", "state"), [(60, 120, "current"), (61, 120, "behind"), (0, 121, "unknown"), (0, -301, "unknown")]
)
async def test_the_state_depends_on_the_wait_and_the_samples_age_and_not_on_the_length(store, wait, age, state):
    sample = await put(store, NOW - wait * SECOND, count=10_000)
    assert sample.assess(NOW + age * SECOND) == state


async def test_a_watermark_moves_back_only_after_a_wrong_clock(store):
    await put(store, NOW)
    assert (await put(store, NOW - HOUR)).watermark == NOW
    assert (await put(store, None, NOW + HOUR)).watermark == NOW
    assert (await put(store, NOW - HOUR, NOW - HOUR)).watermark == NOW - HOUR


async def test_a_first_sample_keeps_the_wait_that_the_previous_release_knew_of(store):
    await store.write(lambda tx: unprocessed.set_watermark(tx, QUEUE, NOW - HOUR))
    assert (await put(store, None)).wait == HOUR
