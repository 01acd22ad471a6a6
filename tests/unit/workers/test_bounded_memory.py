"""What a process remembers about bad messages and refused emails has a fixed bound."""

import gc
import sys
from datetime import UTC, datetime

import pytest

from handlers.secrets import Vault
from handlers.secrets.stored_bodies import seal_body
from messages.envelope import JSON, Envelope
from notifier.transport import Temporary
from store.messaging.outbox import LeasedMessage
from workers.relay.refusals import Refusals

pytestmark = pytest.mark.long


def count_retained_objects(handle):
    """Return how many objects 5,000 calls leave behind, after enough calls to fill every cache."""
    counts = []
    for numbers in (range(12_000), range(12_000, 17_000)):
        for number in numbers:
            handle(number)
        gc.collect()
        counts.append(sys.getallocatedblocks())
    return counts[1] - counts[0]


@pytest.mark.release
def test_a_worker_forgets_the_message_types_that_senders_make_up():
    vault = Vault({})

    def receive(number):
        seal_body(Envelope("m1", f"made.up_{number}", "gateway", b"{}", JSON), vault)

    assert count_retained_objects(receive) < 1_000


@pytest.mark.release
def test_the_relay_forgets_refused_emails_that_are_never_accepted():
    refusals, created_at = Refusals(), datetime(2026, 3, 2, tzinfo=UTC)

    def refuse(number):
        email = LeasedMessage(number, "mail", "notice", f"{number}@example.org", None, "{}", None, None, 0, created_at)
        refusals.judge([email], Temporary(451, "4.3.0 Try again later"))

    assert count_retained_objects(refuse) < 1_000
