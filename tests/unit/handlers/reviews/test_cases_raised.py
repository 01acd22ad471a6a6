"""What nobody may do raises a case of conduct by itself, once a day, however often it happens (rules 24, 25, 61)."""

from datetime import timedelta

import pytest

from handlers.outcomes import Refuse
from messages.review import ReviewRequested
from tests.helpers.people import OFFICER, open_account
from tests.unit.handlers.bench import HandlerBench
from tests.unit.handlers.reviews.people import ROBIN, train

TOLD = [("conduct.reported", "a@example.org"), ("conduct.reported", "b@example.org")]


async def test_rule_116_only_the_third_refusal_in_a_week_raises_a_case(bench: HandlerBench) -> None:
    """One mistyped case number is a slip. Each is refused and recorded; refusals of another week do not count."""
    await open_account(bench.store, "OFF-1", OFFICER)
    await train(bench, "OFF-1")
    query = ReviewRequested(requester="OFF-1", patient=ROBIN)
    for days, expected in ((0, []), (8, []), (1, []), (1, TOLD), (0, [])):
        bench.now += timedelta(days=days)
        outcome = await bench.send(query)
        assert isinstance(outcome, Refuse)
        assert (outcome.code, outcome.keeps_writes) == ("no_active_case", True)
        assert bench.sent == expected
    assert await bench.count("conduct_cases") == 1


@pytest.mark.parametrize("state", ["open", "refused"])
@pytest.mark.parametrize(("number", "expected"), [(4, []), (5, TOLD), (50, TOLD)])
async def test_rule_61_repeated_forbidden_messages_raise_one(
    bench: HandlerBench, number: int, expected: list[tuple[str, str]], state: str
) -> None:
    """Of an unknown sender or a known one. A slip or two is nobody's conduct, and no case is told twice in a day."""
    for place in range(number):
        await bench.change(
            "INSERT INTO dead_letters (seq, kind, sender, message_id, properties, body, origin, code, text, faults, attempts, "
            f"died_at, state) VALUES ({place}, 'ticket.opened', 'stranger', 'm{place}', '{{}}', '', 'process', "
            f"'not_authorised', 'No.', '[]', 1, '2026-06-15T14:00:00.000000Z', '{state}')"
        )
    await bench.sweep(bench.today, "authorisation_failures")
    assert bench.sent == expected
    assert await bench.sweep(bench.today, "authorisation_failures") == []
