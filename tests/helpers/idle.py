"""Wait until the queues, the projection and the outbox of a test site are idle."""

import asyncio
import time
from datetime import UTC, datetime

from store.contract import format_db_timestamp
from tests.helpers.looking import connections_kept
from workers.projection.projection import TreatmentsProjection

_END_OF_TIME = datetime(9999, 1, 1, tzinfo=UTC)
# This is one statement, because work could otherwise move to a table that was already read.
_UNFINISHED_WORK = """
    SELECT 'queues', 'messages in RabbitMQ' WHERE (SELECT count(*) FROM inbox) < ?
    UNION SELECT 'queues', 'deferred messages' FROM deferred WHERE due_at <= ?
    UNION SELECT 'queues', 'the backlog' FROM backlog
    UNION SELECT 'projection', 'unread messages' FROM projections
        WHERE name = 'treatments' AND passed_seq < (SELECT max(seq) FROM inbox)
    UNION SELECT 'projection', 'late messages' FROM projection_late JOIN inbox USING (seq)
        WHERE inbox.state NOT IN ('waiting', 'dead')
    UNION SELECT 'projection', 'stale patients' FROM stale_patients
    UNION SELECT 'outbox', name || ' is ' || state || ' ' || coalesce(reply, '') FROM outbox
        WHERE state IN ('claimed', 'handed_over') OR (state = 'due' AND due_at <= ?)
"""


async def until_idle(counted, *, due_by=_END_OF_TIME, published=0, apart_from=(), seconds=90):
    """Wait for a site whose components run by themselves. After the time limit, fail and name what is left.

    Args:
        due_by: deferred messages and emails that are due later do not count.
        published: how many different messages the site was sent. Pass it unless their replies have arrived, because RabbitMQ
            has no current count of the messages that it has delivered.
        apart_from: those of "queues", "projection" and "outbox" on which no process of this site works.
    """
    deadline = time.monotonic() + seconds
    due_at = format_db_timestamp(due_by)

    def list_work():
        found = counted.rows(_UNFINISHED_WORK, published, due_at, due_at)
        return [f"{part}: {what}" for part, what in found if part not in apart_from]

    with connections_kept():
        while work := list_work():
            assert time.monotonic() < deadline, f"not idle within {seconds} s: {work}"
            await asyncio.sleep(0.01)


async def run_until_idle(*components):
    """Give turns to components that do not run by themselves, until none has work. An earlier one always goes first."""
    while await _take_turn(components):
        pass


async def _take_turn(components):
    for component in components:
        if await component.run_once():
            return True
        # The projection also returns 0 while it waits for other transactions to end.
        if isinstance(component, TreatmentsProjection) and not await component.is_done():
            return True
    return False
