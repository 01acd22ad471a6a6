"""The attempts of a file that waited for its turn are shown like those of any other message."""

import pytest

from store.operations import message_history
from tests.conformance.messaging.backlog_workers import clock, many, start

pytestmark = pytest.mark.concurrent

__all__ = ["clock", "start"]  # fixtures


async def test_a_lost_turn_is_an_attempt_but_that_of_a_duplicate_is_not(start):
    worker = await start()

    async def outcomes(name):
        (story,) = await worker.store.read(lambda tx: message_history.trace(tx, name))
        return [(one.number, one.outcome) for one in story.attempts]

    for _ in ("first", "repeated"):
        await worker.receive(*many("a1 b1"))
        await worker.dies()
        worker.clock.later(minutes=5)
        await worker.finish()
        worker.clock.later(minutes=1)
    assert await outcomes("a1") == [(1, "lost"), (2, "done")]
    assert await outcomes("b1") == [(1, "done")]
