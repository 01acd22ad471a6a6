"""A new message with a blank required line is refused, but one that an earlier release accepted still takes effect."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from messages.codec import encode
from messages.envelope import Envelope
from store.messaging import deferred, inbox
from tests.helpers.databases import rows
from tests.helpers.help_desk import opened
from tests.helpers.late_messages import START, LateMessageOffice
from workers.consumer.attempt import Attempt

BLANK = opened().model_copy(update={"subject": "  "})
ENVELOPE = Envelope("blank", BLANK.kind, "portal", encode(BLANK)[0])
LATER = START + timedelta(days=1)


async def defer_and_lease(tx):
    (seq,) = (await inbox.claim_all(tx, [ENVELOPE], START)).values()
    await deferred.put(
        tx, seq=seq, envelope=ENVELOPE, code="in_line", text="", attempts=0, now=START, due_at=START, gives_up_at=LATER
    )
    (row,) = await deferred.lease(tx, now=START, leased_until=LATER, limit=1)
    return row


@pytest.mark.parametrize(("source", "state"), [("broker", "refused"), ("database", "done"), ("journal", "done")])
async def test_a_blank_line_is_refused_only_in_a_new_message(store, source, state):
    row = await store.write(defer_and_lease) if source == "database" else None
    attempt = Attempt([ENVELOPE], START, deferred=row, recovered_at=LATER if source == "journal" else None)
    with ThreadPoolExecutor(1) as threads:
        await LateMessageOffice(store, threads).processor.process(attempt)
    assert await rows(store, "SELECT state FROM inbox WHERE message_id = 'blank'") == [(state,)]
