"""A dead letter from RabbitMQ has the reason for which RabbitMQ last gave up on it."""

import pytest

from workers.broker.delivery_buffer import Delivered
from workers.startup.consumers import _explain_dead


@pytest.mark.parametrize(
    ("deaths", "code"),
    [
        ([{"reason": "expired"}, {"reason": "delivery_limit"}], "removed_from_queue"),
        ([{"reason": "maxlen"}], "removed_from_queue"),
        ([{"reason": "delivery_limit"}, {"reason": "expired"}], "delivery_limit"),
        ([{"reason": ["expired"]}], "delivery_limit"),
        ("expired", "delivery_limit"),
        (None, "delivery_limit"),
    ],
)
def test_only_the_newest_reason_counts(deaths, code):
    headers = {"x-death": deaths, "x-first-death-reason": "expired"}
    assert _explain_dead(Delivered(1, False, "ticket.opened", {"headers": headers}, b"")).reason.code == code
