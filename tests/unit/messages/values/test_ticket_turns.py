"""It is the staff's turn until they write to the requester."""

from types import SimpleNamespace

import pytest

from messages.values.ticket_turns import select_unanswered


@pytest.mark.parametrize(
    ("history", "unanswered"),
    [
        ("opened", "opened"),
        ("opened reply_received", "opened reply_received"),
        ("opened answered assigned escalated recategorised", ""),
        ("opened answered reply_received assigned escalated recategorised", "reply_received"),
        ("opened reply_received resolved closed", ""),
        ("opened reply_received resolved closed reopened", "reopened"),
    ],
)
def test_only_a_response_or_a_resolution_answers_a_step(history, unanswered):
    steps = [SimpleNamespace(act=act) for act in history.split()]
    assert [step.act for step in select_unanswered(steps)] == unanswered.split()
