"""Tickets with many random steps. History, targets and emails must agree."""

import random
from collections import Counter
from datetime import date, timedelta

import pytest

from handlers.outcomes import Done
from store.help_desk import tickets
from store.help_desk.tickets import Act, Ticket
from tests.helpers.help_desk import opened, ticket_acts
from tests.unit.handlers.bench import HandlerBench

STEPS = 120
PAUSES = [timedelta(minutes=1), timedelta(minutes=40), timedelta(hours=5), timedelta(days=3)]


async def _ticket(bench: HandlerBench) -> Ticket:
    found = await bench.store.read(lambda tx: tickets.get(tx, "T-1"))
    assert found is not None
    return found


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
async def test_rule_75_any_sequence_of_steps_is_consistent(bench: HandlerBench, seed: int) -> None:
    """Each step is stored once. Targets run only while the ticket is open. Each missed one causes one email."""
    chance = random.Random(seed)
    await bench.send(opened())
    acts: list[Act] = [*ticket_acts()]
    notices: Counter[str] = Counter()
    steps = 1
    for _ in range(STEPS):
        bench.now += chance.choices(PAUSES, [8, 4, 4, 1])[0]
        category = chance.choice(["critical", "high", "medium", "low"])
        act = chance.choice([*acts, "reopened", "recategorised"])
        steps += isinstance(await bench.send(ticket_acts(category=category)[act]), Done)  # type: ignore[arg-type]
        notices.update(one.key for one in await bench.sweep(date(2026, 6, 15), "ticket_targets") if one.key)
        ticket = await _ticket(bench)
        past = await bench.store.read(lambda tx: tx.rows("every.ticket_history", after=0, limit=1000))
        assert ticket.revision + 1 == len(past) == steps
        assert (past[-1]["state"], past[-1]["category"]) == (ticket.state, ticket.category)
        running = await bench.count("ticket_targets WHERE ended_at IS NULL")
        assert running == (2 - (ticket.answered_at is not None) if ticket.state == "open" else 0)
        assert await bench.count(f"ticket_targets WHERE ended_at IS NULL AND period <> {ticket.period}") == 0
    assert steps > 20
    assert notices
    assert set(notices.values()) == {1}
    assert await bench.count(f"ticket_targets WHERE speaks_at <= '{bench.now.isoformat()}'") == 0
